//! Compares the causes of different runs, for the shrinker and for the test of remedies.

use std::mem::discriminant;

use plan::Fix;

use super::cause::{
    AbortReason, BlockReason, Cause, ClientSetting, Delay, HostLoss, LossReason, ResetOccasion, ResetTrigger,
    RetentionRule, SendFailure, ShareCause,
};

impl Cause {
    /// Returns whether both causes are the same behaviour of Kafka. Hosts, partitions, counts and the values of
    /// limits may differ.
    pub fn is_similar_to(&self, other: &Cause) -> bool {
        match (self, other) {
            (Cause::CommittedSuffixLost(a), Cause::CommittedSuffixLost(b)) => similar_losses(a, b),
            (Cause::Retention(a), Cause::Retention(b)) => similar_retention(a, b),
            (Cause::DeletedByRequest(a), Cause::DeletedByRequest(b)) => same_variant(a, b),
            (Cause::OffsetsReset(_, a), Cause::OffsetsReset(_, b)) => same_variant(a, b),
            (Cause::TopicReplaced(_, a), Cause::TopicReplaced(_, b)) => a == b,
            (Cause::SequenceReset(ResetTrigger::After(a)), Cause::SequenceReset(ResetTrigger::After(b))) => {
                similar_triggers(a, b)
            }
            (Cause::ClientSetting(a), Cause::ClientSetting(b)) => similar_settings(a, b),
            (Cause::SendFailed(a), Cause::SendFailed(b)) => similar_failures(a, b),
            (Cause::StateExpired(a), Cause::StateExpired(b)) => same_variant(a, b),
            (Cause::Mirror(a), Cause::Mirror(b)) => same_variant(a, b),
            (Cause::Blocked(a), Cause::Blocked(b)) => similar_blocks(a, b),
            (
                Cause::ShareGroup(ShareCause::DeliveryLimit { attempts: a, .. }),
                Cause::ShareGroup(ShareCause::DeliveryLimit { attempts: b, .. }),
            ) => a == b,
            (Cause::ShareGroup(a), Cause::ShareGroup(b)) => same_variant(a, b),
            (Cause::Repartitioned(_) | Cause::PartialMetadata(_) | Cause::MetadataLost { .. }, _) => {
                same_variant(self, other)
            }
            _ => self == other,
        }
    }
}

fn same_variant<T>(a: &T, b: &T) -> bool {
    discriminant(a) == discriminant(b)
}

fn similar_losses(a: &LossReason, b: &LossReason) -> bool {
    use LossReason::{AllCopies, LastInSync, LastKnownLeader};
    match (a, b) {
        (LastInSync { has_lost_disk: a, .. }, LastInSync { has_lost_disk: b, .. }) => a == b,
        (LastKnownLeader { failure: a, .. }, LastKnownLeader { failure: b, .. }) => a == b,
        (AllCopies { failure: a, copies, .. }, AllCopies { failure: b, copies: others, .. }) => {
            a == b && same_variant(copies, others)
        }
        _ => same_variant(a, b),
    }
}

fn similar_retention(a: &RetentionRule, b: &RetentionRule) -> bool {
    match (a, b) {
        (RetentionRule::Age { is_backdated: a, .. }, RetentionRule::Age { is_backdated: b, .. }) => a == b,
        _ => same_variant(a, b),
    }
}

/// A failed send resets the sequence numbers, whatever has delayed it.
fn similar_triggers(a: &Cause, b: &Cause) -> bool {
    match (a, b) {
        (Cause::SendFailed(a), Cause::SendFailed(b)) => same_variant(&a.limit, &b.limit),
        _ => a.is_similar_to(b),
    }
}

fn similar_settings(a: &ClientSetting, b: &ClientSetting) -> bool {
    use ClientSetting::{Aborted, AtLeastOnce, NotIdempotent, OffsetReset, ZombieWrite};
    match (a, b) {
        (NotIdempotent { reason: a, .. }, NotIdempotent { reason: b, .. }) => same_variant(a, b),
        (OffsetReset { occasion: a, setting }, OffsetReset { occasion: b, setting: other }) => {
            let is_expiry = |occasion: &ResetOccasion| matches!(occasion, ResetOccasion::Expiry { .. });
            setting == other && is_expiry(a) == is_expiry(b)
        }
        (Aborted(AbortReason::Error(Some(a))), Aborted(AbortReason::Error(Some(b)))) => a.is_similar_to(b),
        (Aborted(a), Aborted(b)) => same_variant(a, b),
        (AtLeastOnce | ZombieWrite { .. }, AtLeastOnce | ZombieWrite { .. }) => true,
        _ => same_variant(a, b),
    }
}

fn similar_failures(a: &SendFailure, b: &SendFailure) -> bool {
    let has_same_delay = match (a.limit.delay(), b.limit.delay()) {
        (Some(Delay::Outage(a)), Some(Delay::Outage(b))) => same_variant(&a, &b),
        (a, b) => a == b,
    };
    a.error == b.error && same_variant(&a.limit, &b.limit) && has_same_delay
}

fn similar_blocks(a: &BlockReason, b: &BlockReason) -> bool {
    use BlockReason::{Exited, FeatureOff, OutOfService, PoisonRecord, Quota, ReplicationThrottle, Setting};
    match (a, b) {
        (Setting(a), Setting(b)) => match (&a.fix, &b.fix) {
            (Fix::Client(a, _), Fix::Client(b, _)) | (Fix::Broker(a, _), Fix::Broker(b, _)) => a == b,
            (a, b) => a == b,
        },
        (OutOfService(HostLoss::Outage(a)), OutOfService(HostLoss::Outage(b))) => same_variant(a, b),
        (OutOfService(HostLoss::Failed(_)) | Exited(_) | FeatureOff(_), _) => a == b,
        (OutOfService(a), OutOfService(b)) => same_variant(a, b),
        (Quota(a, _), Quota(b, _))
        | (ReplicationThrottle { config: a, .. }, ReplicationThrottle { config: b, .. }) => a == b,
        (PoisonRecord { reaction: a, .. }, PoisonRecord { reaction: b, .. }) => a == b,
        _ => same_variant(a, b),
    }
}

#[cfg(test)]
mod tests {
    use plan::history::Acks;

    use super::super::cause::{CopyLimit, Limit, LossRemedy, StorageFailure};
    use super::super::outages::RootCause;
    use super::*;

    /// Returns causes that all differ in their behaviour. Their hosts, counts and limits depend on `n`.
    fn causes(n: u8) -> Vec<Cause> {
        let lost = |failure| {
            let (copies, remedy) = (CopyLimit::Required(n.into()), LossRemedy::Flush);
            Cause::CommittedSuffixLost(LossReason::AllCopies { copies, replicas: n.into(), failure, remedy })
        };
        let expired = |root| {
            let limit = Limit::DeliveryTimeout { ms: n.into(), delay: Some(Delay::Outage(root)) };
            Cause::SendFailed(SendFailure { error: "TimeoutException".into(), limit })
        };
        let aborted =
            |cause| Cause::ClientSetting(ClientSetting::Aborted(AbortReason::Error(Some(Box::new(cause)))));
        vec![
            Cause::WeakAck(Acks::None),
            Cause::WeakAck(Acks::Leader),
            lost(StorageFailure::Disk),
            lost(StorageFailure::Power),
            expired(RootCause::DiskFull),
            expired(RootCause::NoQuorum {
                running: n.into(),
                voters: 5,
                quorum: plan::MetadataQuorum::KRaft,
            }),
            aborted(expired(RootCause::DiskFull)),
            aborted(expired(RootCause::SlowDisk)),
            Cause::SequenceReset(ResetTrigger::After(Box::new(expired(RootCause::DiskFull)))),
            Cause::Retention(RetentionRule::Bytes(n.into())),
            Cause::Retention(RetentionRule::Age { ms: n.into(), is_backdated: false }),
            Cause::Retention(RetentionRule::Age { ms: n.into(), is_backdated: true }),
            Cause::Blocked(BlockReason::OutOfService(HostLoss::Removed(format!("broker-{n}")))),
            Cause::Blocked(BlockReason::OutOfService(HostLoss::InternalTopic)),
            Cause::Blocked(BlockReason::Quota("producer_byte_rate", n.into())),
            Cause::Blocked(BlockReason::Quota("consumer_byte_rate", n.into())),
        ]
    }

    #[test]
    fn causes_are_similar_if_they_differ_only_in_hosts_counts_and_limits() {
        for (i, a) in causes(1).iter().enumerate() {
            for (j, b) in causes(2).iter().enumerate() {
                assert_eq!(a.is_similar_to(b), i == j, "{a:?} and {b:?}");
            }
        }
    }
}
