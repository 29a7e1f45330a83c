//! Tests of servers and clients together, on a small simulated network.

mod behaviour;
mod model;
mod wire;
mod world;
