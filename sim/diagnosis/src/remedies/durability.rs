//! Remedies for lost committed records and metadata.

use broker::group::OFFSETS_TOPIC;
use broker::ids::NodeId;
use broker::metadata::ELIGIBLE_LEADER_REPLICAS;
use broker::transaction::TRANSACTION_STATE_TOPIC;
use checks::anomaly::Subject;
use checks::causes::Cause;
use checks::causes::committed_suffix_lost::{CrashPattern, LossReason};
use plan::history::Acks;
use scenarios::model::Operation;

use super::host_failures::brokers;
use super::{Remedies, clients, topics};
use crate::{Change, Remedy};

const UNCLEAN_ELECTIONS: &str = "unclean.leader.election.enable";
const COORDINATOR_TOPICS: [&str; 3] =
    [OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC, broker::share::SHARE_STATE_TOPIC];

/// The highest replication factor that is advised.
const MAX_REPLICAS: usize = 5;

impl Remedies<'_> {
    /// Returns the remedy for records lost with `acks=0` or `acks=1`, which is `acks=all`. If the topic also lost
    /// committed records, adds the topic config that prevents that loss. If no single topic config does,
    /// `acks=all` is only a suggestion.
    pub(super) fn of_weak_ack(&self, topic: &str) -> Remedy {
        let mut changes = vec![clients("acks", "all")];
        for reason in self.losses_of(topic) {
            let remedy = self.of_loss(reason).unwrap_or_default();
            let [change @ Change::Topics(..)] = remedy.changes() else {
                let reason = Cause::CommittedSuffixLost(reason).text();
                return Remedy::suggest(format!("acks=all, which alone may not be enough ({reason})"));
            };
            if !changes.contains(change) {
                changes.push(change.clone());
            }
        }
        Remedy::of(changes)
    }

    /// Returns the remedy for the anomalies that a loss of committed records has caused in a topic or a group.
    /// More copies of a coordinator's topic are only a suggestion if the affected topic or the other
    /// coordinator's topic lost records too, because that loss alone can cause the same anomalies.
    /// The same holds among the topics of a stream application.
    pub(super) fn of_loss_affecting(&self, reason: LossReason, affected: &str) -> Option<Remedy> {
        if reason == LossReason::UncleanElection && self.may_have_lost_only_copy(affected) {
            return Some(Remedy::suggest(format!(
                "min.insync.replicas=2: one copy was enough and a replica lost its disk, so {UNCLEAN_ELECTIONS}=false \
                 alone can lose more"
            )));
        }
        let remedy = self.of_loss(reason)?;
        let Some(Change::Replicas { topic, .. } | Change::MinIsr { topic, .. }) = remedy.changes().first()
        else {
            return Some(remedy);
        };
        let mut related = self.stream_topics_with(affected);
        if !related.is_empty() || topic != affected && COORDINATOR_TOPICS.contains(&topic.as_str()) {
            related.extend(COORDINATOR_TOPICS.into_iter().chain([affected]));
        }
        Some(
            match related.into_iter().find(|other| other != topic && self.losses_of(other).next().is_some()) {
                Some(other) => Remedy::suggest(format!(
                    "{}, which alone may not be enough ({other} also lost records)",
                    remedy.prevented_by()?
                )),
                None => remedy,
            },
        )
    }

    /// Returns whether a topic commits records with one copy, and one of its replicas has lost its disk.
    fn may_have_lost_only_copy(&self, topic: &str) -> bool {
        let mut states = self.model.logs_of(topic).filter_map(|log| log.partition.as_ref());
        states.any(|state| state.min_isr < 2 && state.replicas.iter().any(|node| self.is_wiped(*node)))
    }

    fn is_wiped(&self, node: NodeId) -> bool {
        self.model.host_of(node).is_some_and(|host| self.hosts.wiped_nodes.contains(&host))
    }

    /// Returns all topics of the stream applications that use this topic.
    fn stream_topics_with(&self, topic: &str) -> Vec<&str> {
        let all = self.model.config().streams.values().map(|stream| &stream.topology.topics);
        all.filter(|topics| topics.iter().any(|one| *one.name == *topic))
            .flatten()
            .map(|one| &*one.name)
            .collect()
    }

    /// Returns the reason for each loss of committed records in a topic.
    fn losses_of(&self, topic: &str) -> impl Iterator<Item = LossReason> {
        self.causes.taints().all().iter().filter_map(move |taint| {
            match (&taint.cause, &taint.scope.subject) {
                (Cause::CommittedSuffixLost(reason), Subject::Branch(log)) => {
                    (*self.model.log(*log).id.partition.topic == *topic).then_some(*reason)
                }
                _ => None,
            }
        })
    }

    fn of_loss(&self, reason: LossReason) -> Option<Remedy> {
        let (unclean_requests, outline) = (
            self.model.config().plan.operations().filter_map(Operation::unclean_election_topic).count(),
            &self.model.config().outline,
        );
        match reason {
            LossReason::UncleanElection => Some(Remedy::of([topics(UNCLEAN_ELECTIONS, false)])),
            LossReason::RequestedElection { log, copies } if unclean_requests == 1 => Some(Remedy::Changes {
                changes: self.more_copies(log, copies, false)?,
                trade_off: Some("writes stop while fewer replicas are in sync".to_owned()),
            }),
            _ => match reason.crashes()? {
                CrashPattern::Unsynced => Some(Remedy::of([topics("flush.messages", 1)])),
                CrashPattern::WipedInTurn if outline.has_wiping_roll && outline.has_unready_roll => {
                    Some(match outline.fault_count {
                        1 => Remedy::of([Change::AwaitReadyAfterWipe]),
                        _ => Remedy::suggest(Change::AwaitReadyAfterWipe),
                    })
                }
                // The restart would wipe further replicas too.
                CrashPattern::Copies { .. } if outline.has_wiping_roll => Some(Remedy::suggest(
                    "persistent volumes, or several replicas and a full ISR before the next broker stops",
                )),
                CrashPattern::Copies { .. } if self.model.cluster().is_zookeeper_mode() => {
                    Some(Remedy::suggest(
                        "migrating to KRaft with eligible leader replicas (KIP-966), or electing another replica before \
                     the broker returns: ZooKeeper mode elects any member of the ISR, whatever it has lost",
                    ))
                }
                CrashPattern::Copies { log, failed } if unclean_requests == 0 => {
                    let changes = self.more_copies(log, failed + 1, true)?;
                    Some(Remedy::Changes { trade_off: lost_tolerance(&changes), changes })
                }
                _ => None,
            },
        }
    }

    /// Returns the changes with which every committed record has at least this many copies, one of them on a
    /// broker that stays eligible to lead (KIP-966).
    fn more_copies(&self, log: usize, copies: usize, may_add_replicas: bool) -> Option<Vec<Change>> {
        let (model, config, log) = (self.model, self.model.config(), self.model.log(log));
        let (topic, replicas) = (log.id.partition.topic.to_string(), log.partition.as_ref()?.replicas.len());
        let is_configurable = config.plan.topic(&topic).is_some() || topic.starts_with("__");
        // A cluster that starts in ZooKeeper mode cannot enable the feature, even if it migrates.
        if config.outline.changes_replication || !is_configurable || config.is_zookeeper_mode() {
            return None;
        }
        let copies = copies.max(self.hosts.unclean_brokers.len().max(config.outline.max_crashed) + 1);
        let mut changes = Vec::new();
        if copies > replicas {
            let needs_brokers = copies >= brokers(model).count();
            let grows_faults =
                config.outline.targets_all_replicas || needs_brokers && config.outline.targets_all_nodes;
            if !may_add_replicas || copies >= MAX_REPLICAS || grows_faults {
                return None;
            }
            changes.push(Change::Replicas { topic: topic.clone(), count: copies + 1, needs_brokers });
        }
        let is_unclean = model.past_topic_configs(&topic).iter().any(|one| one.unclean_leader_election);
        let has_weak_acks = config.producers.iter().any(|one| one.topic == topic && one.acks != Acks::All);
        changes.push(Change::MinIsr { topic, count: copies });
        changes.extend((!model.cluster().has_elr()).then_some(Change::Feature(ELIGIBLE_LEADER_REPLICAS)));
        changes.extend(is_unclean.then(|| topics(UNCLEAN_ELECTIONS, false)));
        changes.extend(has_weak_acks.then(|| clients("acks", "all")));
        Some(changes)
    }

    /// Returns the remedy for the loss of the only controller's disk. Other faults can make a larger quorum
    /// lose metadata too (KIP-853).
    pub(super) fn of_lost_metadata(&self) -> Option<Remedy> {
        let outline = &self.model.config().outline;
        let has_records = brokers(self.model).any(|node| self.is_wiped(node));
        (outline.has_single_fault && !outline.targets_all_nodes).then(|| Remedy::Changes {
            changes: vec![Change::Controllers(3)],
            trade_off: has_records.then(|| {
                "records that were only on that disk are still lost: use a persistent volume".to_owned()
            }),
        })
    }
}

/// Returns the cost of a `min.insync.replicas` above 2, with which the failure of a rack can stop writes.
fn lost_tolerance(changes: &[Change]) -> Option<String> {
    changes.iter().find_map(|change| match change {
        Change::MinIsr { count: count @ 3.., .. } => {
            Some(format!("writes stop whenever fewer than {count} replicas are in sync"))
        }
        _ => None,
    })
}
