//! The judge. It sees only the trace (what nodes did) and the history (what clients were told), never a live node, so it
//! could judge saved files as well. Every event goes once into a shared picture ([`Model`]); then each check compares.
//! A check says *held*, *violated*, *not applicable*, *vacuous* or *permitted loss*, and how often it compared.
//! A check only reports anomalies; `causes/` decides which of them are explained (`docs/causes.md`).
//!
//! To add a check: its type in the room of its subject, and one row in [`CHECKS`].
//!
//! | room | checks of |
//! |---|---|
//! | `log/` | the logs of partitions, and what was acknowledged |
//! | `isr/` | who is in sync, and may be elected |
//! | `leader/` | who leads a partition, and who fetches from whom |
//! | `quorum/` | the metadata quorum: votes, epochs, roles, commits |
//! | `metadata.rs` | the metadata log and its snapshots |
//! | `producer/` | what producers are promised |
//! | `consumer/` | what consumers are given to read |
//! | `group/` | consumer groups and their offsets |
//! | `transaction/` | what is written in transactions |
//! | `stream/` | stream applications: results, stores, tasks |
//! | `liveness/` | what must come true once everything is healed, and bounds on failover before that |
//! | `assertions.rs` | the nodes' own assertions |
//!
//! | room | what |
//! |---|---|
//! | `catalogue.rs` | [`CHECKS`]: every check, in the order of the report |
//! | `judge.rs` | [`Judge`], [`Check`], [`Judgement`] |
//! | `config.rs` | [`JudgeConfig`], [`EndOfRun`]: what must be known besides the events |
//! | `interest.rs` | [`Interest`]: which kinds of facts a check wants to see |
//! | `findings.rs` | [`Findings`], [`Violation`], [`PermittedLoss`], [`Finding`]: what a check says |
//! | `model/` | [`Model`]: the shared picture, [`Step`]: what one event meant for it |
//! | `anomaly.rs` | what a check reports when some behaviour of Kafka might explain it |
//! | `causes/` | the recorded causes, and the one function that decides whether they explain an anomaly |
//! | `tolerated.rs` | turns anomalies into violations and permitted losses |
//! | `ranges.rs` | sets of offsets, stored as ranges |
//! | `measure/` | [`Measurements`]: failovers, ISR changes, availability, groups; [`Coverage`]: counters for `reach` |
//! | `witness/` | [`explain`]: the few events without which a finding cannot be understood |
//! | `table.rs` | from offsets to records, in eight bytes each |
//! | `fixture.rs` | `TraceBuilder`: traces written by hand, for tests |
//! | `architecture.rs` | tests of the dependencies between these modules |

mod anomaly;
#[cfg(test)]
mod architecture;
mod assertions;
mod catalogue;
mod causes;
mod config;
mod consumer;
mod findings;
#[cfg(test)]
mod fixture;
mod group;
mod interest;
mod isr;
mod judge;
mod leader;
mod liveness;
mod log;
mod measure;
mod metadata;
mod model;
mod producer;
mod quorum;
mod ranges;
mod stream;
mod table;
mod tolerated;
mod transaction;
mod witness;

pub use catalogue::{CHECKS, CheckKind, CheckRow};
pub use config::{
    ClockFault, ConsumerFacts, EndOfRun, GroupFacts, HeldLogs, HeldRecord, JudgeConfig, NotIdempotent,
    PlannedSettings, ProducerFacts, RecordsDeletion, SendLimits, TopicFacts,
};
pub use findings::{Finding, Findings, PermittedLoss, Violation, WHOLE_TOPIC};
pub use interest::Interest;
pub use judge::{Check, Judge, Judgement};
pub use measure::{Coverage, Measurements};
pub use model::{EvidenceStep, Model, QuorumState, Responsible, Step, StepFacts, TopicGone};
pub use reports::model::CheckResult;
pub use scenarios::model::Level;
pub use stream::{Contents, StreamFacts};
pub use witness::{Kind, Question, Story, evidence, explain, record_name};

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_happened_means_nothing_is_said() {
        let judgement = fixture::TraceBuilder::new().finish();
        let is_late =
            |name: &str| CHECKS.iter().any(|row| row.name == name && row.kind == CheckKind::Liveness);
        assert!(judgement.findings.iter().all(|check| check.evaluations == 0 || is_late(check.check)));
        assert!(judgement.findings.iter().all(|check| check.result != CheckResult::Held));
    }

    #[test]
    fn a_check_that_is_off_is_not_applicable() {
        let mut config = fixture::config();
        config.levels.insert("log-bounds".to_owned(), Level::Off);
        let mut trace = fixture::TraceBuilder::started(config);
        trace.high_watermark(0, 0, 3, 2, None);
        assert_eq!(trace.outcome("log-bounds"), CheckResult::NotApplicable);
    }
}
