//! Transaction states and their legal transitions (TXN-1).

pub use crate::trace::TransactionState;

use TransactionState::*;

/// Every state with Kafka's name and its code in the log. Kafka's `PrepareEpochFence` is missing because
/// fencing and aborting are one step here.
const STATES: [(TransactionState, &str, i8); 7] = [
    (Empty, "Empty", 0),
    (Ongoing, "Ongoing", 1),
    (PrepareCommit, "PrepareCommit", 2),
    (PrepareAbort, "PrepareAbort", 3),
    (CompleteCommit, "CompleteCommit", 4),
    (CompleteAbort, "CompleteAbort", 5),
    (Dead, "Dead", 6),
];

/// A state name that ListTransactions accepts as a filter, although no transaction is ever in that state.
const EPOCH_FENCE: &str = "PrepareEpochFence";

impl TransactionState {
    /// Returns Kafka's name for the state.
    pub fn name(self) -> &'static str {
        STATES[self as usize].1
    }

    /// Returns the state's code in the transaction log.
    pub fn code(self) -> i8 {
        STATES[self as usize].2
    }

    /// Returns the state with this code, if there is one.
    pub fn from_code(code: i8) -> Option<TransactionState> {
        STATES.iter().find(|state| state.2 == code).map(|state| state.0)
    }

    /// Returns whether Kafka has a transaction state of this name.
    pub fn is_name(name: &str) -> bool {
        name == EPOCH_FENCE || STATES.iter().any(|state| state.1 == name)
    }

    /// Returns whether the transition from `before` to this state is legal.
    pub fn may_follow(self, before: TransactionState) -> bool {
        match self {
            Empty | Dead => matches!(before, Empty | CompleteCommit | CompleteAbort),
            Ongoing => matches!(before, Ongoing | Empty | CompleteCommit | CompleteAbort),
            PrepareCommit => before == Ongoing,
            // At `transaction.version` 2 a producer may also abort an empty transaction (KIP-890).
            PrepareAbort => matches!(before, Ongoing | Empty | CompleteCommit | CompleteAbort),
            CompleteCommit => before == PrepareCommit,
            CompleteAbort => before == PrepareAbort,
        }
    }

    /// Returns whether the state is `PrepareCommit` or `PrepareAbort`: the outcome is fixed but markers may
    /// be outstanding.
    pub fn is_prepared(self) -> bool {
        matches!(self, PrepareCommit | PrepareAbort)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_numbers_are_those_of_the_state() {
        for (state, name, code) in STATES {
            assert_eq!((state.name(), state.code()), (name, code));
            assert_eq!(TransactionState::from_code(code), Some(state));
        }
        assert!(TransactionState::is_name("PrepareEpochFence") && !TransactionState::is_name("empty"));
        assert_eq!(TransactionState::from_code(7), None);
    }
}
