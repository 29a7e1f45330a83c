//! A workload that reads partitions continuously.

use std::sync::Arc;

use broker::IdleTimers;
use broker::defects::DefectSet;
use broker::io::{Address, Disk, Effect, ExitReason, Input};
use broker::time::Instant;

use super::application::crash_in_poll;
use crate::client::{Consumer, ConsumerConfig};
use crate::host::{Boot, Machine, Outputs, Program};
use crate::world::{FetchLag, Leaders, StartError};

/// The program of a consumer machine. It has nothing to commit, and so exits at once when asked to shut down.
#[derive(Debug, Clone)]
pub struct ConsumeLoad {
    /// The name of the client, which is its default `client.id`.
    pub name: String,
    /// `bootstrap.servers`.
    pub bootstrap: Vec<Address>,
    /// Settings of the consumer.
    pub config: ConsumerConfig,
    /// The known bugs that are deliberately enabled in the client.
    pub defects: DefectSet,
    /// Whether it continues after an exception of `poll`, as the simulator's own readers do.
    pub catches_exceptions: bool,
    /// The topic to read.
    pub topic: Arc<str>,
    /// The partitions to read; `None`: all.
    pub partitions: Option<Vec<i32>>,
}

impl Program for ConsumeLoad {
    fn boot(&self, boot: Boot<'_>) -> Result<Box<dyn Machine>, StartError> {
        let config = self.config.clone();
        let topic = self.topic.clone();
        let mut consumer =
            Consumer::new(config, &self.name, &self.bootstrap, topic, self.partitions.clone(), boot.seed);
        consumer.set_timing(boot.timing);
        consumer.enable_defects(&self.defects);
        consumer.pump(boot.now, boot.out);
        Ok(Box::new(ConsumeMachine { consumer, catches_exceptions: self.catches_exceptions }))
    }
}

struct ConsumeMachine {
    consumer: Consumer,
    catches_exceptions: bool,
}

impl Machine for ConsumeMachine {
    fn step(&mut self, now: Instant, input: Input, _disk: &mut dyn Disk, out: &mut Outputs) {
        if matches!(input, Input::ShutdownRequested) {
            return out.effects.push(Effect::Halt { reason: ExitReason::ControlledShutdown });
        }
        self.consumer.step(now, input, out);
        if !self.catches_exceptions {
            out.effects.list.extend(self.consumer.exception().map(crash_in_poll));
        }
    }

    fn next_deadline(&self) -> Option<Instant> {
        self.consumer.next_deadline()
    }

    fn idle_timers(&mut self, idle: &mut IdleTimers) {
        self.consumer.idle_timers(false, idle);
    }

    fn is_steady(&self, _now: Instant, leaders: &Leaders) -> bool {
        self.consumer.follows(leaders)
    }

    fn take_fetch_lag(&mut self) -> Option<FetchLag> {
        Some(self.consumer.fetch_lag.take())
    }
}
