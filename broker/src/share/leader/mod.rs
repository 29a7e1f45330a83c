//! The partition leader's part of share groups: ShareFetch and ShareAcknowledge (`SharePartitionManager`).
//!
//! | file | purpose |
//! |---|---|
//! | `request.rs` | validates requests and builds responses |
//! | `sessions.rs` | share sessions |
//! | `fetch.rs` | reads the log, and decides whether a fetch waits |
//! | `remote.rs` | reads from the object store |
//! | `partitions.rs` | loads share-partitions, stores their changes, and runs their lock timers |
//! | `window.rs`, `acquire.rs` | the record states of one share-partition |
//! | `dead_letters.rs` | builds dead letters |
//!
//! Limit (simulation): fetch quotas do not apply to share groups, and a ShareFetch does not stop at the end of
//! a segment. A ShareFetch of a deleted topic fails at once.

mod acquire;
mod dead_letters;
mod fetch;
mod partitions;
mod remote;
mod request;
mod sessions;
mod window;

use super::{ShareChange, ShareKey, check_enabled, events};
use crate::collections::{VecMap, VecSet};
use crate::config::NodeConfig;
use crate::io::{ConnectionId, Disk};
use crate::metadata::MetadataImage;
use crate::replica::{Partition, PartitionKey, ReplicaManager};
use crate::rpc::{CallResult, Caller, Outbox, ReplyTo};
use crate::security::Access;
use crate::security::acl::ResourceKind;
use crate::time::{Instant, earliest};
use crate::wire::share::each_partition;
use crate::wire::{ApiKey, ErrorCode, Request};
use partitions::{Event, RequestId, SharePartitions};
use request::{PendingRequest, ShareRequest, error_response};
use sessions::{FINAL_EPOCH, Sessions};

/// The context of one call into the [`SharePartitionManager`].
pub struct LeaderContext<'a> {
    /// The broker's partitions.
    pub replica: &'a ReplicaManager,
    /// The committed metadata.
    pub image: &'a MetadataImage,
    /// The current time.
    pub now: Instant,
    /// The disk that holds the logs.
    pub disk: &'a dyn Disk,
    /// The buffer for responses and outgoing requests.
    pub out: &'a mut Outbox,
}

impl<'a> LeaderContext<'a> {
    /// Fails unless a partition exists and the client may read it. `access` is `None` if the client is not restricted.
    fn check_readable(
        &self,
        (topic, partition): &PartitionKey,
        access: Option<&Access>,
    ) -> Result<(), ErrorCode> {
        let topic = self.image.topic(topic).ok_or(ErrorCode::UnknownTopicId)?;
        if access.is_some_and(|access| !access.permits(ApiKey::ShareFetch, ResourceKind::Topic, &topic.name))
        {
            return Err(ResourceKind::Topic.denied());
        }
        topic.partitions.get(partition).map(drop).ok_or(ErrorCode::UnknownTopicOrPartition)
    }

    fn emit(&mut self, key: &ShareKey, change: ShareChange) {
        events::emit(key, change, self.image, self.out);
    }

    /// Returns a partition that this broker leads.
    fn leader(&self, key: &PartitionKey) -> Result<&'a Partition, ErrorCode> {
        self.check_readable(key, None)?;
        self.replica
            .partition(&key.0, key.1)
            .filter(|replica| replica.is_leader())
            .ok_or(ErrorCode::NotLeaderOrFollower)
    }
}

/// Serves the members of share groups from the partitions that this broker leads.
#[derive(Debug)]
pub struct SharePartitionManager {
    sessions: Sessions,
    partitions: SharePartitions,
    requests: VecMap<RequestId, PendingRequest>,
    last_request: RequestId,
    max_bytes: usize,
}

impl SharePartitionManager {
    /// Creates a manager with no sessions.
    pub fn new(config: &NodeConfig) -> Self {
        SharePartitionManager {
            sessions: Sessions::new(config.broker.group_share_max_sessions as usize),
            partitions: SharePartitions::new(config),
            requests: VecMap::new(),
            last_request: 0,
            max_bytes: config.broker.fetch_max_bytes as usize,
        }
    }

    /// Handles a ShareFetch or ShareAcknowledge request. The response is sent once its acknowledgements are stored and its
    /// fetch has ended. `access` is `None` if the client is not restricted.
    pub fn handle(
        &mut self,
        to: ReplyTo,
        request: &Request,
        access: Option<&Access>,
        context: &mut LeaderContext<'_>,
    ) {
        self.last_request += 1;
        let id = self.last_request;
        let parsed = check_enabled(context.image).and_then(|()| ShareRequest::parse(request, context.now));
        match parsed.and_then(|request| Ok((self.enter_session(to, &request, access, context)?, request))) {
            Ok((mut pending, request)) => {
                self.acknowledge(id, &mut pending, &request, access, context);
                self.requests.insert(id, pending);
                self.try_complete(id, context);
            }
            Err(error) => context.out.reply(to, error_response(to.api_key, error)),
        }
    }

    /// Applies a request to its session, and determines the partitions to read.
    fn enter_session(
        &mut self,
        to: ReplyTo,
        request: &ShareRequest<'_>,
        access: Option<&Access>,
        context: &LeaderContext<'_>,
    ) -> Result<PendingRequest, ErrorCode> {
        let session = self.sessions.enter(&request.member, request.epoch, to.connection)?;
        let member = request.member.clone();
        let results = VecMap::new();
        let closed_partitions = VecSet::new();
        let mut pending = PendingRequest {
            to,
            member,
            fetch: None,
            remote_reads: VecMap::new(),
            writes: 0,
            read: Vec::new(),
            results,
            closed_partitions,
            is_disconnected: false,
        };
        if request.epoch == FINAL_EPOCH {
            pending.closed_partitions = self.sessions.close(&request.member);
            return Ok(pending);
        }
        if to.api_key == ApiKey::ShareFetch {
            session
                .partitions
                .extend(each_partition(request.topics).map(|(topic, (partition, _))| (topic, *partition)));
        }
        for key in &request.forgotten {
            session.partitions.remove(key);
            session.reported.remove(key);
        }
        let Some(mut limits) = request.limits else { return Ok(pending) };
        limits.max_bytes = limits.max_bytes.min(self.max_bytes);
        // As in Kafka, the session epoch decides which partition comes first.
        let mut keys: Vec<_> = session.partitions.iter().copied().collect();
        keys.rotate_left(request.epoch as usize % session.partitions.len().max(1));
        pending.fetch = Some((limits, keys));
        for key in session.partitions.iter() {
            if let Err(error) = context.check_readable(key, access) {
                pending.fail_fetch(*key, error);
            }
        }
        Ok(pending)
    }

    fn acknowledge(
        &mut self,
        id: RequestId,
        pending: &mut PendingRequest,
        request: &ShareRequest<'_>,
        access: Option<&Access>,
        context: &mut LeaderContext<'_>,
    ) {
        let is_fetch = pending.to.api_key == ApiKey::ShareFetch;
        for (topic, (partition, batches)) in
            each_partition(request.topics).filter(|(_, partition)| !is_fetch || !partition.1.is_empty())
        {
            let key = (topic, *partition);
            let spans = context.check_readable(&key, access).and_then(|()| request.spans(batches));
            match spans
                .and_then(|spans| self.partitions.acknowledge(&request.member, id, key, &spans, context))
            {
                Ok(is_writing) => {
                    pending.result(key);
                    pending.writes += usize::from(is_writing);
                }
                Err(error) => pending.result(key).acknowledge_error_code = error.code(),
            }
        }
    }

    /// Ends a request's fetch if possible, and responds if nothing else is left.
    fn try_complete(&mut self, id: RequestId, context: &mut LeaderContext<'_>) {
        let Some(request) = self.requests.get_mut(&id) else { return };
        if request.fetch.is_some() {
            fetch::try_fetch(request, &mut self.partitions, context);
        }
        let is_complete = request.fetch.is_none() && request.writes == 0;
        if !is_complete {
            return;
        }
        let Some(mut request) = self.requests.remove(&id) else { return };
        if let Some(session) = self.sessions.get_mut(&request.member) {
            request.add_unreported(session);
        }
        let lock_duration = self.partitions.config(&request.member.group, context.image).lock_duration;
        context.out.reply(request.to, request.take_response(lock_duration, context.image));
        for key in &request.closed_partitions {
            self.partitions.release(&request.member, *key, context);
        }
        if request.is_disconnected {
            self.connection_closed(request.to.connection, context);
        }
    }

    /// Releases the records of the session that a connection opened. After a group's last session, its share-partitions
    /// are unloaded.
    pub fn connection_closed(&mut self, connection: ConnectionId, context: &mut LeaderContext<'_>) {
        if let Some(request) = self.requests.values_mut().find(|request| request.to.connection == connection)
        {
            request.is_disconnected = true;
        } else if let Some((member, partitions)) = self.sessions.disconnect(connection) {
            for key in &partitions {
                self.partitions.release(&member, *key, context);
            }
            if !self.sessions.has_group(&member.group) {
                self.partitions.abandon(&member.group);
            }
        }
    }

    /// Handles a change of a partition's high watermark or role. Losing leadership drops its locks.
    pub fn partition_changed(&mut self, key: PartitionKey, context: &mut LeaderContext<'_>) {
        if context.leader(&key).is_err() {
            self.partitions.unload(|loaded| loaded.partition == key);
        }
        for id in self.find(|request| request.awaits(&key)) {
            self.try_complete(id, context);
        }
    }

    fn find(&self, selects: impl Fn(&PendingRequest) -> bool) -> Vec<RequestId> {
        self.requests.iter().filter(|(_, request)| selects(request)).map(|(id, _)| *id).collect()
    }

    /// Handles the result of a call of [`Caller::ShareState`] or [`Caller::DeadLetters`].
    pub fn handle_result(
        &mut self,
        caller: Caller,
        id: u64,
        result: CallResult,
        context: &mut LeaderContext<'_>,
    ) {
        self.partitions.handle_result(caller, id, result, context);
        self.process_events(context);
    }

    fn process_events(&mut self, context: &mut LeaderContext<'_>) {
        for event in std::mem::take(&mut self.partitions.events) {
            let affected = match &event {
                Event::Acknowledged(id, ..) => vec![*id],
                Event::Unblocked(key) | Event::LoadFailed(key, _) => {
                    self.find(|request| request.member.group == key.group && request.awaits(&key.partition))
                }
            };
            for id in affected {
                match (&event, self.requests.get_mut(&id)) {
                    (Event::Acknowledged(_, key, result), Some(request)) => {
                        request.writes -= 1;
                        if let Err(error) = result {
                            request.result(*key).acknowledge_error_code = error.code();
                        }
                        if request.fetch.is_some() {
                            continue;
                        }
                    }
                    (Event::LoadFailed(key, error), Some(request)) => {
                        request.fail_fetch(key.partition, *error)
                    }
                    _ => {}
                }
                self.try_complete(id, context);
            }
        }
    }

    /// Returns when to call [`SharePartitionManager::handle_timer`] next.
    pub fn next_deadline(&self) -> Option<Instant> {
        let fetches = self.requests.values().filter_map(|request| Some(request.fetch.as_ref()?.0.deadline));
        earliest(fetches.min(), self.partitions.next_deadline())
    }

    /// Ends the locks that have expired and the fetches whose time is up, and retries calls.
    pub fn handle_timer(&mut self, context: &mut LeaderContext<'_>) {
        self.partitions.handle_timer(context);
        self.process_events(context);
        let now = context.now;
        let due = self.find(|request| {
            request.fetch.as_ref().is_some_and(|(limits, _)| limits.deadline <= now)
                || !request.remote_reads.is_empty() && remote::are_done(request, &self.partitions)
        });
        for id in due {
            self.try_complete(id, context);
        }
    }
}
