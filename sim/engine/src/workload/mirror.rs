//! Runs a MirrorMaker 2 node.

use broker::io::Input;

use crate::client::{MirrorLoad, MirrorNode};
use crate::host::{Boot, Machine, Program};
use crate::world::StartError;

impl Program for MirrorLoad {
    fn boot(&self, boot: Boot<'_>) -> Result<Box<dyn Machine>, StartError> {
        let mut node = MirrorNode::new(self.clone(), boot.incarnation, boot.seed);
        node.step(boot.now, Input::TimerDue, boot.disk, boot.out);
        Ok(Box::new(node))
    }
}
