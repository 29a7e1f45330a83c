//! Data that the cluster is declared to hold, because a run cannot write that much.

use crate::table::table;

table! {
    /// Data that exists before the run, and how fast it is read. It takes time, but has no records.
    DATA "[data]" => struct Data or Default {
        /// What each broker recovers after an unclean stop: the active segments of all its replicas.
        unflushed: u64 = byte_size() as Text, "0B", 0;
        /// Size of each partition of __consumer_offsets that is in use. A new coordinator loads it.
        offsets_partition: u64 = byte_size() as Text, "0B", 0;
        /// Size of each partition of __transaction_state that is in use. A new coordinator loads it.
        transactions_partition: u64 = byte_size() as Text, "0B", 0;
        /// Size of the changelogs of each stateful stream task. An instance without the state restores it.
        task_state: u64 = byte_size() as Text, "0B", 0;
        /// Speed of one log recovery thread.
        recovery_rate: u64 = byte_rate() as Text, "60MB/s", 60_000_000;
        /// Speed at which a coordinator loads its partitions.
        load_rate: u64 = byte_rate() as Text, "50MB/s", 50_000_000;
        /// Speed at which one instance restores task_state.
        restore_rate: u64 = byte_rate() as Text, "20MB/s", 20_000_000;
    }
}

impl Data {
    /// Returns whether every key has its default.
    pub fn is_default(&self) -> bool {
        *self == Data::default()
    }
}
