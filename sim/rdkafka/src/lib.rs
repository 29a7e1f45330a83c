//! The API of [rdkafka](https://docs.rs/rdkafka/0.40) for applications that are tested with
//! `kafkasim-application`. Depend on it under the name `rdkafka`.
//!
//! In an ordinary build this crate exports rdkafka itself. With `--cfg madsim` it has the same names and
//! signatures on top of kafkasim's model of librdkafka: `FutureProducer`, `StreamConsumer` in a group,
//! transactions, and `AdminClient::create_topics`. What is not simulated does not compile, and a config that
//! is not simulated is an error.
//!
//! Calls that block their thread cannot be simulated. [`ext`] has an async form of them for both builds.
//! `docs/guides/rust-applications.md` lists the differences from rdkafka.

pub mod ext;
#[cfg(not(madsim))]
mod real;
#[cfg(madsim)]
mod simulated;

#[cfg(not(madsim))]
pub use rdkafka::*;
#[cfg(madsim)]
pub use simulated::*;
