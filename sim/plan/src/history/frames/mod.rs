//! Decodes the frames of external clients into [`ExternalEvent`]s.
//!
//! | file | decodes |
//! |---|---|
//! | `produce.rs` | Produce, and recognises retries |
//! | `fetch.rs` | Fetch |
//! | `groups.rs` | requests to join a group, offset commits and OffsetFetch |
//! | `members.rs` | the evictions of members |
//! | `admin.rs` | the requests of admin clients |

mod admin;
mod fetch;
mod groups;
mod members;
mod produce;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::sync::Arc;

use broker::collections::{VecMap, VecSet};
use broker::ids::{LogId, Offset, TopicId, TopicPartition};
use broker::io::ConnectionId;
use broker::wire::messages::TopicName;
use broker::wire::{self, ApiKey, Request, Response, StrBytes, decode_request, decode_response};
use bytes::Bytes;

use super::{AdminRequest, ExternalEvent};
use crate::{HostId, Plan};

/// The names of topics by id, for requests that have only ids (KIP-516).
#[derive(Debug, Default)]
struct TopicNames(VecMap<TopicId, Arc<str>>);

impl TopicNames {
    /// Returns the partition of a topic that is given by name or by id; `None` if the id is unknown.
    fn partition(&self, name: &TopicName, id: TopicId, index: i32) -> Option<TopicPartition> {
        let topic = if name.is_empty() { self.0.get(&id)?.clone() } else { Arc::from(name.as_str()) };
        Some(TopicPartition::new(topic, index))
    }

    /// Sets `name` to that of the topic with this id. Returns `false` if the id is unknown.
    fn resolve(&self, name: &mut TopicName, id: TopicId) -> bool {
        let Some(known) = self.0.get(&id) else { return false };
        *name = TopicName(StrBytes::from_string(known.to_string()));
        true
    }
}

/// What is needed to decode the response to a request.
#[derive(Debug)]
enum Awaited {
    Produce(Vec<produce::InFlightBatch>),
    Fetch { is_read_committed: bool },
    Group(Request),
    Election(Arc<AdminRequest>),
}

#[derive(Debug)]
struct PendingRequest {
    correlation_id: i32,
    api: (ApiKey, i16),
    client: Arc<str>,
    awaited: Awaited,
}

#[derive(Debug, Default)]
struct Connection {
    number: u64,
    /// The `client.id` of its first request.
    client: Arc<str>,
    pending: VecDeque<PendingRequest>,
    /// The last fetch offset of each partition. The requests of a fetch session omit unchanged ones (KIP-227).
    fetch_offsets: VecMap<TopicPartition, Offset>,
    has_unacknowledged_writes: bool,
}

/// A decoder of the requests and responses of external clients. It ignores frames that it cannot decode, for
/// which a broker closes the connection.
#[derive(Debug, Default)]
pub struct FrameDecoder {
    topics: TopicNames,
    partitions: VecSet<TopicPartition>,
    connections: VecMap<(HostId, ConnectionId), Connection>,
    opened: u64,
    /// The names of the instances of a command.
    instances: VecMap<HostId, String>,
    clients: VecSet<Arc<str>>,
    producers: produce::Producers,
    positions: fetch::Positions,
    groups: groups::Groups,
    members: members::Members,
}

impl FrameDecoder {
    /// Creates a decoder for the external clients of a plan.
    pub fn new(plan: &Plan) -> FrameDecoder {
        let mut decoder = FrameDecoder::default();
        decoder.producers.are_real = plan.has_real_clients();
        for instance in plan.applications.iter().filter(|_| plan.runs_command) {
            decoder.instances.insert(instance.host, plan.host_name(instance.host).to_owned());
        }
        decoder
    }

    /// Returns the name of a client. The instances of a command may share a `client.id`, so it includes theirs.
    fn client_name(&self, host: HostId, id: &str) -> Arc<str> {
        match self.instances.get(&host).filter(|instance| !id.contains(instance.as_str())) {
            Some(instance) => format!("{id}@{instance}").into(),
            None => id.into(),
        }
    }

    /// Sets the time of the following frames.
    pub fn set_time(&mut self, now: broker::time::Instant) {
        self.producers.now = now;
    }

    /// Returns whether a partition exists, or did before its topic was deleted.
    pub fn has_seen(&self, partition: &TopicPartition) -> bool {
        self.partitions.contains(partition)
    }

    /// Records a log's partition, and the name of its topic id.
    pub fn learn_topic(&mut self, log: &LogId) {
        self.topics.0.entry(log.topic_id).or_insert_with(|| log.partition.topic.clone());
        self.partitions.insert(log.partition.clone());
    }

    /// Returns the events of a request that a client on `host` sends.
    pub fn on_request(&mut self, host: HostId, id: ConnectionId, frame: &Bytes) -> Vec<ExternalEvent> {
        let Ok((head, request)) = decode_request(frame.clone()) else { return Vec::new() };
        let client = self.client_name(host, head.client_id.as_ref().map_or("", |id| id.as_str()));
        let connection = self.connections.entry((host, id)).or_insert_with(|| {
            self.opened += 1;
            Connection { number: self.opened, client: client.clone(), ..Connection::default() }
        });
        let mut events = Vec::new();
        if self.clients.insert(client.clone()) {
            events.push(ExternalEvent::Identified { client: client.clone() });
        }
        let admin_request = admin::request(&request, &self.topics).map(Arc::new);
        if let Some(request) = admin_request.clone() {
            events.push(ExternalEvent::AdminRequested { client: client.clone(), request });
        }
        let awaited = match request {
            Request::ElectLeaders(_) => admin_request.map(Awaited::Election),
            Request::Produce(request) => {
                let sent = self.producers.on_request(&client, connection.number, &request, &self.topics);
                events.extend(sent.iter().map(|batch| ExternalEvent::Sent(batch.sent.clone())));
                connection.has_unacknowledged_writes |= request.acks == 0;
                (request.acks != 0).then_some(Awaited::Produce(sent))
            }
            Request::Fetch(request) => {
                for (partition, offset) in fetch::offsets(&request, &self.topics) {
                    events.extend(self.positions.on_fetch(&client, &partition, offset));
                    connection.fetch_offsets.insert(partition, offset);
                }
                Some(Awaited::Fetch { is_read_committed: request.isolation_level == 1 })
            }
            other => {
                events.extend(groups::joining(&client, &other));
                if groups::concerns_offsets(&other) || members::concerns_membership(&other) {
                    Some(Awaited::Group(other))
                } else {
                    None
                }
            }
        };
        let correlation_id = head.correlation_id;
        let api = (head.api_key, head.api_version);
        connection.pending.extend(awaited.map(|awaited| PendingRequest {
            correlation_id,
            api,
            client,
            awaited,
        }));
        events
    }

    /// Returns the events of a response that a client on `host` receives.
    pub fn on_response(&mut self, host: HostId, id: ConnectionId, frame: &Bytes) -> Vec<ExternalEvent> {
        let Some(connection) = self.connections.get_mut(&(host, id)) else { return Vec::new() };
        let is_answered =
            |request: &PendingRequest| frame.get(4..8) == Some(&request.correlation_id.to_be_bytes());
        let position = connection.pending.iter().position(is_answered);
        let Some(PendingRequest { api, client, awaited, .. }) =
            position.and_then(|position| connection.pending.remove(position))
        else {
            return Vec::new();
        };
        match (awaited, decode_response(api.0, api.1, frame.clone())) {
            (Awaited::Produce(sent), Ok((_, Response::Produce(response)))) => {
                self.producers.on_response(sent, &response, &self.topics)
            }
            (Awaited::Fetch { is_read_committed }, Ok((_, Response::Fetch(response)))) => {
                let all =
                    fetch::records(&response, is_read_committed, &connection.fetch_offsets, &self.topics);
                let mut events = fetch::refusals(&client, &response, &self.topics);
                events.extend(all.into_iter().map(|fetched| self.positions.on_records(&client, fetched)));
                events
            }
            (Awaited::Group(mut request), Ok((_, mut response))) => {
                if wire::has_topic_ids(api.0, api.1) {
                    wire::resolve_request_topics(&mut request, &mut |name, id| {
                        self.topics.resolve(name, *id)
                    });
                    wire::resolve_response_topics(&mut response, &mut |name, id| {
                        self.topics.resolve(name, *id)
                    });
                }
                let mut events = self.groups.on_response(&client, &request, &response, &self.topics);
                for event in events.iter() {
                    self.positions.forget_if_assigned(event);
                }
                if let Some(group) = self.members.on_response(connection.number, &request, &response) {
                    events.push(ExternalEvent::Evicted { client, group });
                }
                events
            }
            (Awaited::Election(request), Ok((_, Response::ElectLeaders(response))))
                if !admin::has_timed_out(&response) =>
            {
                vec![ExternalEvent::ElectionAnswered(request)]
            }
            _ => Vec::new(),
        }
    }

    /// Returns the events of a connection that either side has closed.
    pub fn on_closed(&mut self, host: HostId, id: ConnectionId) -> Vec<ExternalEvent> {
        let Some(connection) = self.connections.remove(&(host, id)) else { return Vec::new() };
        let mut events = Vec::new();
        for request in connection.pending {
            if let Awaited::Produce(sent) = request.awaited {
                events.extend(sent.into_iter().map(|batch| self.producers.fail(batch, None)));
            }
        }
        let disconnected = ExternalEvent::Disconnected { connection: connection.number };
        if connection.has_unacknowledged_writes {
            events.push(disconnected);
        }
        events
    }

    /// Returns the events of a connection that the client has closed.
    pub fn on_closed_by_client(&mut self, host: HostId, id: ConnectionId) -> Vec<ExternalEvent> {
        let client = self.connections.get(&(host, id)).map(|connection| connection.client.clone());
        let events = self.on_closed(host, id);
        if let Some(client) = client
            && self.connections.values().all(|other| other.client != client)
        {
            self.producers.on_client_gone(&client);
        }
        events
    }

    /// Returns the events of a host whose process has ended, which closes its connections.
    pub fn on_stopped(&mut self, host: HostId) -> Vec<ExternalEvent> {
        let connections = self.connections.keys().filter(|(of, _)| *of == host).map(|(_, id)| *id);
        let connections: Vec<ConnectionId> = connections.collect();
        connections.into_iter().flat_map(|id| self.on_closed_by_client(host, id)).collect()
    }
}
