//! Which topic of a name clients speak of. A topic that is deleted and created again is another topic (KIP-516), and a
//! client learns of it later than the cluster: what it is told meanwhile is about records that are gone by request.

use broker::collections::{VecMap, VecSet};
use broker::ids::{TopicId, TopicPartition};
use broker::trace::{MetadataFact, Observation};
use engine::history::HistoryEvent;
use engine::plan::HostId;
use engine::trace::{Fact, TraceEvent, WorldFact};

use super::Responsible;
use crate::JudgeConfig;

/// The place of an error's name, where a topic that is gone has acknowledged something.
pub const ACKED_BY_NOBODY: &str = "acknowledged by a topic that is gone";

/// A topic was deleted, with every record in it.
#[derive(Debug, Clone)]
pub struct TopicGone {
    /// Its name.
    pub topic: String,
    /// The operator's request; `None` if there was none.
    pub request: Option<Responsible>,
}

impl TopicGone {
    /// Was this one of its partitions?
    pub fn had(&self, partition: &TopicPartition) -> bool {
        *partition.topic == *self.topic
    }
}

/// How an event is put to the checks.
pub enum Told {
    /// As it is.
    AsIs,
    /// In other words.
    Instead(Box<TraceEvent>),
    /// Only as what it is: [`crate::Check::told_of_old`].
    OfOld,
}

/// Which topic of each name there is, and which one each client knows.
#[derive(Debug, Clone, Default)]
pub struct Topics {
    /// The first id that a name had.
    first: VecMap<String, TopicId>,
    /// The id that it has; absent while it has none.
    newest: VecMap<String, TopicId>,
    /// What a client knows a name for; absent while it has heard nothing: then it is the first.
    known: VecMap<(HostId, String), TopicId>,
    /// Names of topics that were ever deleted.
    deleted: VecSet<String>,
    /// Who asked for a deletion, by topic.
    asked: VecMap<String, Responsible>,
    /// Whose next records of which partition are of a topic that the name meant before, and of which.
    belated: Option<(HostId, TopicPartition, TopicId)>,
    /// Of which topic the records are that a client was given last. Absent while nothing has been delivered since the first deletion:
    /// then of the first.
    in_hand: VecMap<(HostId, TopicPartition), Option<TopicId>>,
}

impl Topics {
    /// Takes one event in. `is_first`: a committed record that is news.
    pub fn observe(&mut self, event: &TraceEvent, is_first: bool, config: &JudgeConfig) -> Option<TopicGone> {
        if let (Some(host), Fact::Client(fact)) = (event.host, &event.fact)
            && !matches!(fact, HistoryEvent::Polled { .. })
        {
            self.belated = match fact {
                HistoryEvent::FromOtherTopic { partition, topic_id } => {
                    Some((host, partition.clone(), *topic_id))
                }
                _ => None,
            };
        }
        match (&event.fact, event.host) {
            (Fact::Node(Observation::MetadataCommitted { fact, .. }), _) if is_first => self.metadata(fact),
            (Fact::Client(HistoryEvent::Polled { partition, .. }), Some(host))
                if !self.deleted.is_empty() =>
            {
                let belated = self.belated.take().filter(|(who, what, _)| (*who, what) == (host, partition));
                let id = belated.map(|(.., id)| id).or_else(|| self.known(host, &partition.topic));
                self.in_hand.insert((host, partition.clone()), id);
                None
            }
            (
                Fact::Client(
                    HistoryEvent::TopicFound { topic, topic_id }
                    | HistoryEvent::TopicReplaced { topic, topic_id },
                ),
                Some(host),
            ) => {
                self.known.insert((host, topic.clone()), *topic_id);
                None
            }
            (Fact::World(WorldFact::Started { .. }), Some(host)) if !self.deleted.is_empty() => {
                // A client that starts anew learns what there is now, without a word about what there was.
                let now = self.newest.iter().map(|(topic, id)| ((host, topic.clone()), *id));
                self.known.extend(now);
                None
            }
            (Fact::World(WorldFact::FaultFired { id, n, what, .. }), _) => {
                let topic = config.deletions.get(id)?;
                self.asked.insert(topic.clone(), Responsible::fault(event, id, *n, what));
                None
            }
            _ => None,
        }
    }

    fn metadata(&mut self, fact: &MetadataFact) -> Option<TopicGone> {
        match fact {
            MetadataFact::TopicCreated { topic, topic_id } => {
                self.first.entry(topic.clone()).or_insert(*topic_id);
                self.newest.insert(topic.clone(), *topic_id);
                None
            }
            MetadataFact::TopicDeleted { topic, topic_id } => {
                self.first.entry(topic.clone()).or_insert(*topic_id);
                self.newest.retain(|_, id| id != topic_id);
                self.deleted.insert(topic.clone());
                Some(TopicGone { topic: topic.clone(), request: self.asked.get(topic).cloned() })
            }
            _ => None,
        }
    }

    /// How an event is put to the checks: what a client is told of a topic that is gone says nothing about the one that
    /// there is now, and what is acknowledged there has no known fate.
    pub fn put(&self, event: &TraceEvent) -> Told {
        let (Fact::Client(fact), Some(host)) = (&event.fact, event.host) else { return Told::AsIs };
        if self.deleted.is_empty() {
            return Told::AsIs;
        }
        match fact {
            HistoryEvent::Acked { partition, values, .. } if self.is_gone(host, partition) => {
                let fact = Fact::Client(HistoryEvent::Failed {
                    partition: partition.clone(),
                    is_definite: false,
                    error: ACKED_BY_NOBODY.to_owned(),
                    setting: None,
                    values: values.clone(),
                });
                Told::Instead(Box::new(TraceEvent { fact, ..event.clone() }))
            }
            HistoryEvent::Polled { partition, .. }
            | HistoryEvent::Processed { partition, .. }
            | HistoryEvent::Derived { from: partition, .. }
                if self.has_old(host, partition) =>
            {
                Told::OfOld
            }
            HistoryEvent::Positioned { partition, .. }
            | HistoryEvent::CaughtUp { partition, .. }
            | HistoryEvent::EndOffset { partition, .. }
                if self.is_gone(host, partition) =>
            {
                Told::OfOld
            }
            HistoryEvent::OffsetsCommitted { .. } | HistoryEvent::OffsetsFetched { .. } => {
                self.offsets_told(fact.clone(), host, event)
            }
            _ => Told::AsIs,
        }
    }

    /// Of committed offsets only those that are about a topic that there is.
    fn offsets_told(&self, mut fact: HistoryEvent, host: HostId, event: &TraceEvent) -> Told {
        match &mut fact {
            HistoryEvent::OffsetsCommitted { offsets, .. } => {
                offsets.retain(|(partition, _)| !self.is_gone(host, partition));
            }
            HistoryEvent::OffsetsFetched { offsets, .. } => {
                offsets.retain(|(partition, _)| !self.is_gone(host, partition));
            }
            _ => {}
        }
        Told::Instead(Box::new(TraceEvent { fact: Fact::Client(fact), ..event.clone() }))
    }

    /// What a client takes this name for.
    fn known(&self, host: HostId, topic: &str) -> Option<TopicId> {
        self.known.get(&(host, topic.to_owned())).or(self.first.get(topic)).copied()
    }

    /// Does the client take the name for a topic that is gone?
    fn is_gone(&self, host: HostId, partition: &TopicPartition) -> bool {
        let topic = &*partition.topic;
        self.deleted.contains(topic) && self.known(host, topic).as_ref() != self.newest.get(topic)
    }

    /// Are the records that the client was given last of a topic that is gone? It may work on them for long after it has heard of
    /// another one.
    fn has_old(&self, host: HostId, partition: &TopicPartition) -> bool {
        let topic = &*partition.topic;
        let of = self.in_hand.get(&(host, partition.clone())).copied();
        let of = of.unwrap_or_else(|| self.first.get(topic).copied());
        self.deleted.contains(topic) && (of.is_none() || of.as_ref() != self.newest.get(topic))
    }
}

#[cfg(test)]
mod tests {
    use broker::ids::TopicId;

    use super::*;
    use crate::CheckResult;
    use crate::fixture::*;

    const OLD: TopicId = TopicId::from_u128(8);
    const NEW: TopicId = TopicId::from_u128(9);

    /// Two records are acknowledged and read, then the topic goes.
    fn deleted(is_asked: bool) -> TraceBuilder {
        let mut config = config();
        config.deletions.insert("drop".to_owned(), "orders".to_owned());
        let mut trace = TraceBuilder::started(config);
        trace.write(0, &[1, 2], batch(0, 2, 0, 1)).commit(0, 0, 0, 2);
        trace.ack(0, values(1..3)).poll(0, values(1..3));
        if is_asked {
            let (id, kind, what) = ("drop".to_owned(), "admin".to_owned(), "delete topic orders".to_owned());
            let fired = WorldFact::FaultFired { id, n: 1, kind, what, targets: Vec::new() };
            trace.fact(None, Fact::World(fired));
        }
        trace.delete_topic();
        trace
    }

    fn created_again(trace: &mut TraceBuilder) {
        trace.meta(MetadataFact::TopicCreated { topic: "orders".to_owned(), topic_id: NEW });
    }

    #[test]
    fn what_goes_with_its_topic_by_request_is_a_permitted_loss() {
        let result = deleted(true).verdict("acked-writes-durable");
        assert_eq!(result.result, CheckResult::PermittedLoss);
        assert_eq!((result.permitted[0].records, result.permitted[0].offsets), (2, (0, 1)));
        assert_eq!(result.permitted[0].responsible[0].fault.as_deref(), Some("drop#1"));
    }

    #[test]
    fn a_topic_that_nobody_asked_to_delete_is_a_violation() {
        let result = deleted(false).verdict("acked-writes-durable");
        assert_eq!((result.result, result.count), (CheckResult::Violated, 2));
        assert!(
            result.violations[0].summary.contains("without a request"),
            "{}",
            result.violations[0].summary
        );
    }

    #[test]
    fn late_words_about_the_old_topic_say_nothing_about_the_new_one() {
        for is_told in [false, true] {
            let mut trace = deleted(true);
            created_again(&mut trace);
            if is_told {
                for host in [PRODUCER, CONSUMER] {
                    let topic = "orders".to_owned();
                    trace.client(host, HistoryEvent::TopicReplaced { topic, topic_id: NEW });
                }
            }
            trace.ack(0, values(7..9)).poll(0, values(7..9));
            // The second pair of words contradicts the first one.
            trace.ack(0, values(8..9));
            let result = trace.verdict("offsets-consistent");
            assert_eq!(result.result == CheckResult::Violated, is_told, "{result:?}");
        }
    }

    #[test]
    fn who_never_knew_the_old_topic_speaks_of_the_new_one() {
        let mut trace = deleted(true);
        created_again(&mut trace);
        for host in [PRODUCER, CONSUMER] {
            trace.client(host, HistoryEvent::TopicFound { topic: "orders".to_owned(), topic_id: NEW });
        }
        trace.ack(0, values(7..9)).ack(0, values(8..9));
        assert_eq!(trace.outcome("offsets-consistent"), CheckResult::Violated);
    }

    #[test]
    fn what_was_fetched_of_the_old_topic_may_be_delivered_late() {
        for (is_told, wanted) in [(true, CheckResult::Held), (false, CheckResult::Violated)] {
            let mut trace = deleted(true);
            created_again(&mut trace);
            for host in [PRODUCER, CONSUMER] {
                let topic = "orders".to_owned();
                trace.client(host, HistoryEvent::TopicReplaced { topic, topic_id: NEW });
            }
            trace.ack(0, values(7..9));
            if is_told {
                trace
                    .client(CONSUMER, HistoryEvent::FromOtherTopic { partition: partition(), topic_id: OLD });
            }
            trace.poll(0, values(1..3));
            assert_eq!(trace.outcome("offsets-consistent"), wanted, "{is_told}");
        }
    }

    #[test]
    fn what_was_fetched_of_the_new_topic_counts_although_the_client_was_led_back_since() {
        let mut trace = deleted(true);
        created_again(&mut trace);
        for (host, topic_id) in [(PRODUCER, NEW), (CONSUMER, NEW), (CONSUMER, OLD)] {
            trace.client(host, HistoryEvent::TopicReplaced { topic: "orders".to_owned(), topic_id });
        }
        trace.ack(0, values(7..9));
        trace.client(CONSUMER, HistoryEvent::FromOtherTopic { partition: partition(), topic_id: NEW });
        trace.poll(0, values(1..3));
        assert_eq!(trace.outcome("offsets-consistent"), CheckResult::Violated);
    }

    #[test]
    fn a_leader_of_the_old_topic_may_go_on_while_its_followers_are_gone_already() {
        let moves = |mut trace: TraceBuilder| {
            trace.write(0, &[], batch(2, 1, 0, 5)).commit(0, 0, 2, 3);
            trace.outcome("high-watermark-on-quorum")
        };
        assert_eq!(moves(deleted(true)), CheckResult::Held);
        let mut trace = TraceBuilder::started(config());
        trace.write(0, &[1, 2], batch(0, 2, 0, 1)).commit(0, 0, 0, 2);
        assert_eq!(moves(trace), CheckResult::Violated);
    }

    #[test]
    fn offsets_begin_again_in_the_new_topic() {
        let mut trace = deleted(true);
        created_again(&mut trace);
        for host in [PRODUCER, CONSUMER] {
            let topic = "orders".to_owned();
            trace.client(host, HistoryEvent::TopicReplaced { topic, topic_id: NEW });
        }
        trace.ack(0, values(3..5)).poll(0, values(3..5));
        let end = trace.end();
        let checks = trace.finish_at(&end).findings;
        for name in ["offsets-consistent", "no-duplicates", "producer-order", "reads-monotonic"] {
            let result = checks.iter().find(|check| check.check == name).expect("it exists");
            assert_ne!(result.result, CheckResult::Violated, "{name}: {:?}", result.violations);
        }
    }
}
