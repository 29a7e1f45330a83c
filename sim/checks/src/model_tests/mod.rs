//! Tests of the model through the checks that depend on it.

mod acks;
mod clocks;
mod coverage;
mod summary;
mod topics;
mod unclean;
