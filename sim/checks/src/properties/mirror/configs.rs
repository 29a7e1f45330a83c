//! The check of the configs with which MirrorMaker creates a copy.

use plan::history::{HistoryEvent, MirrorEvent};
use plan::trace::EventData;
use state::ContributingEvent;
use state::sites::SiteModel;

use super::{SiteCheck, violation};
use crate::Findings;

/// A copy is created with the overrides of its source, so that no default deletes its records before the first config
/// sync (KAFKA-12254). No excluded config is ever changed.
#[derive(Debug, Default)]
pub struct TopicConfigs;

impl SiteCheck for TopicConfigs {
    fn check(sites: &SiteModel, findings: &mut Findings) {
        for (flow, event) in
            sites.flows.iter().flat_map(|flow| flow.requests.iter().map(move |event| (flow, event)))
        {
            let EventData::Client(HistoryEvent::Mirror(MirrorEvent::TopicConfigsSent {
                topic,
                is_creation,
                set,
                deleted,
            })) = &event.data
            else {
                continue;
            };
            findings.count_comparison(1);
            let is_copied = |name: &&String| flow.config().copies_config(name);
            let source = sites
                .configs
                .get(&(flow.planned.from, topic.to_string()))
                .filter(|source| *is_creation && source.created_at < event.at);
            let missing = source.and_then(|source| {
                source.initial.iter().filter(is_copied).find(|name| !set.contains_key(*name))
            });
            let summary = match (missing, set.keys().chain(deleted).find(|name| !is_copied(name))) {
                (Some(name), _) => format!(
                    "{} created the copy of {topic} without {name}, which the topic overrides",
                    flow.name
                ),
                (_, Some(name)) => format!(
                    "{} changed {name} of the copy of {topic}, which config.properties.exclude lists",
                    flow.name
                ),
                _ => continue,
            };
            let request = format!("{} sends the configs {set:?} for the copy of {topic}", flow.name);
            findings.anomaly(violation(summary, [ContributingEvent::event(event, request)]));
        }
    }
}
