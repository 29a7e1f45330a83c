//! The states of the migration driver while its controller is active (`KRaftMigrationDriver`).

use std::future::poll_fn;
use std::task::Poll;

use super::driver::{Output, Queues};
use super::leadership::Leadership;
use super::propagator::Propagator;
use super::{DriverState, Failure, MigrationEvent, reader, writer};
use crate::defects::{Defect, DefectSet};
use crate::ids::{LeaderEpoch, NodeId};
use crate::metadata::{
    CommittedBatch, MetadataDelta, MetadataImage, MetadataRecord, ZkMigrationState, ZkMigrationStateRecord,
};
use crate::zookeeper_controller::{Shared, Zk};

/// The driver during one term of its controller.
pub(super) struct Term {
    defects: DefectSet,
    zk: Zk,
    queues: Shared<Queues>,
    /// The metadata up to the last batch that was taken from the queue.
    image: MetadataImage,
    leadership: Leadership,
}

impl Term {
    /// `image` is the committed metadata, after which the batches in `queues` continue.
    pub fn new(
        id: NodeId,
        epoch: LeaderEpoch,
        defects: DefectSet,
        zk: Zk,
        queues: Shared<Queues>,
        image: MetadataImage,
    ) -> Term {
        Term { leadership: Leadership::new(zk.clone(), id, epoch), defects, zk, queues, image }
    }

    /// Runs the driver. It ends only if it fails, or if the cluster is not migrating.
    pub async fn run(mut self) {
        if let Err(failure) = self.migrate().await {
            self.report(MigrationEvent::Failed(failure));
        }
    }

    async fn migrate(&mut self) -> Result<(), Failure> {
        self.enter(DriverState::WaitForControllerQuorum);
        self.leadership.recover().await;
        // The first batch of the term has the migration state of a new quorum.
        let epoch = self.leadership.quorum_epoch();
        self.wait_until(|image| image.applied_epoch >= epoch && !image.features.is_empty()).await;
        match self.image.migration {
            ZkMigrationState::PreMigration => self.wait_for_brokers().await,
            ZkMigrationState::Migration if self.leadership.is_copied() => {}
            ZkMigrationState::Migration => return Err(Failure::CopyNotRecorded),
            ZkMigrationState::None | ZkMigrationState::PostMigration => {
                self.enter(DriverState::Inactive);
                return Ok(());
            }
        }
        self.become_controller().await?;
        if !self.leadership.is_copied() {
            self.copy().await?;
        } else if self.image.migration == ZkMigrationState::PreMigration {
            // `/migration` is left from an earlier attempt (KAFKA-17146).
            self.report(MigrationEvent::CopySkipped { offset: self.leadership.position().1 });
        }
        self.synchronize().await?;
        self.write_each_batch().await
    }

    /// Waits until every broker that is registered in ZooKeeper or has a replica is registered with the quorum.
    async fn wait_for_brokers(&mut self) {
        self.enter(DriverState::WaitForBrokers);
        let mut reported = Vec::new();
        loop {
            let is_missing =
                |id: &NodeId| !self.image.broker(*id).is_some_and(|broker| broker.is_migrating_zk_broker);
            match reader::missing_brokers(&self.zk, is_missing).await {
                Some(missing) if missing.is_empty() => return,
                Some(missing) if missing != reported => {
                    reported.clone_from(&missing);
                    self.report(MigrationEvent::WaitsForBrokers(missing));
                }
                _ => {}
            }
            self.catch_up().await;
        }
    }

    async fn become_controller(&mut self) -> Result<(), Failure> {
        self.enter(DriverState::BecomeController);
        while !self.leadership.claim().await? {
            self.catch_up().await;
        }
        let controller_epoch = self.leadership.controller_epoch();
        let quorum_epoch = self.leadership.quorum_epoch();
        self.report(MigrationEvent::Claimed { controller_epoch, quorum_epoch });
        if self.defects.has(Defect::StaleMigrationVersion) {
            return Ok(());
        }
        self.leadership.refresh_version().await
    }

    async fn copy(&mut self) -> Result<(), Failure> {
        self.enter(DriverState::ZkMigration);
        let mut records = reader::read(&self.zk, &self.defects).await.records;
        records.push(ZkMigrationStateRecord { state: ZkMigrationState::Migration }.into());
        self.output(Output::Copy(records));
        self.wait_until(|image| image.migration == ZkMigrationState::Migration).await;
        self.record_position().await
    }

    /// Makes ZooKeeper equal to the metadata log, which has the changes that no driver has written yet.
    async fn synchronize(&mut self) -> Result<(), Failure> {
        self.enter(DriverState::SyncKRaftToZk);
        let written = self.leadership.position();
        self.wait_until(|image| (image.applied_epoch, image.applied_offset) >= written).await;
        let stored = reader::read(&self.zk, &DefectSet::default()).await;
        writer::synchronize(&self.leadership, &stored, &self.image).await
    }

    async fn write_each_batch(&mut self) -> Result<(), Failure> {
        self.enter(DriverState::KRaftControllerToBrokerComm);
        let mut propagator = Propagator::new(self.leadership.sender());
        self.output_all(propagator.send_image(&self.image));
        self.enter(DriverState::DualWrite);
        loop {
            let batch = self.next_batch().await;
            let before = changes_metadata(&batch).then(|| self.image.clone());
            self.apply(&batch);
            if let Some(before) = &before {
                writer::write_change(&self.leadership, before, &self.image).await?;
            }
            self.record_position().await?;
            if let Some(before) = &before {
                self.output_all(propagator.send_change(before, &self.image));
            }
        }
    }

    async fn record_position(&mut self) -> Result<(), Failure> {
        let offset = self.image.applied_offset;
        self.leadership.record_position(self.image.applied_epoch, offset).await?;
        let committed = self.queues.with(|queues| queues.batches.back().map(|batch| batch.last_offset));
        self.report(MigrationEvent::Written { offset, lag: committed.unwrap_or(offset) - offset });
        Ok(())
    }

    fn take_batch(&self) -> Option<CommittedBatch> {
        self.queues.with(|queues| queues.batches.pop_front())
    }

    async fn next_batch(&self) -> CommittedBatch {
        poll_fn(|_| self.take_batch().map_or(Poll::Pending, Poll::Ready)).await
    }

    /// Applies a batch. If it cannot be decoded, the controller has already halted the node.
    fn apply(&mut self, batch: &CommittedBatch) {
        _ = self.image.apply_batch(batch, &mut MetadataDelta::default());
    }

    fn apply_queued(&mut self) {
        while let Some(batch) = self.take_batch() {
            self.apply(&batch);
        }
    }

    /// Waits for a batch, and applies all that are queued.
    ///
    /// Differs from Kafka: a dual write that has to be repeated waits for the next metadata batch, not for a
    /// backoff.
    async fn catch_up(&mut self) {
        let batch = self.next_batch().await;
        self.apply(&batch);
        self.apply_queued();
    }

    async fn wait_until(&mut self, is_reached: impl Fn(&MetadataImage) -> bool) {
        self.apply_queued();
        while !is_reached(&self.image) {
            self.catch_up().await;
        }
    }

    fn enter(&self, state: DriverState) {
        self.report(MigrationEvent::State(state));
    }

    fn report(&self, event: MigrationEvent) {
        self.output(Output::Event(event));
    }

    fn output(&self, output: Output) {
        self.output_all([output]);
    }

    fn output_all(&self, outputs: impl IntoIterator<Item = Output>) {
        self.queues.with(|queues| queues.outputs.extend(outputs));
    }
}

fn changes_metadata(batch: &CommittedBatch) -> bool {
    let mut records = batch.records.iter().map(|(_, bytes)| MetadataRecord::decode(bytes.clone()));
    records.any(|record| !matches!(record, Ok(MetadataRecord::NoOp(_))))
}
