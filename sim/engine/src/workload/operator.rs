//! The operator's machine, which is idle until a fault submits a task.

use broker::IdleTimers;
use broker::io::{Address, Disk, Input};
use broker::time::Instant;

use crate::client::{AdminConfig, NewTopic, Operator, ZooKeeperShell};
use crate::host::{Boot, Machine, Outputs, Program};
use crate::world::StartError;

/// The program of the operator's machine. It exists only in runs with administrative actions.
#[derive(Debug, Clone)]
pub struct OperatorProgram {
    /// `client.id`.
    pub name: String,
    /// `bootstrap.servers`.
    pub bootstrap: Vec<Address>,
    /// The client ports of the ZooKeeper servers, if there are any.
    pub zookeeper: Vec<Address>,
    /// Settings of the admin client.
    pub config: AdminConfig,
    /// The topics as the scenario declares them, for re-creating them.
    pub topics: Vec<NewTopic>,
}

impl Program for OperatorProgram {
    fn boot(&self, boot: Boot<'_>) -> Result<Box<dyn Machine>, StartError> {
        let topics = self.topics.clone();
        let operator = Operator::new(self.config.clone(), &self.name, &self.bootstrap, topics, boot.seed);
        Ok(Box::new(OperatorMachine {
            operator,
            shell: ZooKeeperShell::new(self.zookeeper.clone(), boot.seed),
        }))
    }
}

struct OperatorMachine {
    operator: Operator,
    shell: ZooKeeperShell,
}

impl Machine for OperatorMachine {
    fn step(&mut self, now: Instant, input: Input, _disk: &mut dyn Disk, out: &mut Outputs) {
        if matches!(input, Input::TimerDue) {
            self.shell.step(now, Input::TimerDue, out);
        }
        if ZooKeeperShell::owns(&input) {
            self.shell.step(now, input, out);
        } else {
            self.operator.step(now, input, out);
        }
    }

    fn next_deadline(&self) -> Option<Instant> {
        self.operator.next_deadline().into_iter().chain(self.shell.next_deadline()).min()
    }

    fn idle_timers(&mut self, _idle: &mut IdleTimers) {}
}
