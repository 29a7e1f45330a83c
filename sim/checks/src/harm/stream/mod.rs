//! `stream-results`: the results of a stream application match its queries. `records.rs` collects the input and the
//! output that are compared.

mod records;
mod results;

pub use results::StreamResults;
