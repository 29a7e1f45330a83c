//! Stream processing as Kafka Streams 4.4.0 does it, said in ksqlDB's SQL. Nothing here reads a clock, a file or a socket.
//!
//! ```text
//!  SQL ──sql──▶ Script ──topology──▶ Topology ──task──▶ records of repartition, changelog and sink topics
//!                  └───────plain───▶ what the sink topics must hold
//! ```
//!
//! | room | job |
//! |---|---|
//! | [`value`] | values, keys, records |
//! | [`format`](mod@format) | the same as bytes |
//! | [`expression`] | scalar expressions, and the table of functions |
//! | [`query`] | what a script means |
//! | [`sql`] | text to script, or all its mistakes |
//! | [`topology`] | script to processors, stores and topics |
//! | [`store`] | a state store with its cache |
//! | [`task`] | one partition of a sub-topology at work: aggregations, windows, joins |
//! | [`driver`] | a whole topology without a cluster |
//! | [`assignor`] | which instance has which task |
//! | [`plain`] | the judge's second opinion, which uses no processor and no store |

pub mod assignor;
pub mod driver;
pub mod expression;
pub mod format;
pub mod plain;
pub mod query;
pub mod sql;
pub mod store;
pub mod task;
pub mod topology;
pub mod value;
