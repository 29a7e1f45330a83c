//! Records that a node writes for its own kind, in Kafka's own formats: metadata, groups, transactions.
//!
//! A record is declared once, as a table of its fields in the order in which Kafka writes them; struct, writer and reader
//! come from it. Whoever adds one adds a table, whoever adds a field adds a line.
//!
//! | item | job |
//! |---|---|
//! | `record!` | declares a record, or a struct inside of one |
//! | `coordinator_records!` | declares the kinds of records of a coordinator's log: each with its key and its value |
//! | [`Field`] | what may stand in a field, and its bytes |
//! | [`Writer`], [`Reader`] | the two encodings: plain, and flexible (KIP-482) |
//! | [`Malformed`] | bytes that follow neither |
//!
//! The tables stand where their records are understood: [`crate::metadata`], [`crate::group`], [`crate::transaction`].
//! Messages between nodes and clients come from `kafka-protocol`, and so do the quorum's control records; the few that it lacks are
//! such tables too, in [`crate::wire`].
//!
//! *Invariant:* whatever the bytes are, reading them gives a record or an error, and never takes more memory than they do,
//! but for a small factor.

mod codec;
mod field;
mod keyed;
mod record;

pub use codec::{Malformed, Reader, Writer};
pub use field::{Field, Struct};
pub use keyed::{Keyed, decode, encode, read_value, write_value};

pub(crate) use codec::tagged;
pub(crate) use field::coded;
pub(crate) use keyed::coordinator_records;
pub(crate) use record::{made_from, record};
