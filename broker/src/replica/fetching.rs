//! The broker's fetchers: what they send, and what their answers do (REP-2, REP-4).

use crate::config::BrokerConfig;
use crate::defects::Defect;
use crate::ids::{NO_EPOCH, NodeId};
use crate::io::Listener;
use crate::replica::follower::{Copied, Fetcher, Requested, copy};
use crate::replica::manager::{ReplicaManager, Timer};
use crate::replica::partition::{Partition, Rules};
use crate::replica::partitions::Event;
use crate::replica::session::is_stated;
use crate::replica::{PartitionKey, Scope};
use crate::rpc::{Call, CallResult, Caller, Outbox};
use crate::time::{Duration, Instant};
use crate::trace::{FetchSessionPartition, Observation};
use crate::wire::messages::fetch_request::{FetchPartition, ReplicaState};
use crate::wire::messages::fetch_response::PartitionData;
use crate::wire::messages::{FetchRequest, FetchResponse};
use crate::wire::{ErrorCode, Response};

impl ReplicaManager {
    /// Sends every fetch that can be sent.
    pub(super) fn send_fetches(&mut self, now: Instant, out: &mut Outbox) {
        let sources: Vec<NodeId> = self.fetchers.keys().copied().collect();
        for source in sources {
            self.send_fetch(source, now, out);
        }
    }

    /// Asks one leader for everything that follows it here; one question at a time, and none before the broker knows its
    /// epoch (KIP-903).
    pub(super) fn send_fetch(&mut self, source: NodeId, now: Instant, out: &mut Outbox) {
        let Some(fetcher) = self.fetchers.get_mut(&source) else { return };
        if fetcher.is_busy() || self.partitions.broker_epoch() < 0 || self.partitions.is_stopping() {
            return;
        }
        // Kafka's fetcher stands still while it flushes: an answer to a fetch without these would take up to
        // `replica.fetch.wait.max.ms`, and they would wait for it.
        let awaits_flush = |key: &PartitionKey| {
            self.partitions.get(key).is_some_and(|partition| partition.log.awaits_flush())
        };
        if fetcher.has_changed(awaits_flush) {
            return;
        }
        for key in fetcher.take_changed(now) {
            let asked = entry(
                self.partitions.get(&key),
                &key,
                fetcher,
                self.partitions.rules(),
                self.partitions.config(),
                now,
            );
            fetcher.ask(key, asked);
        }
        if fetcher.session.is_idle() {
            if let Some(at) = fetcher.next_ready() {
                self.timers.schedule(Timer::Fetcher(source), at);
            }
            return;
        }
        self.fetch_calls += 1;
        fetcher.sent(self.fetch_calls);
        self.state_session(source, now, out);
        let replica_state = ReplicaState::default()
            .with_replica_id(self.partitions.rules().me.0.into())
            .with_replica_epoch(self.partitions.broker_epoch());
        let request = FetchRequest::default()
            .with_replica_state(replica_state)
            .with_max_wait_ms(millis(self.partitions.config().replica_fetch_wait_max))
            .with_min_bytes(self.partitions.config().replica_fetch_min_bytes)
            .with_max_bytes(self.partitions.config().replica_fetch_response_max_bytes);
        let Some(fetcher) = self.fetchers.get_mut(&source) else { return };
        out.call(Call {
            caller: Caller::Fetcher,
            id: self.fetch_calls,
            to: source,
            listener: Listener::Replication,
            request: fetcher.session.complete(request).into(),
            timeout: self.partitions.config().request_timeout,
        });
    }

    /// Says now and then what the next fetch means: looks at every partition, whatever is thought to have changed (P-18).
    fn state_session(&self, source: NodeId, now: Instant, out: &mut Outbox) {
        let Some(fetcher) = self.fetchers.get(&source) else { return };
        let (session_id, session_epoch) = fetcher.session.position();
        if !is_stated(session_epoch) {
            return;
        }
        let meant = fetcher.keys().filter_map(|key| {
            let partition = self.partitions.get(key);
            let asked =
                entry(partition, key, fetcher, self.partitions.rules(), self.partitions.config(), now)?;
            Some(FetchSessionPartition {
                log: partition?.log.id().clone(),
                fetch_offset: asked.fetch_offset,
                leader_epoch: asked.current_leader_epoch,
            })
        });
        out.fact(Observation::FetchSessionPartitions {
            peer: source,
            session_id,
            session_epoch,
            is_leader: false,
            partitions: meant.collect(),
        });
    }

    /// The leader of a partition may have to be told what happened to its log here.
    pub(super) fn tell_leader(&mut self, key: &PartitionKey) {
        let leader = self.partitions.get(key).and_then(Partition::leader);
        if let Some(fetcher) = leader.and_then(|leader| self.fetchers.get_mut(&leader)) {
            fetcher.touch(*key);
        }
    }

    /// A leader answered, or did not. An answer counts if it is to the fetch in flight.
    pub(super) fn fetch_answered(
        &mut self,
        id: u64,
        from: NodeId,
        result: CallResult,
        scope: &mut Scope<'_>,
    ) {
        let answer = match result {
            Ok(Response::Fetch(answer)) => Some(answer),
            Ok(_) | Err(_) => None,
        };
        let fetcher = self.fetchers.get_mut(&from);
        let Some(fetcher) = fetcher.and_then(|fetcher| fetcher.answered(id).then_some(fetcher)) else {
            answer.iter().for_each(|answer| self.copy_all_stale(answer, scope));
            return self.send_fetch(from, scope.now, scope.out);
        };
        let pause = scope.now + self.partitions.config().replica_fetch_backoff;
        match answer {
            Some(answer) if fetcher.session.answered(&answer) => self.copy_all(from, &answer, scope),
            // Without its session the next fetch is a full one, and goes out at once.
            Some(answer) if is_session_error(answer.error_code) => {}
            Some(_) => fetcher.pause_all(pause),
            None => {
                fetcher.session.failed();
                fetcher.pause_all(pause);
            }
        }
        self.send_fetch(from, scope.now, scope.out);
    }

    /// Carries out an answer partition by partition.
    fn copy_all(&mut self, from: NodeId, answer: &FetchResponse, scope: &mut Scope<'_>) {
        for topic in &answer.responses {
            for data in &topic.partitions {
                let key = (topic.topic_id, data.partition_index);
                let fetcher = self.fetchers.get_mut(&from);
                match fetcher.and_then(|fetcher| fetcher.take_answered(&key)) {
                    Some(requested) => self.copy_one(from, &requested, data, scope),
                    None => self.copy_stale(key, data, scope),
                }
            }
        }
        if let Some(fetcher) = self.fetchers.get_mut(&from) {
            fetcher.rest_agreed();
        }
    }

    fn copy_all_stale(&mut self, answer: &FetchResponse, scope: &mut Scope<'_>) {
        for topic in &answer.responses {
            for data in &topic.partitions {
                self.copy_stale((topic.topic_id, data.partition_index), data, scope);
            }
        }
    }

    /// An answer that is not to the fetch in flight, or to one from where the partition does not stand any more, is passed
    /// over; only the R16 defect carries it out nevertheless.
    fn copy_stale(&mut self, key: PartitionKey, data: &PartitionData, scope: &mut Scope<'_>) {
        if !self.partitions.rules().defects.has(Defect::StaleFetchResponse) {
            return;
        }
        let Some((partition, rules)) =
            self.partitions.with_rules(&key).filter(|(found, _)| !found.is_leader())
        else {
            return;
        };
        if let Copied::Failed(error) = copy(&mut partition.log, data, rules, scope) {
            scope.out.halt(format!("failed to copy to {}: {error}", partition.log.id()));
        }
        self.partitions.note(key, Event::HighWatermark);
        self.tell_leader(&key);
    }

    fn copy_one(&mut self, from: NodeId, requested: &Requested, data: &PartitionData, scope: &mut Scope<'_>) {
        let key = requested.key;
        let backoff = self.partitions.config().replica_fetch_backoff;
        let (Some(fetcher), Some((partition, rules))) =
            (self.fetchers.get_mut(&from), self.partitions.with_rules(&key))
        else {
            return self.copy_stale(key, data, scope);
        };
        if !fetcher.is_current(requested, partition.log.log_end_offset()) {
            return self.copy_stale(key, data, scope);
        }
        crate::invariant!(!partition.is_leader(), "{} leads and fetches", partition.log.id());
        let (high_watermark, log_start) = (partition.log.high_watermark(), partition.log.log_start_offset());
        match copy(&mut partition.log, data, rules, scope) {
            Copied::Progress { has_records } => fetcher.agreed(key, has_records),
            Copied::Cut => {}
            Copied::Pause => fetcher.pause(requested, scope.now + backoff),
            Copied::Fenced => fetcher.fence(requested),
            Copied::Failed(error) => {
                scope.out.halt(format!("failed to copy to {}: {error}", partition.log.id()));
            }
        }
        fetcher.touch(key);
        let is_committed_further = partition.log.high_watermark() != high_watermark;
        let begins_higher = partition.log.log_start_offset() != log_start;
        partition.log.flush_if_wanted(scope.disk);
        if is_committed_further {
            self.partitions.note(key, Event::HighWatermark);
        }
        if begins_higher {
            self.partitions.note(key, Event::LogStart);
        }
    }
}

/// What a follower asks for of a partition now; nothing while it is paused.
fn entry(
    partition: Option<&Partition>,
    key: &PartitionKey,
    fetcher: &Fetcher,
    rules: &Rules,
    config: &BrokerConfig,
    now: Instant,
) -> Option<FetchPartition> {
    let log = &partition?.log;
    let leader_epoch = fetcher.ready(key, now)?;
    let last_epoch = log.latest_epoch().unwrap_or(NO_EPOCH);
    // Before KIP-320 and KIP-595 a follower compared histories once, when its leader epoch changed.
    let (leader_epoch, last_epoch) = match rules.defects.has(Defect::UnfencedFetch) {
        true if fetcher.has_agreed(key) => (NO_EPOCH, NO_EPOCH),
        true => (NO_EPOCH, last_epoch),
        false => (leader_epoch, last_epoch),
    };
    let asked = FetchPartition::default()
        .with_partition(key.1)
        .with_current_leader_epoch(leader_epoch)
        .with_fetch_offset(log.log_end_offset())
        .with_last_fetched_epoch(last_epoch)
        .with_log_start_offset(log.log_start_offset())
        .with_partition_max_bytes(config.replica_fetch_max_bytes);
    Some(asked)
}

fn is_session_error(code: i16) -> bool {
    let errors = [ErrorCode::FetchSessionIdNotFound, ErrorCode::InvalidFetchSessionEpoch];
    errors.iter().any(|error| error.code() == code)
}

fn millis(duration: Duration) -> i32 {
    i32::try_from(duration.as_millis()).unwrap_or(i32::MAX)
}
