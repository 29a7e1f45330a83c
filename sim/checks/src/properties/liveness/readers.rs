//! `readers-progress`: a reader that has records to read in a healthy cluster finishes one within a bound.

use broker::collections::{VecMap, VecSet};
use broker::ids::Offset;
use broker::time::{Duration, Instant};
use plan::HostId;
use plan::config::ConsumerConfig;
use plan::history::{HistoryEvent, ShareMemberEvent, StreamEvent};
use plan::trace::{EventData, TraceEvent};
use reports::model::StallKind;
use reports::time::seconds;
use state::{CheckerConfig, GroupSpec, LogModel, Model, ModelStep, ProducerSpec};

use crate::anomaly::{Anomaly, AnomalyKind, Scope, Subject};
use crate::measure::micros;
use crate::measure::readers::{MeasuredReader, Readers, Stalled, Wait};
use crate::{Check, Findings, Interest};

/// The time allowed for ordinary backoffs and for the work of the brokers. Source: ours.
const SLACK: Duration = Duration::from_secs(10);
/// The time in which a client gives up a connection attempt: the default of `socket.connection.setup.timeout.max.ms`.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(30);

/// A running consumer, group, share group, transform or stream application that has readable records in a partition
/// finishes a new one within the time that its settings allow. A later recovery or deletion does not undo a violation.
/// Source: ours.
///
/// The time counts while the reader has everything that it needs, and the timeouts that a fault can start have passed.
///
/// Limit (checks): `readers-progress` has no bound for external and mixed groups, and a busy member stops the
/// clock of its whole group. The bound does not apply on a lossy network, during a fault of any server that
/// is not minor, or for at least `request.timeout.ms` + 30 s after it. No skip is printed.
#[derive(Debug, Default)]
pub struct ReadersProgress {
    /// The waits that count against their bound, by reader and log.
    counted: VecMap<(usize, usize), CountedWait>,
    /// When each stream thread last restored declared state, or each member of a share group received records.
    worked_at: VecMap<HostId, Instant>,
    /// The members of share groups that have received records since the last evaluation, each with the log. Every
    /// attempt gets the whole bound, because the delivery limit bounds their number.
    deliveries: VecSet<(HostId, usize)>,
    evaluated_at: Instant,
}

#[derive(Debug, Clone, Copy)]
struct CountedWait {
    wait: Wait,
    /// The event from which it counts.
    first_event: u64,
    time: Duration,
    /// Whether the reader was busy at the last evaluation. Skipped steady state can put the next one after its work.
    was_busy: bool,
}

impl ReadersProgress {
    /// Returns whether the scenario has a reader.
    pub fn applies(config: &CheckerConfig) -> bool {
        config.has_groups()
            || config.has_share_groups()
            || config.consumers.iter().any(|consumer| !consumer.is_verifier)
    }

    /// Returns whether a member is throttled, or is working on other records for no longer than the plan says.
    fn is_busy(&self, reader: &MeasuredReader, model: &Model) -> bool {
        let is_recent = |at: Instant| model.now() - at < reader.planned.processing_time;
        reader.planned.hosts.iter().any(|host| {
            let client = model.client(*host);
            let is_working = match self.worked_at.get(host) {
                Some(at) if reader.planned.is_share_group => is_recent(*at),
                Some(at) => *at >= self.evaluated_at,
                None => false,
            };
            is_working
                || client.is_processing && is_recent(client.polled_at)
                || client.throttled_until > Some(self.evaluated_at)
        })
    }
}

impl Check for ReadersProgress {
    fn interest(&self) -> Interest {
        Interest::TICK.and(Interest::STREAM).and(Interest::SHARE_MEMBER)
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, _findings: &mut Findings) {
        let (EventData::Client(data), Some(host)) = (&event.data, event.host) else { return };
        match data {
            HistoryEvent::Stream(StreamEvent::Restoring { .. }) => {}
            HistoryEvent::Share(ShareMemberEvent::Polled { log, .. }) => {
                self.deliveries.extend(model.index_of(log).map(|log| (host, log)))
            }
            _ => return,
        }
        self.worked_at.insert(host, event.at);
    }

    fn check_readers(
        &mut self,
        event: &TraceEvent,
        readers: &Readers,
        model: &Model,
        findings: &mut Findings,
    ) {
        let mut before = std::mem::take(&mut self.counted);
        for (host, log) in std::mem::take(&mut self.deliveries) {
            if let Some(reader) = readers.indexes.get(&host) {
                before.remove(&(*reader, log));
            }
        }
        for reader in &readers.all {
            // The plan does not have the settings of an external member.
            if reader.planned.hosts.is_empty()
                || reader.planned.group.as_ref().is_some_and(|id| model.is_mixed_group(id))
            {
                continue;
            }
            findings.count_comparison(reader.positions.len() as u64);
            for stall in reader.waits(event.at) {
                if stall.kind != StallKind::Processing || stall.wait.since > self.evaluated_at {
                    continue;
                }
                let (waiting, key) = (WaitingReader { reader, stall, model }, (reader.index, stall.log));
                let Some(offset) = waiting.due_offset() else { continue };
                let is_busy = self.is_busy(reader, model);
                let counted = match before.get(&key).filter(|counted| counted.wait == stall.wait) {
                    Some(counted) if is_busy || counted.was_busy => {
                        CountedWait { was_busy: is_busy, ..*counted }
                    }
                    Some(counted) => {
                        CountedWait { time: counted.time + (event.at - self.evaluated_at), ..*counted }
                    }
                    None => CountedWait {
                        wait: stall.wait,
                        first_event: event.event,
                        time: Duration::ZERO,
                        was_busy: is_busy,
                    },
                };
                if counted.time > waiting.bound() {
                    findings.anomaly(waiting.anomaly(offset, counted));
                } else {
                    self.counted.insert(key, counted);
                }
            }
        }
        self.evaluated_at = event.at;
    }
}

/// A reader for which records wait in one partition.
struct WaitingReader<'a> {
    reader: &'a MeasuredReader,
    stall: Stalled,
    model: &'a Model,
}

impl WaitingReader<'_> {
    fn log(&self) -> &LogModel {
        self.model.log(self.stall.log)
    }

    fn group(&self) -> Option<&GroupSpec> {
        self.model.config().groups.get(self.reader.planned.group.as_ref()?)
    }

    fn producers(&self) -> impl Iterator<Item = &ProducerSpec> {
        self.model
            .config()
            .producers
            .iter()
            .filter(|producer| self.reader.planned.hosts.contains(&producer.host))
    }

    /// Returns the highest value that a member has for a setting.
    fn highest(&self, setting: fn(&ConsumerConfig) -> Duration) -> Duration {
        let all = self.model.config().plan.consumer_configs();
        let own = all.filter(|(host, _)| self.reader.planned.hosts.contains(host));
        own.map(|(_, config)| setting(config)).max().unwrap_or_default()
    }

    /// Returns the offset of the first record that waits, if nothing may keep the reader from finishing it now.
    fn due_offset(&self) -> Option<Offset> {
        let (model, log, is_read_committed) = (self.model, self.log(), self.reader.planned.is_read_committed);
        if model.now() < self.recovered_at()? || !self.has_running_subscriber() {
            return None;
        }
        for needed in self.needed_logs() {
            if !is_healthy(model.log(needed?), model) {
                return None;
            }
        }
        let stable_end = if is_read_committed { model.first_unstable_offset(log) } else { None };
        let end = stable_end.unwrap_or(Offset::MAX).min(log.replica(model.leader_of(log)?)?.high_watermark);
        let from = self.stall.wait.offset.max(log.start);
        if from >= end {
            return None;
        }
        log.first_readable(from, end, is_read_committed)
    }

    fn has_running_subscriber(&self) -> bool {
        let (config, topic) = (self.model.config(), &*self.log().id.partition.topic);
        let mut running =
            self.reader.planned.hosts.iter().filter(|host| {
                self.model.is_running(**host) && !self.model.awaits_global_transaction(**host)
            });
        running.any(|host| match (self.group(), config.share_group_of(*host)) {
            (Some(group), _) => {
                let mut subscriptions = group.subscriptions.iter().filter(|(member, _)| member == host);
                let may_be_refused = group.refusals.iter().any(|(member, _)| member == host);
                (group.all_subscribe_to(topic)
                    || subscriptions.all(|(_, topics)| topics.iter().any(|own| own == topic)))
                    && (!may_be_refused || self.position(*host).is_some())
            }
            (None, Some((_, member))) => member.topics.iter().any(|own| own == topic),
            (None, None) => true,
        })
    }

    fn position(&self, host: HostId) -> Option<Offset> {
        self.model.client(host).reads.get(&self.stall.log)?.position
    }

    /// Returns the logs that the reader needs: its input, its output, and those of its coordinators. `None` stands for
    /// one that does not exist.
    fn needed_logs(&self) -> Vec<Option<usize>> {
        let (model, mut logs) = (self.model, vec![Some(self.stall.log)]);
        let Some(id) = self.reader.planned.group.as_deref() else { return logs };
        logs.push(model.offsets_log(id));
        if self.reader.planned.is_share_group {
            logs.push(model.share_state_log(&(id.into(), self.stall.log)));
        }
        let mut topics = Vec::new();
        for producer in self.producers() {
            logs.extend(producer.transactional_id.as_ref().map(|id| model.transaction_log(id)));
            topics.push(&*producer.topic);
        }
        if let Some(stream) = model.config().streams.get(id) {
            topics.extend(stream.topology.topics.iter().map(|topic| &*topic.name));
        }
        logs.extend(
            topics.into_iter().flat_map(|topic| model.logs_of(topic)).map(|log| model.index_of(&log.id)),
        );
        logs
    }

    /// Returns the time by which every timeout has passed that a fault, the stop of a member or the creation of the
    /// partition has started. Returns `None` during a fault.
    fn recovered_at(&self) -> Option<Instant> {
        let (model, planned, position) =
            (self.model, &self.reader.planned, &self.reader.positions[&self.stall.log]);
        let mut times = Vec::new();
        // A member that has a position and writes nothing needs only the leader.
        let only_fetches = self.producers().next().is_none()
            && planned.hosts.iter().any(|host| self.position(*host).is_some());
        let takeover = if only_fetches { Duration::ZERO } else { self.takeover_time() };
        let healed = model.fault_free_since(&planned.hosts)?;
        if healed > Instant::ZERO {
            let of_producers = self.producers().map(|producer| producer.limits.request_timeout);
            let reconnected = healed
                + of_producers.fold(self.highest(ConsumerConfig::response_timeout), Duration::max)
                + CONNECTION_TIMEOUT;
            times.push(reconnected + takeover);
            // A member waits for a lost JoinGroup response for `max.poll.interval.ms`.
            if let Some(group) = self.group()
                && group.has_classic_members
                && !only_fetches
                && position.progressed_at < Some(reconnected)
            {
                times.push(reconnected + group.rebalance_timeout + takeover);
            }
        }
        for client in planned.hosts.iter().map(|host| model.client(*host)) {
            times.push(client.started_at);
            times.extend(client.stopped_at.map(|at| at + takeover));
        }
        if position.since > self.reader.started && position.progressed_at.is_none() {
            times.push(position.since + self.highest(|config| config.metadata_max_age));
        }
        if position.progressed_at.is_none() {
            times.extend(planned.group.as_ref().and_then(|id| model.share_retries_end(id)));
        }
        times.into_iter().max()
    }

    /// Returns how long a member that has stopped can keep the records from the others.
    fn takeover_time(&self) -> Duration {
        let Timers { session, lock, .. } = self.timers();
        // The offsets of its transaction are unstable until that is aborted (KIP-447).
        let nodes = self.model.config().nodes();
        let interval = nodes.map(|node| node.transaction_abort_interval).max().unwrap_or_default();
        let transactional = self.producers().filter(|producer| producer.transactional_id.is_some());
        let abort = transactional.map(|producer| producer.transaction_timeout + interval).max();
        // A member that stops while it joins stays for a second session.
        (session * 2 + lock).max(abort.unwrap_or_default())
    }

    fn timers(&self) -> Timers {
        let config = self.model.config();
        let (Some(id), Some(broker)) = (self.reader.planned.group.as_deref(), config.nodes().next()) else {
            return Timers::default();
        };
        if let Some(group) = config.share_groups.get(id) {
            return Timers {
                session: group.duration("share.session.timeout.ms", broker.group_share_session_timeout),
                rebalance: group
                    .duration("share.heartbeat.interval.ms", broker.group_share_heartbeat_interval)
                    * 2,
                lock: group.duration("share.record.lock.duration.ms", broker.group_share_lock_duration),
            };
        }
        let sessions = || self.group().into_iter().flat_map(|group| group.sessions.values());
        let heartbeat = sessions().map(|(_, heartbeat)| *heartbeat).max().unwrap_or_default();
        let delay = broker.group_initial_rebalance_delay.max(broker.group_streams_initial_rebalance_delay);
        Timers {
            session: sessions().map(|(session, _)| *session).max().unwrap_or_default(),
            // A second member extends the initial delay (KIP-134), and a cooperative handover has two rounds.
            rebalance: (delay + heartbeat) * 2,
            lock: Duration::ZERO,
        }
    }

    /// Returns the longest time that the reader's settings allow between two new records, apart from its processing.
    fn bound(&self) -> Duration {
        let (config, planned, timers) = (self.model.config(), &self.reader.planned, self.timers());
        let first_fetch = planned.hosts.iter().filter_map(|host| config.first_fetch_delays.get(host)).max();
        let mut bound = first_fetch.copied().unwrap_or_default()
            + timers.rebalance
            + self.model.startup_latency()
            + self.model.clock_loss()
            + SLACK;
        if planned.is_transactional {
            bound += planned.commit_interval
                + self.producers().map(|producer| producer.limits.linger).max().unwrap_or_default();
        }
        if !planned.processing_time.is_zero() {
            // The records of a slow member go to another one when its lock or its session has expired.
            let is_slow = self.group().is_some_and(|group| !group.processing.slow_polls.is_empty());
            bound += if is_slow { self.takeover_time() } else { timers.lock };
        }
        if planned.hosts.iter().any(|host| config.plan.processes_in_background(*host)) {
            bound += planned.processing_time;
        }
        bound
    }

    fn anomaly(&self, offset: Offset, counted: CountedWait) -> Anomaly {
        let (planned, log, offsets) = (&self.reader.planned, self.stall.log, offset..offset + 1);
        let mut scopes = match &planned.group {
            Some(id) => Scope::of_unread_by(id, log, offsets.clone(), planned.is_read_committed),
            None => {
                let mut scopes = Scope::of_unread(log, offsets.clone(), planned.is_read_committed);
                scopes.push(
                    Subject::Reads(log, crate::anomaly::ReaderClass::Consumer(planned.hosts[0])).at(offset),
                );
                scopes.push(Subject::Client(planned.hosts[0]).at(offset));
                scopes
            }
        };
        // Lost records delay only a reader whose position is still ahead of the records that have replaced them.
        if planned.hosts.iter().any(|host| self.position(*host).is_some_and(|position| position <= offset)) {
            scopes.retain(|scope| scope.subject != Subject::Branch(log));
        }
        let summary = format!(
            "{} has made no progress at offset {offset} of {} since {}, for {} of that in a healthy cluster, expected progress within {}",
            self.reader.name(self.model),
            self.log().id.partition,
            seconds(self.stall.wait.since.0),
            seconds(micros(counted.time)),
            seconds(micros(self.bound()))
        );
        let anomaly =
            Anomaly::new(AnomalyKind::Stalled, scopes, summary).at(log, offsets).since(counted.first_event);
        Anomaly { group: planned.group.clone(), ..anomaly }
    }
}

/// The planned times of a group. They are zero for a consumer without one.
#[derive(Default)]
struct Timers {
    /// The session timeout.
    session: Duration,
    /// The time for a rebalance among running members.
    rebalance: Duration,
    /// `share.record.lock.duration.ms`.
    lock: Duration,
}

/// Returns whether a partition is writable, and no client can be fetching from a stale leader or a lagging follower.
fn is_healthy(log: &LogModel, model: &Model) -> bool {
    let Some(state) = log.partition.as_ref() else { return false };
    if log.is_deleted || !model.is_writable(log) {
        return false;
    }
    let running = log.replicas.keys().filter(|host| model.is_running(**host));
    running.filter_map(|host| model.node_of(*host)).all(|node| state.isr.contains(&node))
}

#[cfg(test)]
mod tests {
    use broker::trace::Observation;
    use plan::trace::{CrashMode, WorldEvent};

    use crate::fixture::Outcome::{self, Held, Violated};
    use crate::fixture::*;

    /// Returns the result if ten records wait for the consumer for some seconds between these events.
    fn result(before: fn(&mut TraceBuilder), seconds: i64, after: fn(&mut TraceBuilder)) -> Outcome {
        let mut config = config().with_records_deletion(None);
        config.consumers[0].is_read_committed = true;
        let mut trace = TraceBuilder::started(config);
        trace.write(0, &[1, 2], batch(0, 10, 0, 1)).commit(0, 0, 0, 10);
        before(&mut trace);
        run_quorum(&mut trace, 0..seconds);
        after(&mut trace);
        trace.outcome("readers-progress")
    }

    fn read(trace: &mut TraceBuilder) {
        trace.poll(0, values(0..10));
    }

    #[test]
    fn neither_a_recovery_nor_a_deletion_undoes_a_stall() {
        assert_eq!(result(|_| {}, 10, read), Held);
        assert_eq!(result(|_| {}, 20, read), Violated);
        assert_eq!(
            result(|_| {}, 20, |trace| _ = trace.fire_admin_fault(DELETE_RECORDS).advance_start(0, 0, 10)),
            Violated
        );
    }

    #[test]
    fn a_reader_that_is_paused_or_behind_an_open_transaction_may_wait() {
        assert_eq!(result(|trace| _ = trace.world(CONSUMER, WorldEvent::Paused), 90, read), Held);
        assert_eq!(
            result(
                |trace| _ = trace.node(0, Observation::FirstUndecided { log: log(), offset: Some(0) }),
                90,
                read
            ),
            Held
        );
    }

    #[test]
    fn a_crash_of_a_broker_extends_the_bound_only_by_the_timeouts_of_the_client() {
        let crash =
            |trace: &mut TraceBuilder| _ = trace.crash(2, CrashMode::Power).elect(Some(0), 0, &[0, 1]);
        assert_eq!((result(crash, 40, read), result(crash, 50, read)), (Held, Violated));
    }
}
