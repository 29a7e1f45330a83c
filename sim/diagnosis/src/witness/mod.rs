//! Explains a finding by selecting the few events needed to understand it, in time order, each with the
//! epochs and offsets at that time.
//!
//! A check detects a problem, often seconds after the event that caused it. The explanation is built
//! afterwards from the trace up to the finding: which record is affected, which nodes appended and
//! acknowledged it, which faults were in effect or were injected later, how the leader and ISR changed, and
//! which replica truncated, lost or overwrote it.
//!
//! | file | contents |
//! |---|---|
//! | `query.rs` | [`ExplainQuery`]: the finding to explain |
//! | `cluster_state.rs` | each replica's high watermark, log end offset and epochs, event by event |
//! | `window.rs` | where the explanation starts, and its key events |
//! | `explanation.rs` | [`explain`]: selects the steps |
//! | `describe.rs` | the text of each step |

mod cluster_state;
mod describe;
mod explanation;
mod query;
mod window;

pub use describe::record_name;
pub use explanation::{Explanation, explain};
pub use query::ExplainQuery;
