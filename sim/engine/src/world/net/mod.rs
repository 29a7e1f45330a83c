//! The simulated network: the machines' kernels and the links between them, at the level of whole frames.
//!
//! It behaves like TCP. Frames of one connection and direction arrive in order or not at all. A lost or
//! partitioned transmission is retried with a growing timeout, so a fault shows first as delay and much later
//! as a closed connection. A machine without power does not respond, and a machine that does not know a
//! connection sends a reset (RST). Acknowledgements are not modelled, so a one-way partition leaves the other
//! direction working.
//!
//! | file | contents |
//! |---|---|
//! | `links.rs` | [`Links`]: latency, loss and partitions of each directed pair of machines |
//! | `connection.rs` | [`Connection`]: two ends, two flows of segments |
//! | `handshake.rs` | connection setup |
//! | `external.rs` | the hosts of the clients of `serve` |
//! | `flow.rs` | segments in flight, retransmission, reset |
//! | `idle.rs` | closing and dropping idle client connections |
//! | `intercept.rs` | holding or dropping messages of one kind |
//! | `injected_errors.rs` | answering requests with an error code |
//! | `reset.rs` | connection resets between running machines |
//! | `sim_net.rs` | [`SimNet`]: all connections and the operations on them |

mod connection;
mod coordinators;
mod external;
mod flow;
mod handshake;
mod idle;
mod injected_errors;
mod intercept;
mod links;
mod reset;
mod sim_net;

pub(crate) use links::Links;
pub use sim_net::Traffic;
pub(crate) use sim_net::{NetContext, SimNet, Termination};
