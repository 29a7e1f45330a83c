//! Runs a MirrorMaker 2 node.

use broker::io::Input;
use broker::time::Duration;

use crate::client::{MirrorLoad, MirrorNode};
use crate::host::{Boot, Machine, Program};
use crate::world::StartError;

/// The time in which a node that has joined its group starts its connectors and tasks.
const TASK_STARTUP: Duration = Duration::from_secs(8);

impl Program for MirrorLoad {
    fn boot(&self, boot: Boot<'_>) -> Result<Box<dyn Machine>, StartError> {
        let load = MirrorLoad { timing: boot.timing.with_longer_startup(TASK_STARTUP), ..self.clone() };
        let mut node = MirrorNode::new(load, boot.incarnation, boot.seed);
        node.step(boot.now, Input::TimerDue, boot.disk, boot.out);
        Ok(Box::new(node))
    }
}
