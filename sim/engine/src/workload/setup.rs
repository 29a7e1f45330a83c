//! A workload that sets the scenario's group configs, creates its topics, commits initial offsets and then goes idle.

use std::collections::BTreeMap;

use broker::IdleTimers;
use broker::ids::{Offset, TopicPartition};
use broker::io::{Address, Disk, Input};
use broker::time::Instant;
use scenarios::model::ConfigMap;

use super::gauge::Gauge;
use crate::client::{Admin, AdminConfig, NewTopic};
use crate::host::{Boot, Machine, Outputs, Program};
use crate::world::StartError;

/// The program of the machine that creates topics. [`Setup::gauge`] says when they exist and have leaders.
#[derive(Debug, Clone)]
pub struct Setup {
    /// `client.id`.
    pub name: String,
    /// `bootstrap.servers`.
    pub bootstrap: Vec<Address>,
    /// Settings of the admin client.
    pub config: AdminConfig,
    /// How many brokers the cluster starts with.
    pub brokers: usize,
    /// The topics to create.
    pub topics: Vec<NewTopic>,
    /// The configs to set first, by group id.
    pub group_configs: BTreeMap<String, ConfigMap>,
    /// The offsets to commit last, by group id.
    pub initial_offsets: BTreeMap<String, Vec<(TopicPartition, Offset)>>,
    /// The progress counters that the run reads.
    pub gauge: Gauge,
}

impl Program for Setup {
    fn boot(&self, boot: Boot<'_>) -> Result<Box<dyn Machine>, StartError> {
        let topics = self.topics.clone();
        let mut admin =
            Admin::new(self.config.clone(), &self.name, &self.bootstrap, self.brokers, topics, boot.seed);
        admin.set_group_configs(self.group_configs.clone());
        admin.set_initial_offsets(&self.initial_offsets);
        self.gauge.set_done(admin.is_done());
        admin.pump(boot.now, boot.out);
        Ok(Box::new(SetupMachine { admin, gauge: self.gauge.clone() }))
    }
}

struct SetupMachine {
    admin: Admin,
    gauge: Gauge,
}

impl Machine for SetupMachine {
    fn step(&mut self, now: Instant, input: Input, _disk: &mut dyn Disk, out: &mut Outputs) {
        if self.gauge.is_done() {
            return;
        }
        self.admin.step(now, input, out);
        self.gauge.set_done(self.admin.is_done());
    }

    fn next_deadline(&self) -> Option<Instant> {
        self.admin.next_deadline()
    }

    fn idle_timers(&mut self, _idle: &mut IdleTimers) {}
}
