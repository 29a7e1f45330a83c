//! What the tests of the suite have in common.

pub mod net;
