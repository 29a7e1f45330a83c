//! Remedies for the behaviours of MirrorMaker 2 and of failovers.

use checks::causes::mirror::{FlowWait, MirrorCause, TaskLimit};
use state::sites::MissingOffset;

use crate::{Change, Remedy};

pub(super) fn remedy(cause: &MirrorCause) -> Option<Remedy> {
    let (change, trade_off) = match cause {
        MirrorCause::SiteLost { wait: None | Some(FlowWait::LostTarget), .. }
        | MirrorCause::GroupReset { is_rewind: false, .. } => {
            return Some(Remedy::Unavoidable);
        }
        MirrorCause::Restarted { .. } | MirrorCause::Retried { is_overtaken: false } => (
            Change::Mirrors("exactly.once.source.support", "enabled"),
            Some("only for consumers with isolation.level=read_committed"),
        ),
        MirrorCause::ReadUncommitted => (Change::Mirrors("consumer.isolation.level", "read_committed"), None),
        MirrorCause::NoOffset { why: MissingOffset::ShareGroup, .. } => (
            Change::Clients("share.auto.offset.reset", "earliest".to_owned()),
            Some("the group gets every record again"),
        ),
        MirrorCause::NoOffset { .. } => (
            Change::Clients("auto.offset.reset", "earliest".to_owned()),
            Some("a group without an offset reads every record again"),
        ),
        _ => return None,
    };
    Some(Remedy::Changes { changes: vec![change], trade_off: trade_off.map(str::to_owned) })
}

/// Returns what to try if no change is known to be sufficient.
pub(super) fn suggestion(cause: &MirrorCause) -> Option<&'static str> {
    use MirrorCause::*;
    match cause {
        SiteLost { wait: Some(FlowWait::Discovery { .. }), .. } => {
            Some("a lower refresh.topics.interval.seconds")
        }
        SiteLost { wait: Some(FlowWait::Task), .. } => Some(
            "a faster recovery of the node; another node takes over after at most \
             session.timeout.ms plus scheduled.rebalance.max.delay.ms",
        ),
        SiteLost { wait: Some(FlowWait::Write { is_below_min_isr, has_few_replicas }), .. } => {
            Some(match *is_below_min_isr && *has_few_replicas {
                true => "a replication.factor in MirrorMaker above the target's min.insync.replicas",
                false => "an alert on the lag of MirrorMaker, whose task stays RUNNING while it retries",
            })
        }
        CopyExpired(_) => Some(
            "the same retention on the target's brokers: MirrorMaker copies only the configs of \
             a topic itself",
        ),
        OnlyOn(_) => Some("a [[mirror]] from that cluster that includes the topic"),
        TaskFailed { limit, .. } => Some(of_task_limit(*limit)),
        TargetLost { is_deleted: true, .. } => Some("resetting the connector's offsets"),
        OtherCluster { has_moved: false, .. } => Some("a failover of the groups too"),
        OtherCluster { .. } => {
            Some("a [[mirror]] from that site, and a failover to the cluster with the smallest lag")
        }
        SharedTopic(_) => Some("a planned failover, or the default replication.policy.class"),
        RenamedCopy(_) => Some("IdentityReplicationPolicy, which keeps the names of topics"),
        CopiedByReplacedTask => Some("deleting only what MirrorMaker has copied"),
        StaleOffset(_) => Some("a new topic name, or resetting the group's offsets"),
        SourceDeleted => Some(
            "a retention that outlasts any outage of MirrorMaker, and deleting only what it has \
             copied",
        ),
        SourceRewritten { is_recreated: true } => {
            Some("a new topic name, or resetting the connector's offsets")
        }
        TargetLost { has_few_replicas, .. } => has_few_replicas.then_some(
            "replication.factor=3 in MirrorMaker with min.insync.replicas=2 on the target's \
             brokers: neither is copied from the source",
        ),
        Retried { is_overtaken: true } => Some("producer.max.in.flight.requests.per.connection=1"),
        Setting(_) => Some("the default of that config"),
        Overtaken => Some("a planned failover"),
        GroupReset { is_rewind: true, .. } => Some("resetting the group on the target too"),
        _ => None,
    }
}

fn of_task_limit(limit: TaskLimit) -> &'static str {
    match limit {
        TaskLimit::TransactionTimeout => {
            "restarting the node once the target accepts writes, or a \
             producer.transaction.timeout.ms in MirrorMaker that outlasts the outage"
        }
        TaskLimit::LostWrites | TaskLimit::Injected => "restarting the node",
        TaskLimit::Timeout => {
            "the default producer.delivery.timeout.ms and producer.max.block.ms of MirrorMaker"
        }
        TaskLimit::Retries => "the default producer.retries of MirrorMaker",
        TaskLimit::RequestSize => "a higher producer.max.request.size in MirrorMaker",
        TaskLimit::MessageSize => {
            "a higher message.max.bytes on the target, or max.message.bytes if the copy \
             overrides it"
        }
        TaskLimit::SegmentSize => "a producer.batch.size in MirrorMaker below the segment.bytes of the copy",
        TaskLimit::Timestamp => "a higher message.timestamp.before.max.ms or message.timestamp.after.max.ms",
        TaskLimit::MissingKey => "a copy that is not compacted, because the records have no keys",
    }
}
