//! One term as the controller: the failover with which it starts, and the handler of each event.

use super::batch::RequestBatch;
use super::context::{Context, Deletion};
use super::event::{Event, Handled, Host, Output};
use super::store::Fence;
use crate::io::Listener;
use crate::time::Duration;
use crate::wire::{Request, Response};
use crate::zookeeper_controller::znodes;

/// The time from an election to the first check for leader imbalance.
const FIRST_REBALANCE_DELAY: Duration = Duration::from_secs(5);

/// The state of an elected controller. It is discarded when the controller resigns.
pub(super) struct Term {
    pub(super) host: Host,
    pub(super) fence: Fence,
    pub(super) context: Context,
    /// The requests of the state change that is in progress.
    pub(super) batch: RequestBatch,
}

impl Term {
    pub(super) fn new(host: Host, fence: Fence) -> Term {
        Term { host, fence, context: Context::default(), batch: RequestBatch::default() }
    }

    /// Reads all metadata, sets the watches, and resumes the work of the previous controller
    /// (`onControllerFailover`). Dead replicas leave the ISRs before new leaders are elected, so a partition
    /// whose leader is dead passes through a state without a leader.
    pub(super) async fn fail_over(&mut self) -> Handled {
        let notifications = self.read_log_dir_notifications().await?;
        self.delete(notifications).await?;
        self.load_context().await?;
        self.send_metadata(&self.context.broker_ids(), &[]);
        self.start_replica_machine().await?;
        self.start_partition_machine().await?;
        self.resume_reassignments(None).await?;
        self.resume_deletions().await?;
        if self.host.settings.auto_leader_rebalance {
            self.host.output(Output::ScheduleRebalance(FIRST_REBALANCE_DELAY));
        }
        Ok(())
    }

    async fn load_context(&mut self) -> Handled {
        self.context.brokers = self.read_brokers().await?;
        let topics = self.watch_children(znodes::TOPICS).await?;
        let partitions = self.load_topics(topics).await?;
        for (id, leadership) in self.read_states(&partitions).await? {
            self.context.update(&id, |partition| partition.leadership = Some(leadership));
        }
        for (id, broker) in self.context.brokers.iter() {
            self.host.output(Output::AddChannel(*id, broker.address(Listener::Controller)));
        }
        for topic in self.watch_children(znodes::DELETE_TOPICS).await? {
            let offline =
                self.context.replicas(|id, on| id.topic == topic && !self.context.is_online(id, on));
            let is_blocked = !offline.is_empty() || self.is_reassigning(&topic);
            self.context.deletions.insert(topic, Deletion { has_started: false, is_blocked });
        }
        Ok(())
    }

    /// Handles an event that does not concern the controller election.
    pub(super) async fn handle(&mut self, event: Event) -> Handled {
        // An aborted event may have left requests behind.
        self.batch = RequestBatch::default();
        match event {
            Event::Reelect | Event::ControllerChange => Ok(()),
            Event::BrokerChange => self.on_broker_change().await,
            Event::TopicChange => self.on_topic_change().await,
            Event::PartitionModifications(topic) => self.on_partition_modifications(topic).await,
            Event::TopicDeletion => self.on_topic_deletion().await,
            Event::LogDirFailure => self.on_log_dir_failure().await,
            Event::AutoPreferredElection => self.rebalance_leaders().await,
            Event::UncleanElectionEnabled(topic) => self.bring_online(topic.as_deref()).await.map(drop),
            Event::LeaderAndIsrResponse(from, response) => {
                self.on_leader_and_isr_response(from, &response).await
            }
            Event::StopReplicaResponse(from, request, response) => {
                self.on_stop_replica_response(from, &request, &response).await
            }
            Event::Request(version, request) => self.handle_request(version, request).await,
        }
    }

    async fn handle_request(&mut self, version: i16, request: Request) -> Handled {
        let response: Response = match request {
            Request::AlterPartition(request) => return self.alter_partition(version, &request).await,
            Request::ControlledShutdown(request) => self.controlled_shutdown(&request).await?.into(),
            Request::AllocateProducerIds(request) => self.allocate_producer_ids(&request).await?.into(),
            Request::ElectLeaders(request) => self.elect_leaders(version, &request).await?.into(),
            Request::AlterPartitionReassignments(request) => self.alter_reassignments(&request).await?.into(),
            Request::ListPartitionReassignments(request) => self.list_reassignments(&request).into(),
            _ => return Ok(()),
        };
        self.host.output(Output::Reply(response));
        Ok(())
    }
}
