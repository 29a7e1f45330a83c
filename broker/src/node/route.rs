//! Dispatches requests to the components that handle them.

use super::api;
use super::broker_role::BrokerRole;
use super::describe_client_quotas::describe_client_quotas;
use super::describe_configs::{describe_configs, list_config_resources};
use super::describe_producers::describe_producers;
use super::describe_topics::describe_topic_partitions;
use super::find_coordinator::{find_coordinator, missing_topic};
use super::node::Node;
use crate::config::NodeConfig;
use crate::controller::Controller;
use crate::io::Disk;
use crate::metadata::{MetadataImage, MetadataLog, NotLeader};
use crate::raft::Raft;
use crate::rpc::{Outbox, Outgoing, ReplyTo};
use crate::time::Instant;
use crate::wire::messages::TopicName;
use crate::wire::{self, Component, Request, Response, StrBytes};
use bytes::Bytes;

impl MetadataLog for Raft {
    fn append(&mut self, epoch: i32, records: Vec<Bytes>, now: Instant) -> Result<i64, NotLeader> {
        Raft::append(self, epoch, records, now)
    }

    fn next_offset(&self) -> Option<i64> {
        Raft::next_offset(self)
    }
}

impl Node {
    /// Dispatches a request to the component that handles it: see `apis!` in [`crate::wire`]. If the listener
    /// does not offer the API, or this node lacks the component, the connection is closed (as in Kafka's
    /// `SocketServer`).
    pub(super) fn route(
        &mut self,
        to: ReplyTo,
        request: Request,
        now: Instant,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) {
        let component = wire::handled_by(to.listener, to.api_key);
        match (component, &mut self.controller, &mut self.broker) {
            (Some(Component::Quorum), ..) => self.handle_quorum_request(to, request, now, disk, out),
            (Some(Component::Controller), Some(controller), _) => {
                controller.handle_request(to, request, now, &mut self.raft, out);
            }
            (Some(Component::Broker), _, Some(_)) => self.handle_broker_request(to, request, now, disk, out),
            (Some(Component::Groups), _, Some(broker)) => {
                let client = self.server.client_id(to.connection);
                let missing = broker.handle_group_request(to, request, client, now, disk, out);
                broker.topics.create_for_streams(&missing, broker.controller, &self.config.broker, out);
            }
            (Some(Component::Transactions), _, Some(broker)) => {
                broker.handle_transaction_request(to, request, now, disk, out);
                broker.poll(now, out);
            }
            (Some(Component::Relay), _, Some(broker)) => {
                broker.forwarder.forward(to, request, broker.controller, out);
            }
            _ => out.list.push(Outgoing::Disconnect { to }),
        }
    }

    fn handle_quorum_request(
        &mut self,
        to: ReplyTo,
        request: Request,
        now: Instant,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) {
        match request {
            Request::ApiVersions(_) => {
                out.reply(to, api::api_versions(to.listener, to.api_version, self.image()))
            }
            Request::DescribeQuorum(request) => {
                let mut response = self.raft.describe_quorum(&request, &self.config.voters, now);
                if to.api_version < 2 {
                    super::forward::clear_v2_quorum_fields(&mut response);
                }
                out.reply(to, response);
            }
            request => self.raft.handle_request(to, request, now, disk, out),
        }
    }

    /// Returns this node's image of the committed metadata.
    pub(super) fn image(&self) -> Option<&MetadataImage> {
        self.controller.as_ref().map(Controller::image).or_else(|| self.broker.as_ref().map(|b| &b.image))
    }

    fn handle_broker_request(
        &mut self,
        to: ReplyTo,
        request: Request,
        now: Instant,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) {
        let Some(broker) = &mut self.broker else { return out.list.push(Outgoing::Disconnect { to }) };
        match request {
            Request::Produce(request) => broker.produce(to, *request, now, disk, out),
            Request::TxnOffsetCommit(request) => broker.txn_offset_commit(to, *request, now, disk, out),
            Request::Fetch(request) => {
                let client = self.server.client_id(to.connection);
                broker.with_replica(now, disk, out, |replica, scope| {
                    replica.fetch(to, client, *request, scope)
                });
            }
            Request::ListOffsets(request) => broker
                .with_replica(now, disk, out, |replica, scope| replica.list_offsets(to, *request, scope)),
            Request::OffsetForLeaderEpoch(request) => {
                broker.replica.offset_for_leader_epoch(to, *request, &broker.image, out);
            }
            Request::ApiVersions(_) => {
                out.reply(to, api::api_versions(to.listener, to.api_version, Some(&broker.image)));
            }
            Request::Metadata(request) => {
                let (image, config) = (&broker.image, &self.config.broker);
                broker.topics.create_missing(&request, image, broker.controller, config, out);
                broker.metadata_cache.respond(to, *request, &self.config.cluster_id, image, out);
            }
            Request::AlterReplicaLogDirs(request) => {
                broker.with_replica(now, disk, out, |replica, scope| {
                    replica.alter_log_dirs(to, &request, scope)
                });
            }
            Request::DeleteRecords(request) => {
                broker.with_replica(now, disk, out, |replica, scope| {
                    replica.delete_records(to, *request, scope)
                });
            }
            Request::WriteTxnMarkers(request) => {
                broker.with_replica(now, disk, out, |replica, scope| {
                    replica.write_txn_markers(to, &request, scope)
                });
            }
            Request::FindCoordinator(request) => {
                if let Some(topic) = missing_topic(&request, &broker.image) {
                    let name = TopicName(StrBytes::from_static_str(topic));
                    broker.topics.create(&[name], broker.controller, &self.config.broker, out);
                }
                find_coordinator(to, &request, &broker.image, out);
            }
            request => match describe(&request, to.api_version, broker, &self.config) {
                Some(response) => out.reply(to, response),
                None => out.list.push(Outgoing::Disconnect { to }),
            },
        }
    }
}

/// Builds the response to an admin request that changes no state, or returns `None` for any other request.
fn describe(request: &Request, version: i16, broker: &BrokerRole, config: &NodeConfig) -> Option<Response> {
    let image = &broker.image;
    Some(match request {
        Request::DescribeCluster(body) => {
            api::describe_cluster(body, config, image, broker.controller).into()
        }
        Request::DescribeConfigs(body) => describe_configs(body, config, image).into(),
        Request::ListConfigResources(body) => list_config_resources(body, version, image).into(),
        Request::DescribeClientQuotas(body) => describe_client_quotas(body, &image.client_quotas).into(),
        Request::DescribeTopicPartitions(body) => describe_topic_partitions(body, image).into(),
        Request::DescribeLogDirs(body) => broker.replica.describe_log_dirs(body).into(),
        Request::DescribeProducers(body) => describe_producers(body, &broker.replica, image).into(),
        other => super::security::handle_request(other)?,
    })
}
