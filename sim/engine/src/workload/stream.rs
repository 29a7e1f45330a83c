//! Runs an instance of a stream application.

use std::sync::Arc;

use crate::client::{Application, GroupMember, StreamThread};
use crate::history::Value;
use crate::host::{Boot, Machine, Program};
use crate::world::StartError;

/// The program of a machine with a [`StreamThread`]. Its disk has the state directory.
#[derive(Debug, Clone)]
pub struct StreamLoad {
    /// The application that the machine runs an instance of.
    pub application: Arc<Application>,
    /// The instance's identity in its group.
    pub member: GroupMember,
    /// The producer number, unique in a run, as in [`super::ProduceLoad::number`].
    pub number: u32,
}

impl Program for StreamLoad {
    fn boot(&self, boot: Boot<'_>) -> Result<Box<dyn Machine>, StartError> {
        let number = Value::producer_number(self.number, boot.incarnation).ok_or_else(|| {
            StartError::TooManyRestarts {
                client: self.member.client_id.clone(),
                incarnation: boot.incarnation,
            }
        })?;
        Ok(Box::new(StreamThread::boot(self.application.clone(), self.member.clone(), number, boot)))
    }
}
