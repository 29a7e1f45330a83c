//! What the tests of the suite have in common. Configurations and metadata come from [`broker::testing`], as for the tests
//! beside the code.
//!
//! | item | job |
//! |---|---|
//! | [`Machine`] | a disk, and a process that boots, crashes and loses power |
//! | [`Calls`] | messages between components, in whatever order the test likes |
//! | [`net`] | frames between whole nodes, in order and in time |
//! | [`stories`], [`Words`] | conversations in text files |

mod calls;
mod machine;
pub mod net;
mod story;

pub use calls::{Asker, Calls, Flight};
pub use machine::Machine;
pub(crate) use story::stories;
pub use story::{Words, play};
