//! Tests the guarantees of the simulation's driver, network, disks and clocks, using toy machines.

mod lifecycle;
mod network;
mod storage;
mod support;
