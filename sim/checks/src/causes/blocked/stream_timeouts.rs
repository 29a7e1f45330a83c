//! Stream threads that fail because a call keeps timing out (KIP-572).

use broker::collections::VecMap;
use broker::time::{Duration, Instant};
use plan::HostId;
use plan::config::MemberConfig;
use plan::history::{BlockingCall, HistoryEvent, StreamEvent, task_name};
use plan::trace::{EventData, StopKind, WorldEvent};
use state::{ContributingEvent, Model};
use streams::assignor::TaskId;

use crate::anomaly::Subject;
use crate::causes::blocked::BlockReason;
use crate::causes::outages::Outages;
use crate::causes::{Cause, Observed, Taint};

/// A legitimate failure of a thread.
#[derive(Debug)]
pub struct Failure {
    pub host: HostId,
    pub at: Instant,
    pub call: BlockingCall,
    pub reason: String,
    /// The name of the config whose time has passed, and since when the thread had been waiting.
    pub limit: (&'static str, Instant),
    pub is_replaced: bool,
    pub restarted_at: Option<Instant>,
}

#[derive(Debug, Default)]
pub struct StreamTimeouts {
    /// The first timeout of each task in its current call, since it was opened or restored or has emitted a record.
    first_timeouts: VecMap<(HostId, TaskId), (BlockingCall, Instant)>,
    /// When each thread last passed a record to its producer.
    last_sends: VecMap<HostId, Instant>,
    /// When each thread sent the oldest record that has failed in its current transaction.
    failed_sends: VecMap<HostId, Instant>,
    /// The legitimate failures, oldest first.
    pub failures: Vec<Failure>,
}

impl StreamTimeouts {
    /// Processes a client or world event. Returns the cause to record if it is the exit after a legitimate
    /// failure.
    pub fn observe(
        &mut self,
        Observed { event, step, model }: Observed<'_>,
        outages: &Outages,
    ) -> Option<Taint> {
        let host = event.host?;
        match &event.data {
            EventData::Client(HistoryEvent::Stream(stream_event)) => match *stream_event {
                StreamEvent::Opened { task } | StreamEvent::Running { task, .. } => {
                    self.first_timeouts.remove(&(host, task));
                }
                StreamEvent::Written(ref records) => {
                    self.last_sends.insert(host, event.at);
                    for (_, output) in records {
                        self.first_timeouts.remove(&(host, output.task));
                    }
                }
                StreamEvent::TimedOut { task: Some(task), call } => {
                    let first = self.first_timeouts.entry((host, task)).or_insert((call, event.at));
                    if first.0 != call {
                        *first = (call, event.at);
                    }
                }
                StreamEvent::ThreadFailed { task, call, is_replaced } => {
                    let failure = self.explain(host, (task, call), outages, model)?;
                    self.failures.push(Failure { is_replaced, ..failure });
                }
                _ => {}
            },
            EventData::Client(HistoryEvent::TransactionBegun) => _ = self.failed_sends.remove(&host),
            EventData::Client(HistoryEvent::Failed { .. }) => {
                let sent_at = step.sent_at?;
                let oldest = self.failed_sends.entry(host).or_insert(sent_at);
                *oldest = sent_at.min(*oldest);
            }
            EventData::World(WorldEvent::Started { .. }) => {
                self.failures
                    .iter_mut()
                    .rfind(|failure| failure.host == host)?
                    .restarted_at
                    .get_or_insert(event.at);
            }
            EventData::World(WorldEvent::Stopped { kind: StopKind::Halt { reason } }) => {
                let failure = self.failures.iter().rfind(|failure| failure.host == host)?;
                if failure.is_replaced || failure.restarted_at.is_some() {
                    return None;
                }
                let error = reason.client_error().filter(|error| *error == failure.call.exception())?;
                let exit = ContributingEvent::event(event, format!("{} exits: {reason}", model.name(host)));
                let cause = Cause::Blocked(BlockReason::Exited {
                    error: error.to_string(),
                    cause: super::exit_cause::ExitCause::StreamTimeout(failure.reason.clone()),
                });
                return Some(Taint::caused_by(cause, Subject::Client(host).whole(), exit));
            }
            _ => {}
        }
        None
    }

    /// Returns the failure of a thread, if its limit has passed and something can have delayed its call
    /// meanwhile.
    fn explain(
        &self,
        host: HostId,
        (task, call): (Option<TaskId>, BlockingCall),
        outages: &Outages,
        model: &Model,
    ) -> Option<Failure> {
        let limits = model.config().plan.member(host)?.config.typed();
        let (config, mut waited) = call_timeout(call, limits);
        let began = match call {
            BlockingCall::Delivery => Some(self.failed_sends.get(&host)?),
            BlockingCall::Metadata => self.last_sends.get(&host),
            _ => None,
        };
        if began.is_some_and(|began| model.elapsed_on(host, *began) < waited) {
            return None;
        }
        let (name, what) = match task {
            Some(task) => {
                let (_, first) = *self.first_timeouts.get(&(host, task))?;
                let limit = limits.streams.task_timeout.unwrap_or_default();
                if model.elapsed_on(host, first) < limit {
                    return None;
                }
                waited = waited.saturating_add(limit);
                let value = match limits.streams.task_timeout {
                    Some(time) => time.as_millis().to_string(),
                    None => "Long.MAX_VALUE, which overflows and acts like 0".to_owned(),
                };
                let task = task_name(task);
                let what = format!(
                    "task {task} did not make progress within task.timeout.ms={value}: {call} timed out"
                );
                ("task.timeout.ms", what)
            }
            None => (
                config,
                format!("with exactly_once_v2, {call} timed out after {config}={}", waited.as_millis()),
            ),
        };
        let (at, since) = (model.now(), Instant::ZERO + (model.now() - Instant::ZERO).saturating_sub(waited));
        let reason = format!("{what} ({})", delay_reason(host, call, since, outages, model)?);
        Some(Failure { host, at, call, reason, limit: (name, since), is_replaced: false, restarted_at: None })
    }
}

/// Returns the name and the value of the config that limits one attempt of a call.
fn call_timeout(call: BlockingCall, limits: &MemberConfig) -> (&'static str, Duration) {
    match call {
        BlockingCall::Delivery => ("delivery.timeout.ms", limits.producer.delivery_timeout),
        BlockingCall::Metadata | BlockingCall::InitTransactions => {
            ("max.block.ms", limits.producer.max_block)
        }
        _ => ("default.api.timeout.ms", limits.streams.api_timeout),
    }
}

/// Returns the logs on which a call of an instance depends; `None` for a coordinator's log that does not
/// exist.
pub fn needed_logs(host: HostId, call: BlockingCall, model: &Model) -> Vec<Option<usize>> {
    let Some(name) = model.config().group_of(host) else { return Vec::new() };
    let Some(spec) = model.config().streams.get(name) else { return Vec::new() };
    let transactions = spec.is_exactly_once.then(|| model.transaction_log(&model.name(host)));
    let written = spec.topology.topics.iter().filter(|topic| {
        topic.is_written && (call != BlockingCall::EndOffsets || spec.is_changelog(&topic.name))
    });
    let written = written.flat_map(|topic| model.logs_of(&topic.name)).map(|log| model.index_of(&log.id));
    match call {
        BlockingCall::Commit => vec![model.offsets_log(name)],
        // Offsets stay unstable until their transaction ends (KIP-447).
        BlockingCall::CommittedOffsets => transactions.into_iter().chain([model.offsets_log(name)]).collect(),
        BlockingCall::InitTransactions => transactions.into_iter().collect(),
        BlockingCall::EndOffsets | BlockingCall::Metadata => written.collect(),
        BlockingCall::Delivery => written.chain(transactions).collect(),
    }
}

/// Returns what can have delayed a call of an instance since an instant.
fn delay_reason(
    host: HostId,
    call: BlockingCall,
    since: Instant,
    outages: &Outages,
    model: &Model,
) -> Option<String> {
    let (logs, period) = (needed_logs(host, call, model), (since, model.now()));
    let group = model.config().group_of(host)?;
    let is_unstable = || model.offsets_log(group).is_some_and(|log| model.log(log).has_open_transaction());
    let waited = model.now() - since;
    let root = outages.main_reason(logs.iter().flatten().copied(), period, true);
    let root = root.or_else(|| Some(outages.bootstrap_waits.longer_than(waited / 2, host, period)?.into()));
    let text = match root {
        Some(root) => return Some(root.to_string()),
        None if logs.contains(&None) => "no coordinator",
        None if matches!(call, BlockingCall::CommittedOffsets | BlockingCall::InitTransactions)
            && is_unstable() =>
        {
            "a transaction that has not ended"
        }
        // A partition refuses the markers of a coordinator that has lost the producer's newest epoch.
        None if call == BlockingCall::InitTransactions
            && logs.iter().flatten().any(|log| !model.log(*log).forks.is_empty()) =>
        {
            "its coordinator had lost committed records"
        }
        None if model.client(host).injected.values().any(|(_, at)| *at >= since) => "injected errors",
        None if model.client(host).throttled_until.is_some_and(|until| until >= since) => "a quota",
        None if !model.is_fault_free_for(waited, &[host]) => "a fault that delayed its requests",
        None => return None,
    };
    Some(text.to_owned())
}
