//! What the tests of the suite have in common.

pub mod net;

mod story;

pub(crate) use story::stories;
pub use story::{Words, play};
