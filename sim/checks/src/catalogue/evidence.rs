//! The kinds of events that can appear in an explanation. Each check lists the kinds that it needs as
//! evidence.

/// A kind of event in an explanation. Earlier variants are dropped first when an explanation is too long.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum EvidenceKind {
    /// A fault ended.
    Heal,
    /// A machine restarted.
    Restart,
    /// A leader proposed an ISR change.
    Proposal,
    /// A broker became leader or follower.
    Role,
    /// Candidates, votes and leaders of the metadata quorum.
    Quorum,
    /// A leader, epoch or ISR of the partition was committed.
    Change,
    /// A partition change that elects a new leader. Included whenever `Change` is requested.
    Election,
    /// A task of a stream application was lost, or ran again.
    Task,
    /// A share group initialized or loaded its state, or the state of the record changed.
    Share,
    /// The record was uploaded, read from the object store, or deleted from a tier.
    Tiering,
    /// A fault was injected, or a machine stopped by itself.
    Fault,
    /// The leader appended the record.
    Append,
    /// The producer received an acknowledgement for the record.
    Ack,
    /// The leader's high watermark passed the record.
    Commit,
    /// A consumer received the record or changed its position.
    Read,
    /// The cleaner processed the record's segment.
    Cleaning,
    /// A replica truncated the record away.
    Truncation,
    /// A replica restarted without the record.
    Lost,
    /// A later leader wrote a different record at the offset.
    Overwrite,
    /// The finding itself.
    Finding,
}

#[cfg(test)]
mod tests {
    use crate::{CHECKS, CheckKind};

    #[test]
    fn every_safety_check_lists_its_evidence_kinds() {
        for row in CHECKS.iter() {
            assert_eq!(row.evidence.is_empty(), row.kind == CheckKind::Liveness, "{}", row.name);
        }
    }
}
