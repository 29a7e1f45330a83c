//! What the tests of the suite have in common.

mod machine;
pub mod net;
mod story;

pub use machine::Machine;
pub(crate) use story::stories;
pub use story::{Words, play};
