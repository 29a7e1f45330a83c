//! Dispatches requests to the components that handle them.

use super::api;
use super::broker_role::BrokerRole;
use super::describe_client_quotas::describe_client_quotas;
use super::describe_configs::{describe_configs, list_config_resources};
use super::describe_producers::describe_producers;
use super::describe_topics::describe_topic_partitions;
use super::find_coordinator::{find_coordinator, missing_topic};
use super::node::Node;
use super::security::{describe_acls, describe_credentials};
use crate::config::NodeConfig;
use crate::io::Disk;
use crate::rpc::{Outgoing, ReplyTo};
use crate::security::acl::ResourceKind;
use crate::security::{Access, refusal};
use crate::share::SharePartitionManager;
use crate::time::Instant;
use crate::wire::messages::TopicName;
use crate::wire::{self, ApiKey, Component, ErrorCode, Request, Response, StrBytes};

impl Node {
    /// Returns the component that handles a request, or `None` if the listener or the node does not offer
    /// it.
    pub(super) fn component(&self, to: ReplyTo) -> Option<Component> {
        if !self.config.coordination().offers(to.api_key) {
            return None;
        }
        wire::handled_by(to.listener, to.api_key)
    }

    /// Returns the error of a request that needs no handler: one for ACLs in a cluster without an authorizer,
    /// one for SASL on a connection that is not authenticating, or ApiVersions for another node.
    fn immediate_error(&self, request: &Request) -> Option<ErrorCode> {
        let has_authorizer =
            || self.config.security.as_ref().is_some_and(|security| security.authorizer.is_some());
        match request {
            Request::DescribeAcls(_) | Request::CreateAcls(_) | Request::DeleteAcls(_)
                if !has_authorizer() =>
            {
                Some(ErrorCode::SecurityDisabled)
            }
            Request::SaslHandshake(_) | Request::SaslAuthenticate(_) => Some(ErrorCode::IllegalSaslState),
            Request::ApiVersions(request) => api::check_expected_node(request, &self.config).err(),
            _ => None,
        }
    }

    /// Dispatches a request to the component that handles it: see `apis!` in [`crate::wire`]. If the listener
    /// does not offer the API, or this node lacks the component, the connection is closed (as in Kafka's
    /// `SocketServer`).
    pub(super) fn dispatch(&mut self, to: ReplyTo, request: Request, now: Instant, disk: &mut dyn Disk) {
        let component = self.component(to);
        let access = self.access(to);
        let error = component.and_then(|_| self.immediate_error(&request));
        let out = &mut self.outbox;
        if let Some(response) = error.and_then(|error| refusal(&request, to.api_version, error)) {
            return out.reply(to, response);
        }
        match (component, &mut self.broker) {
            (Some(component @ (Component::Quorum | Component::Controller | Component::ZooKeeperMode)), _) => {
                self.with_control(now, disk, |control, cx| control.handle_request(component, to, request, cx))
            }
            (Some(Component::Broker), Some(_)) => self.handle_broker_request(to, request, access, now, disk),
            (Some(Component::Groups), Some(broker)) => {
                let client = self.server.client_id(to.connection);
                let mut missing = Vec::new();
                broker.with_groups(now, disk, out, |groups, scope| {
                    scope.access = access.clone();
                    missing = groups.handle(to, request, client, scope);
                });
                if missing.iter().all(|topic| permits(access.as_ref(), ApiKey::CreateTopics, &topic.name)) {
                    broker.topics.create_for_streams(&missing, &self.config.broker, out);
                }
            }
            (Some(Component::Transactions), Some(broker)) => {
                broker.handle_transaction_request(to, request, now, disk, out);
                broker.poll(now, out);
            }
            (Some(Component::ShareCoordinator), Some(broker)) => {
                broker.with_share_coordinator(now, disk, out, |coordinator, scope| {
                    coordinator.handle(to, &request, scope)
                })
            }
            (Some(Component::Relay), Some(broker)) => {
                broker.forwarder.forward(to, request, out);
            }
            _ => out.list.push(Outgoing::Disconnect { to }),
        }
    }

    fn handle_broker_request(
        &mut self,
        to: ReplyTo,
        request: Request,
        access: Option<Access>,
        now: Instant,
        disk: &mut dyn Disk,
    ) {
        let out = &mut self.outbox;
        let Some(broker) = &mut self.broker else { return out.list.push(Outgoing::Disconnect { to }) };
        match request {
            Request::Produce(request) => broker.produce(to, *request, now, disk, out),
            Request::TxnOffsetCommit(request) => broker.txn_offset_commit(to, *request, now, disk, out),
            Request::Fetch(request) => {
                let client = self.server.client_identity(to.connection);
                broker.with_replica(now, disk, out, |replica, scope| {
                    replica.fetch(to, client, *request, scope)
                });
            }
            Request::ShareFetch(_) | Request::ShareAcknowledge(_) => {
                broker.shares.get_or_insert_with(|| Box::new(SharePartitionManager::new(&self.config)));
                broker.replica.report_changes();
                broker.with_shares(now, disk, out, |shares, context| {
                    shares.handle(to, &request, access.as_ref(), context)
                });
            }
            Request::ListOffsets(request) => broker
                .with_replica(now, disk, out, |replica, scope| replica.list_offsets(to, *request, scope)),
            Request::OffsetForLeaderEpoch(request) => {
                broker.replica.offset_for_leader_epoch(to, *request, &broker.image, out);
            }
            Request::ApiVersions(_) => {
                out.reply(to, api::api_versions(to, &self.config, Some(&broker.image)));
            }
            Request::Metadata(request) => {
                if let Some(access) = &access {
                    return broker.restricted_metadata(to, &request, access, &self.config, out);
                }
                let image = &broker.image;
                let config = &self.config.broker;
                broker.topics.create_missing(&request, image, config, out);
                broker.metadata_cache.respond(
                    to,
                    *request,
                    &self.config.cluster_id,
                    image,
                    self.config.timing,
                    out,
                );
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
                if let Some(topic) = missing_topic(&request, to.api_version, &broker.image) {
                    let name = TopicName(StrBytes::from_static_str(topic));
                    broker.topics.create(&[name], &self.config.broker, out);
                }
                find_coordinator(to, &request, &broker.image, out);
            }
            Request::DescribeTopicPartitions(request) => {
                let is_visible = |name: &str| permits(access.as_ref(), to.api_key, name);
                out.reply(to, describe_topic_partitions(&request, &broker.image, is_visible));
            }
            request => match describe(&request, to.api_version, broker, &self.config) {
                Some(response) => out.reply(to, response),
                None => out.list.push(Outgoing::Disconnect { to }),
            },
        }
    }
}

/// Returns whether a client may use an API on a topic. `access` is `None` if the client is not restricted.
fn permits(access: Option<&Access>, api: ApiKey, topic: &str) -> bool {
    access.is_none_or(|access| access.permits(api, ResourceKind::Topic, topic))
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
        Request::DescribeLogDirs(body) => broker.replica.describe_log_dirs(body).into(),
        Request::DescribeProducers(body) => describe_producers(body, &broker.replica, image).into(),
        Request::DescribeAcls(body) => describe_acls(body, image).into(),
        Request::DescribeUserScramCredentials(body) => describe_credentials(body, image).into(),
        _ => return None,
    })
}
