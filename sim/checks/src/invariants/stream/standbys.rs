//! `standbys-configured`: a streams group has standby tasks only if it is configured to.

use broker::ids::TopicPartition;
use broker::metadata::STREAMS_VERSION;
use plan::history::{HistoryEvent, StreamEvent};
use plan::trace::{EventData, TraceEvent};
use state::{Model, ModelStep};
use thiserror::Error;

use crate::{Check, Findings, Interest};

/// The ways in which the check of this file can be violated.
#[derive(Debug, Error)]
enum StandbyViolation {
    #[error("{host} has a standby of {changelog}, expected none with group.streams.num.standby.replicas=0")]
    UnexpectedStandby { host: String, changelog: TopicPartition },
}

/// While `group.streams.num.standby.replicas` is 0 on every broker, each store that an instance of a streams
/// group restores belongs to an active task. Source: KIP-1071.
///
/// Larger values are not checked: instances do not report when they close a standby task.
#[derive(Debug, Default)]
pub struct StandbysConfigured;

impl Check for StandbysConfigured {
    fn interest(&self) -> Interest {
        Interest::STREAM
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, findings: &mut Findings) {
        let EventData::Client(HistoryEvent::Stream(StreamEvent::Holds { changelog, is_standby, .. })) =
            &event.data
        else {
            return;
        };
        let config = model.config();
        let Some(((name, _), host)) = config.stream_of(event).zip(event.host) else { return };
        let allows_standbys = config.nodes().any(|node| node.group_streams_standby_replicas > 0);
        if config.has_external_clients
            || allows_standbys
            || config.groups[name].feature != Some(STREAMS_VERSION)
        {
            return;
        }
        findings.count_comparison(1);
        if *is_standby {
            let problem =
                StandbyViolation::UnexpectedStandby { host: model.name(host), changelog: changelog.clone() };
            findings.report(event, model, model.log_of(changelog), problem);
        }
    }
}

#[cfg(test)]
mod tests {
    use broker::time::Duration;
    use plan::HostId;
    use state::{GroupSpec, StreamSpec};

    use super::*;
    use crate::fixture::Outcome::{Held, Vacuous, Violated};
    use crate::fixture::{CONSUMER, ConfigEdits, TraceBuilder, config, partition};

    #[test]
    fn a_standby_needs_the_setting() {
        for (configured, is_standby, expected) in [(0, false, Held), (0, true, Violated), (1, true, Vacuous)]
        {
            let mut config = config();
            let members = vec![HostId(CONSUMER)];
            let group = GroupSpec { members, feature: Some(STREAMS_VERSION), ..GroupSpec::default() };
            let stream = StreamSpec {
                topology: Default::default(),
                is_exactly_once: true,
                has_cache: true,
                probing_interval: Duration::ZERO,
            };
            config.groups = state::GroupSpecs::new([("app".to_owned(), group)].into());
            config.streams.insert("app".to_owned(), stream);
            config = config.with_node_setting("group.streams.num.standby.replicas", &configured.to_string());
            let mut trace = TraceBuilder::with(config);
            let holds = StreamEvent::Holds { changelog: partition(), offset: 0, digest: 0, is_standby };
            trace.client(CONSUMER, HistoryEvent::Stream(holds));
            assert_eq!(trace.outcome("standbys-configured"), expected, "{configured} {is_standby}");
        }
    }
}
