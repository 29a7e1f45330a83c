//! The encoding of Kafka's internal records, in Kafka's own formats: metadata, group and transaction records.
//!
//! A record is declared once, as a list of its fields in Kafka's order, and a macro generates the struct, the
//! encoder and the decoder. Adding a record takes one declaration, and adding a field takes one line.
//!
//! | item | purpose |
//! |---|---|
//! | `record!` | declares a record, or a struct nested in one |
//! | `coordinator_records!` | declares the record types of a coordinator's log, each with its key and value |
//! | [`Field`] | the types that a field can have, and their encodings |
//! | [`FieldWriter`], [`FieldReader`] | the two encodings: plain, and flexible (KIP-482) |
//! | [`Malformed`] | the error for invalid bytes |
//!
//! Records are declared in the modules that use them: [`crate::metadata`], [`crate::group`],
//! [`crate::transaction`]. Protocol messages and the quorum's control records come from `kafka-protocol`. The
//! few messages that it lacks are declared with the same macro, in [`crate::wire`].
//!
//! *Invariant:* decoding any bytes gives a record or an error, and uses memory proportional to the input,
//! within a small factor.

mod codec;
mod field;
mod keyed;
mod record;

pub use codec::{FieldReader, FieldWriter, Malformed};
pub use field::{Field, InVersion, Struct};
pub use keyed::{Keyed, decode, encode, read_value, write_value};

pub(crate) use codec::tagged;
pub(crate) use field::coded;
pub(crate) use keyed::coordinator_records;
pub(crate) use record::{made_from, record};
