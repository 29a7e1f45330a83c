//! Runs an instance of a stream application, and the client that queries it.

use broker::timing::Periodic;
use std::sync::Arc;

use plan::HostId;
use plan::history::Value;

use crate::client::{Application, PullClient, PullClientConfig, StreamInstance, ThreadSpec};
use crate::host::{Boot, Machine, Program};
use crate::world::StartError;

/// The program of a machine with a [`StreamInstance`]. Its disk has the state directory.
#[derive(Debug, Clone)]
pub struct StreamLoad {
    /// The application that the machine runs an instance of.
    pub application: Arc<Application>,
    /// The stream threads. The first has the machine's host. Their producer numbers are those of the plan, as in
    /// [`super::ProduceLoad::number`].
    pub threads: Vec<ThreadSpec>,
    /// The thread that reads the global tables, if there are any.
    pub global_thread: Option<HostId>,
}

impl Program for StreamLoad {
    fn boot(&self, boot: Boot<'_>) -> Result<Box<dyn Machine>, StartError> {
        let mut threads = self.threads.clone();
        for ThreadSpec { number, member, .. } in &mut threads {
            *number = Value::producer_number(*number, boot.incarnation).ok_or_else(|| {
                StartError::TooManyRestarts {
                    client: member.client_id.clone(),
                    incarnation: boot.incarnation,
                }
            })?;
        }
        Ok(Box::new(StreamInstance::boot(self.application.clone(), threads, self.global_thread, boot)))
    }

    fn threads(&self) -> Vec<HostId> {
        self.threads[1..].iter().map(|thread| thread.host).chain(self.global_thread).collect()
    }

    fn listens(&self) -> bool {
        self.application.queries.is_some()
    }
}

/// The program of a host that stands for a further thread of an instance. It never boots.
#[derive(Debug, Clone, Copy)]
pub struct ThreadOfInstance;

impl Program for ThreadOfInstance {
    fn boot(&self, _boot: Boot<'_>) -> Result<Box<dyn Machine>, StartError> {
        Err(StartError::NoProgram)
    }
}

impl Program for PullClientConfig {
    fn boot(&self, boot: Boot<'_>) -> Result<Box<dyn Machine>, StartError> {
        let first = boot.timing.in_startup(Periodic::Send, self.interval, boot.now).unwrap_or(boot.now);
        Ok(Box::new(PullClient::new(self.clone(), boot.incarnation, first)))
    }
}
