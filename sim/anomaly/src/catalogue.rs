//! The catalogue of all anomalies that can be found in a history.

macro_rules! anomalies {
    ($($variant:ident $name:literal $source:ident [$($cause:ident),*] $meaning:literal;)+) => {
        /// A type of anomaly in a client history. Those most indicative of the root cause come first.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Anomaly { $(#[doc = $meaning] $variant),+ }

        impl Anomaly {
            /// All anomaly types.
            pub const ALL: &[Anomaly] = &[$(Anomaly::$variant),+];

            /// Returns the anomaly's stable name, as used in reports.
            pub fn name(self) -> &'static str { match self { $(Anomaly::$variant => $name),+ } }

            /// Returns a one-sentence description of the anomaly.
            pub fn meaning(self) -> &'static str { match self { $(Anomaly::$variant => $meaning),+ } }

            pub(super) fn source(self) -> Source { match self { $(Anomaly::$variant => Source::$source),+ } }

            /// Returns the record outcomes (`lost`, `doubled`, `reordered`) that can cause this anomaly. A
            /// setting that permits one of them also permits the anomaly.
            pub(super) fn causes(self) -> &'static [&'static str] {
                match self { $(Anomaly::$variant => &[$(stringify!($cause)),*]),+ }
            }
        }
    };
}

/// The origin of an anomaly's name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    /// Defined by `jepsen.tests.kafka`.
    Jepsen,
    /// Elle's additional name for a cycle, reported only in Jepsen-compatible mode.
    Elle,
    /// Defined by this project.
    Ours,
}

anomalies! {
    LostWrite "lost-write" Jepsen [lost] "a record was written, and is no longer in its log";
    AbortedRead "G1a" Jepsen [] "a record was read whose send had failed";
    TornTransaction "torn-transaction" Ours [lost] "a part of a transaction was read, and another part was not";
    ValueCorruption "value-corruption" Ours [] "in the place of a written value one was read that nobody sent";
    PhantomRead "phantom-read" Ours [] "a value was read that nobody sent to this partition";
    MisroutedRead "misrouted-read" Ours [] "a value was read that was sent to another partition";
    InconsistentOffsets "inconsistent-offsets" Jepsen [lost] "one offset has several values";
    Duplicate "duplicate" Jepsen [doubled] "one value has several offsets";
    PrecommittedRead "precommitted-read" Jepsen [] "a transaction read its own record before it was committed";
    AckedBelowLogStart "acked-below-log-start" Ours [lost] "a record was acknowledged at an offset that was deleted before";
    IntNonmonotonicSend "int-nonmonotonic-send" Jepsen [reordered, doubled, lost] "the sends of one operation are out of order in the log";
    NonmonotonicSend "nonmonotonic-send" Jepsen [lost, reordered, doubled] "the sends of one client are out of order in the log";
    NonrealtimeAppend "nonrealtime-append" Ours [lost] "a record lies below one that was acknowledged before it was sent";
    IntPollSkip "int-poll-skip" Jepsen [lost, doubled] "a reader skipped records within one operation";
    IntNonmonotonicPoll "int-nonmonotonic-poll" Jepsen [doubled] "a reader went back within one operation";
    PollSkip "poll-skip" Jepsen [lost, doubled] "a reader skipped records between two operations";
    NonmonotonicPoll "nonmonotonic-poll" Jepsen [doubled] "a reader went back between two operations";
    PositionNotRestored "position-not-restored-after-abort" Ours [] "a reader did not go back to what it had read in a failed operation";
    CommitBeyondRead "offset-commit-beyond-read" Ours [lost] "a group committed more than it had read";
    CommitRegression "offset-commit-regression" Ours [] "a committed offset went back within one generation";
    GroupDoubleDelivery "group-double-delivery" Ours [lost] "two members of a group got the same record";
    G1c "G1c" Jepsen [] "operations each depend on what the other wrote";
    G1cRealtime "G1c-realtime" Jepsen [] "a read depends on a send that began after it";
    G0 "G0" Jepsen [] "the records of transactions are interleaved";
    G0Realtime "G0-realtime" Jepsen [] "the order of records is not that of their operations in time";
    Unseen "unseen" Jepsen [lost] "a record was acknowledged and never read: it is lost, or nobody read that far";
    IntSendSkip "int-send-skip" Jepsen [] "records of others lie between those of one operation";
    StaleRead "stale-read" Ours [] "a poll was empty although a record was acknowledged before";
    EmptyGraph "empty-transaction-graph" Jepsen [] "no operation depends on another one";
    Pl1Cycle "PL-1-cycle-exists" Elle [] "comes with G0";
    Pl2Cycle "PL-2-cycle-exists" Elle [] "comes with G1c";
    StrongPl1Cycle "strong-PL-1-cycle-exists" Elle [] "comes with G0-realtime";
    StrongPl2Cycle "strong-PL-2-cycle-exists" Elle [] "comes with G1c-realtime";
}
