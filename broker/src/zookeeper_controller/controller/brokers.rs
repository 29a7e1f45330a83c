//! Events that concern one broker: its registration and death, its controlled shutdown, its failed log
//! directories, and its producer ids.

use super::batch::Broker;
use super::context::Replica;
use super::event::{Handled, Output};
use super::leaders::Strategy;
use super::replica_machine::ReplicaState;
use super::term::Term;
use crate::collections::VecMap;
use crate::controller::PRODUCER_ID_BLOCK;
use crate::defects::Defect;
use crate::ids::{NodeId, TopicPartition};
use crate::io::Listener;
use crate::wire::control::{
    ControlledShutdownRequest, ControlledShutdownResponse, LeaderAndIsrResponse, RemainingPartition,
};
use crate::wire::messages::{AllocateProducerIdsRequest, AllocateProducerIdsResponse, ProducerId};
use crate::wire::{ErrorCode, NO_ERROR};
use crate::zookeeper_client::{KeeperError, Op, Request};
use crate::zookeeper_controller::ZkModeEvent;
use crate::zookeeper_controller::znodes::{self, LogDirEvent, ProducerIdBlock};

impl Term {
    /// Compares the registrations with the cache, and handles new, bounced and dead brokers in that order. A
    /// bounced broker has registered again since the last comparison (KIP-380).
    pub(super) async fn on_broker_change(&mut self) -> Handled {
        let current = self.read_brokers().await?;
        let dead: Vec<NodeId> =
            self.context.brokers.keys().copied().filter(|id| !current.contains_key(id)).collect();
        let mut bounced = VecMap::new();
        let mut new = VecMap::new();
        for (id, broker) in current {
            let changed = match self.context.brokers.get_mut(&id) {
                None => &mut new,
                Some(cached) if self.host.defects.has(Defect::BouncedBrokerUnnoticed) => {
                    cached.epoch = broker.epoch;
                    continue;
                }
                Some(cached) if broker.epoch > cached.epoch => &mut bounced,
                Some(_) => continue,
            };
            self.host.output(Output::AddChannel(id, broker.address(Listener::Controller)));
            changed.insert(id, broker);
        }
        for id in &dead {
            self.host.output(Output::RemoveChannel(*id));
        }
        self.on_startup(new).await?;
        self.on_failure(bounced.keys().copied().collect()).await?;
        self.on_startup(bounced).await?;
        self.on_failure(dead).await
    }

    /// Sends registered brokers their metadata and roles, and resumes what has waited for them. They are
    /// electable at once.
    async fn on_startup(&mut self, mut brokers: VecMap<NodeId, Broker>) -> Handled {
        if brokers.is_empty() {
            return Ok(());
        }
        let existing = self.context.broker_ids();
        let new: Vec<NodeId> = brokers.keys().copied().collect();
        self.context.brokers.append(&mut brokers);
        self.send_metadata(&existing, &[]);
        self.send_metadata(&new, &self.context.select(|id, _| !self.context.is_being_deleted(&id.topic)));
        let replicas = self.context.replicas(|_, broker| new.contains(&broker));
        self.move_replicas(&replicas, ReplicaState::Online);
        self.bring_online(None).await?;
        self.resume_reassignments(Some(&new)).await?;
        self.unblock_deletions(replicas.into_iter().map(|(id, _)| id.topic).collect()).await
    }

    async fn on_failure(&mut self, dead: Vec<NodeId>) -> Handled {
        if dead.is_empty() {
            return Ok(());
        }
        for broker in dead.iter().copied() {
            let Some(Broker { epoch, .. }) = self.context.brokers.remove(&broker) else { continue };
            self.host.output(Output::Emit(ZkModeEvent::BrokerLost { broker, broker_epoch: epoch }));
        }
        self.context.shutting_down.retain(|id| !dead.contains(id));
        self.context.in_offline_dirs.retain(|(_, broker)| !dead.contains(broker));
        if self.host.defects.has(Defect::NoElectionOnFencing) {
            return Ok(());
        }
        let replicas = self.context.replicas(|_, broker| dead.contains(&broker));
        self.on_replicas_offline(replicas).await
    }

    /// Elects leaders in place of those that are offline, and then removes `replicas` from the other ISRs.
    async fn on_replicas_offline(&mut self, replicas: Vec<Replica>) -> Handled {
        let (deleted, others): (Vec<_>, Vec<_>) =
            replicas.into_iter().partition(|(id, _)| self.context.is_being_deleted(&id.topic));
        self.mark_leaderless_offline();
        let elected = self.bring_online(None).await?;
        self.take_offline(&others).await?;
        self.fail_replica_deletion(&deleted).await?;
        if others.is_empty() && elected.is_empty() {
            self.send_metadata(&self.context.broker_ids(), &[]);
        }
        Ok(())
    }

    /// Moves a broker's leaderships within the ISR, and stops it where it follows. Partitions with one replica
    /// are skipped. Errors in the response: BROKER_NOT_AVAILABLE, STALE_BROKER_EPOCH.
    pub(super) async fn controlled_shutdown(
        &mut self,
        request: &ControlledShutdownRequest,
    ) -> Handled<ControlledShutdownResponse> {
        let broker = request.broker_id;
        let respond = |error_code, remaining_partitions| ControlledShutdownResponse {
            error_code,
            remaining_partitions,
        };
        match self.context.brokers.get(&broker) {
            None => return Ok(respond(ErrorCode::BrokerNotAvailable.code(), Vec::new())),
            Some(cached) if request.broker_epoch != -1 && request.broker_epoch < cached.epoch => {
                return Ok(respond(ErrorCode::StaleBrokerEpoch.code(), Vec::new()));
            }
            Some(_) => self.context.shutting_down.insert(broker),
        };
        let led = self.replicated_on(broker, true);
        let followed = self.replicated_on(broker, false);
        self.elect(&led, Strategy::ControlledShutdown).await?;
        for id in &followed {
            self.add_stop_replica(id, broker, false);
        }
        self.send_batch();
        let followers: Vec<Replica> = followed.into_iter().map(|id| (id, broker)).collect();
        self.take_offline(&followers).await?;
        let remaining = self.replicated_on(broker, true).into_iter();
        let remaining =
            remaining.map(|id| RemainingPartition { topic_name: id.topic, partition_index: id.partition });
        Ok(respond(NO_ERROR, remaining.collect()))
    }

    /// Returns the partitions with several replicas that `broker` leads, or those that it follows.
    fn replicated_on(&self, broker: NodeId, as_leader: bool) -> Vec<TopicPartition> {
        self.context.select(|id, partition| {
            let replicas = &partition.assignment.replicas;
            replicas.len() > 1
                && replicas.contains(&broker)
                && partition.leader().is_some_and(|leader| (leader == broker) == as_leader)
                && !self.context.is_being_deleted(&id.topic)
        })
    }

    /// Returns the paths of the pending notifications of failed log directories, and watches for more.
    pub(super) async fn read_log_dir_notifications(&self) -> Handled<Vec<String>> {
        let names = self.watch_children(znodes::LOG_DIR_EVENTS).await?;
        Ok(names.iter().map(|name| format!("{}/{name}", znodes::LOG_DIR_EVENTS)).collect())
    }

    /// Sends LeaderAndIsr for all replicas of the brokers that have reported a failed log directory. Their
    /// responses show which replicas are affected (KIP-112).
    pub(super) async fn on_log_dir_failure(&mut self) -> Handled {
        let paths = self.read_log_dir_notifications().await?;
        let events = self.read::<LogDirEvent>(paths.clone(), false).await?;
        let brokers: Vec<NodeId> = events.into_iter().flatten().map(|(event, _)| event.broker).collect();
        self.move_replicas(
            &self.context.replicas(|_, broker| brokers.contains(&broker)),
            ReplicaState::Online,
        );
        self.delete(paths).await
    }

    /// Takes the replicas offline for which a broker has returned KAFKA_STORAGE_ERROR.
    pub(super) async fn on_leader_and_isr_response(
        &mut self,
        from: NodeId,
        response: &LeaderAndIsrResponse,
    ) -> Handled {
        if response.error_code != NO_ERROR || !self.context.brokers.contains_key(&from) {
            return Ok(());
        }
        let mut failed = Vec::new();
        for topic in &response.topics {
            let Some(name) = self.context.topic_name(topic.topic_id).cloned() else { continue };
            for result in &topic.partition_errors {
                let replica = (TopicPartition::new(name.clone(), result.partition_index), from);
                if result.error_code == NO_ERROR {
                    self.context.in_offline_dirs.remove(&replica);
                } else if result.error_code == ErrorCode::KafkaStorageError.code()
                    && self.context.in_offline_dirs.insert(replica.clone())
                {
                    failed.push(replica);
                }
            }
        }
        if failed.is_empty() { Ok(()) } else { self.on_replicas_offline(failed).await }
    }

    /// Hands out the next block of producer ids. As in Kafka, only the znode's own version guards the write,
    /// and not the controller epoch. Errors in the response: BROKER_ID_NOT_REGISTERED, STALE_BROKER_EPOCH.
    pub(super) async fn allocate_producer_ids(
        &self,
        request: &AllocateProducerIdsRequest,
    ) -> Handled<AllocateProducerIdsResponse> {
        let broker = NodeId(request.broker_id.0);
        let response = AllocateProducerIdsResponse::default();
        match self.context.brokers.get(&broker) {
            None => return Ok(response.with_error_code(ErrorCode::BrokerIdNotRegistered.code())),
            Some(cached) if cached.epoch != request.broker_epoch => {
                return Ok(response.with_error_code(ErrorCode::StaleBrokerEpoch.code()));
            }
            Some(_) => {}
        }
        loop {
            let read = self.host.zk.data(znodes::PRODUCER_ID_BLOCK, false).await?;
            let (data, stat) = read.ok_or(KeeperError::NoNode)?;
            let last = znodes::decode::<ProducerIdBlock>(&data).map_or(-1, |block| block.block_end);
            let block_end = last.checked_add(PRODUCER_ID_BLOCK.into()).ok_or(KeeperError::BadArguments)?;
            let data = znodes::encode(&ProducerIdBlock { broker, block_start: last + 1, block_end });
            let op = Op::SetData { path: znodes::PRODUCER_ID_BLOCK.to_owned(), data, version: stat.version };
            match self.host.zk.call(Request::Write(op)).await {
                Err(KeeperError::BadVersion) => continue,
                result => result?,
            };
            return Ok(response
                .with_producer_id_start(ProducerId(last + 1))
                .with_producer_id_len(PRODUCER_ID_BLOCK));
        }
    }
}
