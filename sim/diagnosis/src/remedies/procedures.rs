//! Suggestions that shorten an outage for which no setting is known to be sufficient.

use broker::time::Duration;
use checks::Measurements;
use checks::causes::outages::RootCause;
use plan::ClientRole;

use super::{Remedies, host_failures};
use crate::suggestion::Timer;
use crate::{Change, Suggestion, Symptom};

impl Remedies<'_> {
    /// Returns what an operator can try against an outage of a topic.
    pub(super) fn procedure(&self, root: RootCause, topic: &str) -> Option<Suggestion> {
        use RootCause::{BelowMinIsr, FollowerUnreachable, LeaderUnreachable, NoEligibleReplica};
        let (model, outages) = (self.model, &self.causes.context.outages);
        let session = model.config().broker_session_timeout;
        let states = model.logs_of(topic).filter_map(|log| log.partition.as_ref());
        let replicas = states.map(|state| state.replicas.len()).min()?;
        let logs = || model.logs_of(topic).filter_map(|log| model.index_of(&log.id));
        let keeps_leader = logs().any(|log| outages.longest_leader_isolation(log, model.now()) > session * 2);
        let has_overlapping_shutdowns = self.hosts.most_brokers_out() > 1 && !self.hosts.has_unannounced_stop;
        let is_lag_time_shorter = model.cluster().is_zookeeper_mode()
            && model.config().broker().replica_lag_time_max * 3 <= session * 2;
        let three_replicas = || Suggestion::from(Change::three_replicas(topic));
        let suggestion = match root {
            LeaderUnreachable | BelowMinIsr { .. }
                if keeps_leader && (root == LeaderUnreachable || !has_overlapping_shutdowns) =>
            {
                let why = match model.cluster().is_zookeeper_mode() {
                    true => "keeps its session while it reaches ZooKeeper",
                    false => "is not fenced while its heartbeats arrive",
                };
                format!("moving leadership off the broker with the network fault, which {why}").into()
            }
            NoEligibleReplica | LeaderUnreachable
                if replicas == 1
                    && (root == NoEligibleReplica || self.longest_outage > Some(session * 2)) =>
            {
                three_replicas().and(": the partition has only one replica")
            }
            // Which session timeout applied depends on the phase of the migration.
            LeaderUnreachable | FollowerUnreachable if model.cluster().migrates() => return None,
            // The leader removes such a follower from the ISR before its session expires.
            FollowerUnreachable if is_lag_time_shorter => return None,
            LeaderUnreachable | FollowerUnreachable if self.hosts.has_unannounced_stop && replicas > 1 => {
                match model.cluster().is_zookeeper_mode() {
                    true => {
                        let waits = logs().filter_map(|log| outages.longest_period(log, root));
                        self.shorter_zookeeper_session(waits.max()?)?
                    }
                    false => self.shorter_broker_session()?,
                }
            }
            BelowMinIsr { .. } if replicas > 2 && logs().any(|log| self.hosts.had_offline_replica(log)) => {
                "restarting the broker with the offline log directory before any other stops: its replicas are out of sync \
                 until then"
                    .into()
            }
            BelowMinIsr { wanted: 2, .. } if replicas == 2 => three_replicas(),
            BelowMinIsr { wanted: wanted @ 3.., in_sync } if wanted == replicas && in_sync + 1 == wanted => {
                let change = Change::MinIsr { topic: topic.to_owned(), count: wanted - 1 };
                // A rerun would not test it, because the operator's change replaces the topic's config.
                if model.config().outline.changes_replication {
                    change.to_string().into()
                } else {
                    change.into()
                }
            }
            BelowMinIsr { .. } | NoEligibleReplica if has_overlapping_shutdowns && replicas > 1 => {
                let outline = &model.config().outline;
                match outline.has_unready_roll && outline.has_single_fault {
                    true => Change::AwaitReady.into(),
                    false => "stopping one broker at a time, when no partition is under-replicated".into(),
                }
            }
            _ => return None,
        };
        self.if_applicable(suggestion)
    }

    fn shorter_broker_session(&self) -> Option<Suggestion> {
        let config = self.model.config();
        let heartbeat = config.nodes().map(|node| node.heartbeat_interval).max()?;
        Timer::BROKER_SESSION
            .at_least(heartbeat * 3)
            .lower(config.broker_session_timeout, self.longest_outage?)
    }

    /// Returns a shorter session if one broker's expiry alone has ended this wait. It does not help while
    /// ZooKeeper has no quorum or other brokers are missing, and turns a short network fault into a failover.
    fn shorter_zookeeper_session(&self, wait: Duration) -> Option<Suggestion> {
        let config = self.model.config();
        let is_alone = !self.hosts.has_lost_majority
            && self.hosts.most_brokers_out() <= 1
            && !config.outline.has_other_faults;
        let wait = wait.min(self.longest_outage?);
        Timer::ZOOKEEPER_SESSION.lower(config.broker_session_timeout, wait).filter(|_| is_alone)
    }

    /// Returns a shorter `request.timeout.ms` for producers that have waited for a former leader.
    pub(super) fn shorter_request(&self, topic: &str) -> Option<Suggestion> {
        let config = self.model.config();
        let producers = config.producers.iter().filter(|one| one.topic == topic);
        let limits = &producers.min_by_key(|one| one.limits.request_timeout)?.limits;
        let (timer, current) = (Timer::request(ClientRole::Writers, self.model), limits.request_timeout);
        // librdkafka also stops waiting when a record expires, and then a shorter timeout alone changes nothing.
        if limits.delivery_timeout < current && !timer.shortens(current, limits.delivery_timeout) {
            let both = format!(
                "a higher {}, which ends that wait now, together with a lower {}",
                self.names().name("delivery.timeout.ms"),
                timer.name
            );
            return Some(both.into());
        }
        timer.lower(current, current)
    }

    /// Returns a suggestion, unless it changes the replication of a topic and the run had more failures than
    /// three replicas tolerate. A smaller cluster needs more machines first.
    pub(super) fn if_applicable(&self, suggestion: Suggestion) -> Option<Suggestion> {
        let Some(Change::Replicas { topic, .. } | Change::MinIsr { topic, .. }) = suggestion.changes.first()
        else {
            return Some(suggestion);
        };
        let outline = &self.model.config().outline;
        if host_failures::brokers(self.model).count() < 3 {
            return Some(
                format!(
                    "a cluster of 3 brokers and {}s, with 3 replicas of {topic}",
                    self.model.cluster().quorum().host_name()
                )
                .into(),
            );
        }
        let is_tolerated = self.hosts.most_brokers_out().max(outline.max_stopped) <= 1
            && !self.hosts.has_lost_majority
            && !outline.targets_all_replicas
            && !outline.changes_replication
            // A network or disk fault can take a further replica out of the ISR.
            && (!outline.has_other_faults || outline.fault_count == 1)
            && !self.model.is_auto_created(topic);
        is_tolerated.then_some(suggestion)
    }

    /// Applies [`Self::if_applicable`] to the suggestions for stalls, which were chosen before the run ended.
    pub fn review_stalls(&self, measurements: &mut Measurements, symptoms: &mut [Symptom]) {
        for symptom in symptoms {
            let Some(old) = symptom.suggestion.take() else { continue };
            let printed = Some(old.to_string());
            symptom.suggestion = self.if_applicable(old);
            let stalls = measurements.groups.values_mut().flat_map(|group| &mut group.stalls);
            for stall in stalls.filter(|stall| stall.suggestion == printed) {
                stall.suggestion = symptom.suggestion.as_ref().map(Suggestion::to_string);
            }
        }
    }
}
