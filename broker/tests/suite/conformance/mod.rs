//! What a whole node promises to whoever speaks to it: every API in every version, and no harm from any bytes.
//!
//! | file | what |
//! |---|---|
//! | `samples.rs` | a sensible request for every API, version and listener |
//! | `versions.rs` | each is answered in its version, with what Kafka would say |
//! | `hostile.rs` | cut, changed and lying frames: answered, refused or parked, never a panic |
//! | `refusals.rs` | what an operator cannot have: Kafka's error, and nothing of it is done |
//! | `quotas.rs` | clients that send or fetch too much have to pause, and lose nothing (QUO-1) |
//! | `groups.rs` | consumer groups and their offsets in every version |
//! | `transactions.rs` | a transaction in every version |
//! | `bad_batches.rs` | every way in which a produced batch can be wrong, and its error |
//! | `idempotence.rs` | duplicates, gaps and old epochs, also after a failover and a restart (IDM-1..4) |
//!
//! *Invariant:* everything goes over connections, as frames; nothing looks into a node.

mod bad_batches;
#[path = "../../hostile_bytes/changes.rs"]
mod changes;
mod configs;
mod groups;
mod hostile;
mod idempotence;
mod quotas;
mod records_deleted;
mod refusals;
mod samples;
mod transactions;
mod versions;
