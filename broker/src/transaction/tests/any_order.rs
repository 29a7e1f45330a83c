//! Requests, failed appends, lost markers and failovers in any order.

use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::harness::*;
use crate::rpc::CallError;
use crate::time::Duration;
use crate::trace::Observation;
use crate::transaction::TransactionRecord;
use crate::transaction::state::TransactionState::{self, *};
use crate::wire::{ErrorCode, NO_ERROR, Request, Response};

#[derive(Debug, Clone)]
enum Step {
    /// An InitProducerId, with or without the producer's current id and epoch.
    Init {
        is_known: bool,
    },
    /// The latest or the previous producer adds a partition.
    Add {
        is_late: bool,
        partition: i32,
    },
    /// The latest or the previous producer commits or aborts.
    End {
        is_late: bool,
        is_commit: bool,
    },
    /// Everything written becomes committed.
    Replicate,
    /// The next append fails.
    FailAppend,
    /// A new coordinator epoch that keeps this many uncommitted records. The coordinator may be the same
    /// broker.
    FailOver {
        is_same: bool,
        survivors: usize,
    },
    /// The brokers respond to the marker requests with this error code, or not at all.
    Respond(Option<i16>),
    Wait {
        seconds: u64,
    },
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        2 => any::<bool>().prop_map(|is_known| Step::Init { is_known }),
        5 => (prop::bool::weighted(0.2), 0..2).prop_map(|(is_late, partition)| Step::Add { is_late, partition }),
        4 => (prop::bool::weighted(0.2), any::<bool>())
            .prop_map(|(is_late, is_commit)| Step::End { is_late, is_commit }),
        9 => Just(Step::Replicate),
        1 => Just(Step::FailAppend),
        1 => (any::<bool>(), 0_usize..3)
            .prop_map(|(is_same, survivors)| Step::FailOver { is_same, survivors }),
        5 => prop_oneof![
            4 => Just(Some(NO_ERROR)),
            1 => Just(Some(ErrorCode::NotLeaderOrFollower.code())),
            1 => Just(None),
        ].prop_map(Step::Respond),
        2 => prop_oneof![Just(1), Just(50), Just(86_400)].prop_map(|seconds| Step::Wait { seconds }),
    ];
    prop::collection::vec(step, 1..80)
}

/// The legal transitions of TXN-1, listed independently of the implementation.
const LEGAL: [(TransactionState, TransactionState); 15] = [
    (Empty, Empty),
    (Empty, Ongoing),
    (Ongoing, Ongoing),
    (Ongoing, PrepareCommit),
    (Ongoing, PrepareAbort),
    (PrepareCommit, CompleteCommit),
    (PrepareAbort, CompleteAbort),
    (CompleteCommit, Empty),
    (CompleteCommit, Ongoing),
    (CompleteCommit, Dead),
    (CompleteAbort, Empty),
    (CompleteAbort, Ongoing),
    (CompleteAbort, Dead),
    (Dead, Empty),
    (Empty, Dead),
];

fn is_legal(before: TransactionState, after: TransactionState) -> bool {
    LEGAL.contains(&(before, after))
}

fn state(record: &TransactionRecord) -> TransactionState {
    record.value.as_ref().map_or(Dead, |value| value.state)
}

/// The harness, and the producers that were given an id, the latest one last.
struct World {
    harness: Harness,
    producers: Vec<Producer>,
}

impl World {
    fn producer(&self, is_late: bool) -> Producer {
        self.producers.iter().rev().nth(usize::from(is_late)).copied().unwrap_or((FIRST_ID, 0))
    }

    fn apply(&mut self, step: Step) {
        let harness = &mut self.harness;
        match step {
            Step::Init { is_known } => {
                let expected = if is_known { self.producers.last().copied() } else { None };
                harness.send(5, init(expected));
            }
            Step::Add { is_late, partition } => {
                let producer = self.producer(is_late);
                self.harness.send(3, add(producer, &[partition]));
            }
            Step::End { is_late, is_commit } => {
                let producer = self.producer(is_late);
                self.harness.send(4, end(producer, is_commit));
            }
            Step::Replicate => harness.replicate(),
            Step::FailAppend => harness.log.append_errors.push_back(ErrorCode::NotEnoughReplicas),
            Step::FailOver { is_same, survivors } => {
                harness.log.truncate(0, harness.high_watermark + survivors);
                if is_same { harness.elect_again() } else { harness.fail_over() }
            }
            Step::Respond(Some(code)) => {
                harness.respond_to_markers(code);
            }
            Step::Respond(None) => {
                for call in std::mem::take(&mut harness.calls) {
                    harness.coordinator.handle_result(
                        call.id,
                        call.to,
                        Err(CallError::Disconnected),
                        harness.now,
                    );
                }
            }
            Step::Wait { seconds } => harness.wait(Duration::from_secs(seconds)),
        }
        self.check_markers();
        self.collect_responses();
    }

    /// Checks that every marker in flight matches a committed `Prepare*` record.
    fn check_markers(&self) {
        let committed = self.harness.written().into_iter().take(self.harness.high_watermark).next_back();
        for call in &self.harness.calls {
            let Request::WriteTxnMarkers(request) = &call.request else { panic!("{call:?}") };
            let prepared =
                committed.as_ref().and_then(|record| record.value.as_ref()).expect("a transaction");
            let wanted = if request.markers[0].transaction_result { PrepareCommit } else { PrepareAbort };
            assert_eq!(prepared.state, wanted);
            assert_eq!(prepared.producer.epoch, request.markers[0].producer_epoch);
        }
    }

    fn collect_responses(&mut self) {
        for response in self.harness.responses.drain(..) {
            if let Response::InitProducerId(response) = response
                && response.error_code == NO_ERROR
            {
                let producer = (response.producer_id.0, response.producer_epoch);
                assert!(self.producers.last().is_none_or(|last| *last <= producer), "epochs never decrease");
                self.producers.push(producer);
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        failure_persistence: None,
        rng_seed: RngSeed::Fixed(98),
        ..ProptestConfig::default()
    })]

    #[test]
    fn only_legal_transitions_are_written_and_every_prepared_transaction_completes(steps in steps()) {
        let mut world = World { harness: Harness::new(), producers: Vec::new() };
        for step in steps { world.apply(step); }

        // With no more faults, every prepared transaction completes.
        let harness = &mut world.harness;
        harness.log.append_errors.clear();
        for _ in 0..3 {
            harness.replicate();
            harness.respond_to_markers(NO_ERROR);
            harness.wait(Duration::from_secs(1));
        }
        harness.replicate();
        let states: Vec<_> = harness.written().iter().map(state).collect();
        prop_assert!(!states.last().is_some_and(|last| last.is_prepared()), "{states:?}");

        let with_beginning: Vec<_> = std::iter::once(Dead).chain(states).collect();
        for step in with_beginning.windows(2) {
            prop_assert!(is_legal(step[0], step[1]), "{with_beginning:?}");
        }
        // The events match the log, except that a new coordinator repeats the state that it loads.
        let events = harness.events.iter().filter_map(|observation| match observation {
            Observation::TransactionChanged { state, coordinator_epoch, .. } => Some((*coordinator_epoch, *state)),
            _ => None,
        });
        let events: Vec<_> = events.collect();
        for step in events.windows(2).filter(|step| step[0].0 == step[1].0) {
            prop_assert!(is_legal(step[0].1, step[1].1), "{events:?}");
        }
    }
}
