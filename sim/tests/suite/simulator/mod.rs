//! The simulator as a library: its world, its determinism, and the tests of its checks.

mod as_in_kafka;
mod determinism;
mod museum;
mod plans;
mod run_nodes;
mod run_scenarios;
mod runs;
mod soak;
mod summaries;
mod triage;
mod world_run;
