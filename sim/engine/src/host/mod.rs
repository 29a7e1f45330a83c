//! Drives the sans-IO machines of a simulation: delivers their inputs and executes their effects.
//!
//! | file | contents |
//! |---|---|
//! | `run.rs` | [`run`], [`run_on_current_thread`]: run a world from first boot to end |
//! | `live.rs` | [`Live`]: a world in real time, with external clients |
//! | `processes.rs` | [`Processes`]: a world whose external hosts are real processes, on a shared clock |
//! | `scheduler.rs` | the loop of a simulated run |
//! | `step.rs` | one step of a machine: its input, effects and events |

mod live;
mod processes;
mod run;
mod scheduler;
mod step;

pub use crate::world::{Boot, EndReason, Machine, Outputs, Program};
pub use live::{ExternalInput, Live, ObserverCall, PersistentDisk, ResponseCallback};
pub use processes::{ProcessChange, Processes};
pub use run::{RunEnd, run, run_monitored, run_on_current_thread};
