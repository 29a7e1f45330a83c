//! Tests that run in the simulation. `examples.rs` tests the shop; the other modules test kafkasim's crates.
#![cfg(madsim)]

mod clients;
mod examples;
mod failures;
mod host;
mod support;
