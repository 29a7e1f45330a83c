//! The migration driver's interface to the controller node that hosts it.

use std::collections::VecDeque;

use super::term::Term;
use super::{DriverState, MigrationEvent};
use crate::config::NodeConfig;
use crate::controller::Controller;
use crate::defects::DefectSet;
use crate::ids::{LeaderEpoch, NodeId};
use crate::io::{Address, Input};
use crate::metadata::{CommittedBatch, MetadataLog, MetadataRecord};
use crate::rpc::{CallResult, Outbox, Outgoing};
use crate::time::{Instant, earliest};
use crate::trace::Observation;
use crate::wire::Request;
use crate::zookeeper_controller::controller::channels::BrokerChannels;
use crate::zookeeper_controller::{Session, Shared, Task, Zk, ZkModeEvent};

/// What the task of a term asks the node to do.
pub(super) enum Output {
    Event(MigrationEvent),
    /// Appends these records to the metadata log.
    Copy(Vec<MetadataRecord>),
    OpenChannel(NodeId, Option<Address>),
    CloseChannel(NodeId),
    Send(NodeId, Request),
}

/// The queues between the node and the task of a term.
#[derive(Default)]
pub(super) struct Queues {
    /// The committed batches that the task has not handled yet.
    pub batches: VecDeque<CommittedBatch>,
    pub outputs: Vec<Output>,
}

/// The migration driver of one controller. It acts only while its controller is active.
pub struct MigrationDriver {
    node_id: NodeId,
    defects: DefectSet,
    zk: Zk,
    session: Session,
    channels: BrokerChannels,
    /// The quorum epoch of the current term.
    epoch: Option<LeaderEpoch>,
    task: Task<()>,
    queues: Shared<Queues>,
    has_work: bool,
}

impl MigrationDriver {
    /// Creates an inactive driver, and starts to connect to ZooKeeper.
    pub fn new(config: &NodeConfig, seed: u64, now: Instant) -> MigrationDriver {
        let zk = Zk::default();
        MigrationDriver {
            node_id: config.node_id,
            defects: config.defects.clone(),
            session: Session::new(config, zk.clone(), seed, now),
            zk,
            channels: BrokerChannels::new(config.broker.request_timeout),
            epoch: None,
            task: Task::default(),
            queues: Shared::default(),
            has_work: false,
        }
    }

    /// Handles an input of a connection to ZooKeeper. Returns any other input.
    pub fn take_input(&mut self, input: Input, now: Instant) -> Option<Input> {
        if !Session::owns(&input) {
            return Some(input);
        }
        self.session.step(now, input);
        self.has_work = true;
        None
    }

    /// Queues a committed batch.
    pub fn on_commit(&mut self, batch: &CommittedBatch) {
        if self.task.is_running() {
            self.queues.with(|queues| queues.batches.push_back(batch.clone()));
            self.has_work = true;
        }
    }

    /// Handles the result of a request to a broker. As in Kafka, an error in the response has no effect.
    pub fn handle_result(&mut self, call: u64, from: NodeId, result: CallResult, now: Instant) {
        self.channels.handle_result(call, from, result, now);
        self.has_work = true;
    }

    /// Runs the timers that are due.
    pub fn handle_timer(&mut self, now: Instant) {
        if self.next_deadline().is_some_and(|at| at <= now) {
            self.session.step(now, Input::TimerDue);
            self.has_work = true;
        }
    }

    /// Returns whether [`MigrationDriver::poll`] has something to do.
    pub fn has_work(&self) -> bool {
        self.has_work
    }

    /// Begins or ends a term together with `controller`, and continues as far as possible.
    pub fn poll(
        &mut self,
        controller: &mut Controller,
        log: &mut dyn MetadataLog,
        now: Instant,
        out: &mut Outbox,
    ) {
        if controller.active_epoch() != self.epoch {
            self.change_term(controller, out);
        } else if !self.has_work {
            return;
        }
        self.has_work = false;
        while self.session.next_event(now).is_some() {}
        self.task.poll();
        for output in self.queues.with(|queues| std::mem::take(&mut queues.outputs)) {
            match output {
                Output::Event(event) => emit(event, out),
                Output::Copy(records) => controller.write_copy(&records, now, log),
                Output::OpenChannel(broker, address) => self.channels.add(broker, address, out),
                Output::CloseChannel(broker) => self.channels.remove(broker, out),
                Output::Send(broker, request) => self.channels.send(broker, request),
            }
        }
        self.channels.poll(now, out);
        self.session.send_requests(now);
        out.list.extend(self.session.effects.list.drain(..).map(Outgoing::Effect));
    }

    /// Abandons the current term. A write that it has already made may still reach ZooKeeper.
    ///
    /// Differs from Kafka: when the migration driver loses leadership, it drops the requests that are queued
    /// for brokers.
    fn change_term(&mut self, controller: &Controller, out: &mut Outbox) {
        if self.epoch.is_some() {
            self.channels.remove_all(out);
            emit(MigrationEvent::State(DriverState::Inactive), out);
        }
        self.epoch = controller.active_epoch();
        self.queues = Shared::default();
        self.task = self.epoch.map_or_else(Task::default, |epoch| {
            let zk = self.zk.clone();
            let queues = self.queues.clone();
            let image = controller.image().clone();
            Task::new(Term::new(self.node_id, epoch, self.defects.clone(), zk, queues, image).run())
        });
    }

    /// Returns when [`MigrationDriver::handle_timer`] must next be called.
    pub fn next_deadline(&self) -> Option<Instant> {
        earliest(self.session.next_deadline(), self.channels.next_deadline())
    }

    /// Returns the address of a broker to which the driver sends requests.
    pub fn address_of(&self, broker: NodeId) -> Option<Address> {
        self.channels.address_of(broker)
    }
}

fn emit(event: MigrationEvent, out: &mut Outbox) {
    out.emit(Observation::ZkMode(ZkModeEvent::Migration(event)));
}
