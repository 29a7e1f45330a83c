//! Kinds of events: a check needs some of them as evidence, and nothing else gets into its story.

/// A kind of event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// A fault ended.
    Heal,
    /// A machine came back.
    Return,
    /// A leader asked for another ISR.
    Proposal,
    /// A broker began to lead or to follow.
    Role,
    /// Candidates, votes and leaders of the metadata quorum.
    Quorum,
    /// A leader, epoch or ISR of the partition was committed.
    Change,
    /// A change that has a new leader: whoever wants changes gets these too.
    Election,
    /// A task of a stream application was lost, or ran again.
    Task,
    /// A fault struck, or a machine stopped by itself.
    Fault,
    /// The leader appended the record.
    Append,
    /// The producer was told that the record is written.
    Ack,
    /// The leader's high watermark passed the record.
    Commit,
    /// A consumer got the record, or moved.
    Read,
    /// A cleaner went over the record.
    Cleaning,
    /// A replica cut the record off.
    Cut,
    /// A replica came back without the record.
    Lost,
    /// A later leader wrote something else at the offset.
    Overwrite,
    /// The finding itself.
    Finding,
}

#[cfg(test)]
mod tests {
    use crate::{CHECKS, CheckKind};

    #[test]
    fn every_check_but_those_of_liveness_has_a_recipe() {
        for row in CHECKS {
            assert_eq!(row.evidence.is_empty(), row.kind == CheckKind::Liveness, "{}", row.name);
        }
    }
}
