//! The description of each reason for a stall, and the change that shortens it.

use broker::ids::NodeId;
use broker::time::Duration;
use checks::causes::blocked::quotas::CONSUMER_RATE;
use plan::history::STAYS_PAUSED;
use plan::{ClientRole, HostId};
use reports::model::OutageCause;
use state::{GroupSpec, Model};

use super::advice::ASSIGNORS;
use super::reader::Reader;
use super::reason::{Reason, StateLoss};
use crate::suggestion::Timer;
use crate::{Change, Suggestion};

/// A description, and a suggestion if a setting or a procedure decides the length of the wait.
pub(super) type Text = (String, Option<Suggestion>);

fn advised(description: impl Into<String>, suggestion: impl Into<Suggestion>) -> Text {
    (description.into(), Some(suggestion.into()))
}

fn plain(description: impl Into<String>) -> Text {
    (description.into(), None)
}

/// A wait of a reader for the records of a topic.
pub(super) struct Subject<'a> {
    pub reader: &'a Reader,
    pub topic: &'a str,
    /// The length of the wait.
    pub time: Duration,
    pub model: &'a Model,
}

impl Subject<'_> {
    /// Returns the text of a reason for the wait.
    pub fn text(&self, reason: &Reason) -> Text {
        let (model, name) = (self.model, |host: &HostId| self.model.name(*host));
        let fenced = if model.cluster().is_zookeeper_mode() { "had lost its session" } else { "was fenced" };
        match reason {
            Reason::FailingRecord => {
                advised("processing of a record always fails", "an error handler that skips the record")
            }
            Reason::NotRunning => plain("no consumer was running"),
            Reason::Paused(host) => {
                plain(format!("{} was paused, and no other consumer was running", model.name(*host)))
            }
            Reason::NoListedBroker(host, list) => {
                advised(list.describe(*host, model), Change::to_connect(*list))
            }
            Reason::OwnerDown(host) => self.absent_owner(*host, false),
            Reason::OwnerPaused(host) => self.absent_owner(*host, true),
            Reason::OwnerIsolated(host, fault) => self.isolated_owner(*host, fault),
            Reason::Reserved(host) => self.static_owner(*host),
            Reason::CoordinatorLoading => advised(
                "its coordinator was loading: COORDINATOR_LOAD_IN_PROGRESS",
                "smaller internal topics: check that the log cleaner compacts them",
            ),
            Reason::NoOffsetsTopic => plain("__consumer_offsets did not exist: COORDINATOR_NOT_AVAILABLE"),
            Reason::NoCoordinator => self.offsets_partition("was unavailable"),
            Reason::OffsetsBelowMinIsr(wanted) => {
                self.offsets_partition(&format!("was below min.insync.replicas={wanted}"))
            }
            Reason::OffsetsNotReplicated => self.timed(
                "its partition of __consumer_offsets waited for a follower",
                Timer::REPLICA_LAG,
                model.config().broker().replica_lag_time_max,
            ),
            Reason::CoordinatorUnreachable(broker, fault) => advised(
                format!("its coordinator, {}, was behind the fault: {fault}", name(broker)),
                "ending that fault, or stopping the broker so that the coordinator moves",
            ),
            Reason::FormerCoordinator(broker, timeout) => self.timed(
                &format!("a request to its former coordinator, {}, got no response", name(broker)),
                Timer::request(ClientRole::Readers, model),
                *timeout,
            ),
            Reason::StaleCoordinator(broker) => advised(
                format!(
                    "its commits went to {}, which {fenced} and still acted as the coordinator",
                    name(broker)
                ),
                "stopping that broker",
            ),
            Reason::Unassigned => plain("no member was assigned the partition"),
            Reason::AwaitedMember(host) => advised(
                format!("a rebalance waited for {}, which was still processing records", name(host)),
                self.against_awaited_member(),
            ),
            Reason::Undiscovered => self.timed(
                "the group had not noticed the new partition",
                Timer::METADATA_AGE.of_clients(self.model),
                self.spec().map_or(Duration::ZERO, |spec| spec.partition_discovery_time),
            ),
            Reason::Restoring(loss) => self.restoration(*loss),
            Reason::Locked(holder) => {
                plain(format!("{} still had the task's state directory locked", name(holder)))
            }
            Reason::RestoringGlobalTables => plain("no instance had restored its global tables yet"),
            Reason::ProcessingRound => plain("the thread was still processing records"),
            Reason::UnstableOffsets => (
                "its OffsetFetch waited for the offsets of an open transaction: UNSTABLE_OFFSET_COMMIT"
                    .to_owned(),
                self.against_own_transaction(),
            ),
            Reason::OpenChangelogTransaction => (
                "state restoration waited for an open transaction in the changelog".to_owned(),
                self.against_own_transaction(),
            ),
            Reason::LostFetch(broker, timeout) => self.timed(
                &format!("a fetch from {} got no response", name(broker)),
                Timer::request(ClientRole::Readers, model),
                *timeout,
            ),
            Reason::DroppedConnection(timeout) => advised(
                format!("{} (idle_timeout={timeout:?})", OutageCause::IdleConnection.label()),
                match timeout.as_millis() * 3 / 4 {
                    // The simulator applies no limit below a second.
                    ..1_000 => Suggestion::from("TCP keepalive"),
                    ms => Change::Clients("connections.max.idle.ms", ms.to_string()).into(),
                },
            ),
            Reason::UnavailableOutput(log) => self.output(*log),
            Reason::LeftPaused => advised(STAYS_PAUSED.0, STAYS_PAUSED.1),
            Reason::OutOfRange => advised(
                "the records at its offset had been deleted: OFFSET_OUT_OF_RANGE with auto.offset.reset=none",
                "resetting the group's offsets",
            ),
            Reason::NoStartOffset => advised(
                "the group had no committed offset, and auto.offset.reset=none",
                "setting the group's offsets before it starts",
            ),
            Reason::NoLeader => plain("the partition had no running leader"),
            Reason::Acquired => plain("the records were acquired and not acknowledged"),
            Reason::Redelivery => plain("the same records were delivered again"),
            Reason::SlowPoll(setting, fix) => advised(setting, fix.clone()),
            Reason::Processing => self.processing(),
            Reason::OpenTransaction(producer) => self.open_transaction(*producer),
            Reason::HangingTransaction => advised(
                "a hanging transaction, which no timeout ends",
                "aborting it with kafka-transactions.sh (KIP-664)",
            ),
            Reason::NoTransactionCoordinator => (
                "an open transaction whose coordinator was unavailable".to_owned(),
                crate::suggestion::transaction_log_advice(model),
            ),
            Reason::StaleLeader(broker) => advised(
                format!(
                    "it kept fetching from {}, which {fenced} and still acted as the leader",
                    name(broker)
                ),
                self.fresher_metadata()
                    .map_or("stopping that broker".into(), |one| one.and(", or stopping that broker")),
            ),
            Reason::RemovedLeader(broker) => advised(
                format!(
                    "it kept fetching from {}, which a reassignment had removed; it missed StopReplica and still \
                     acted as the leader",
                    name(broker)
                ),
                self.fresher_metadata()
                    .map_or("restarting that broker".into(), |one| one.and(", or restarting that broker")),
            ),
            Reason::LaggingFollower(node) => self.lagging_follower(*node),
            Reason::SlowRemoteRead(wait) => advised(
                format!("remote reads exceeded remote.fetch.max.wait.ms={}", wait.as_millis()),
                format!(
                    "a remote.fetch.max.wait.ms above the latency of the object store, and below the consumer's {}",
                    Timer::request(ClientRole::Readers, self.model).name
                ),
            ),
            Reason::RemoteRead => plain("its fetches waited for remote reads"),
            Reason::FailedRemoteRead => advised(
                "remote reads failed with UNKNOWN_SERVER_ERROR",
                "a local retention that covers the lag of the consumers",
            ),
            Reason::Throttled(host) => self.quota(*host),
            Reason::Network(fault) => plain(format!("during the fault: {fault}")),
            Reason::FetchWait(wait) => self.timed(
                "fetches waited for fetch.min.bytes",
                Timer::FETCH_WAIT.of_clients(self.model),
                *wait,
            ),
        }
    }

    /// Describes the reason why the reader is this far behind, and what it needs to keep up.
    pub fn delay(&self, reason: &Reason) -> Text {
        let (description, suggestion) = self.text(reason);
        // More members do not help against a hot partition, idle members or a quota.
        let specific = suggestion.filter(|_| matches!(reason, Reason::Throttled(_) | Reason::Processing));
        let overload = || {
            Some(self.model.config().outline.overloads.get(self.reader.planned.group.as_ref()?)?.to_string())
        };
        let advice = specific.as_ref().map(|text| format!("try {text}")).or_else(overload);
        (Vec::from_iter([description].into_iter().chain(advice)).join("; "), specific)
    }

    pub fn spec(&self) -> Option<&GroupSpec> {
        self.reader.spec(self.model)
    }

    fn absent_owner(&self, host: HostId, is_paused: bool) -> Text {
        let (name, is_stream) =
            (self.model.name(host), self.spec().is_some_and(|spec| spec.stream_commit_interval.is_some()));
        let state = match is_paused {
            true => "was paused and still assigned the partition",
            false if is_stream && self.spec().is_some_and(|spec| spec.is_static) => {
                "stopped and kept its tasks as a static member"
            }
            false => "stopped and was still assigned the partition",
        };
        let Some(spec) = self.spec() else { return plain(format!("{name} {state}")) };
        // A session is counted from the last heartbeat, which precedes the wait.
        let (_, limit) = &spec.session_timeout;
        let setting =
            if self.time + *limit / 8 >= *limit { format!(": {}", session(spec)) } else { String::new() };
        let suggestion =
            if is_paused { self.against_silent_owner(host) } else { self.against_stopped_owner(host) };
        (format!("{name} {state}{setting}"), suggestion)
    }

    fn isolated_owner(&self, host: HostId, fault: &str) -> Text {
        let name = self.model.name(host);
        match self.spec().filter(|_| self.reader.has_session_expired(self.model)) {
            Some(spec) => (
                format!(
                    "{name} got no records, until {} removed it from the group, during the fault: {fault}",
                    session(spec)
                ),
                self.against_silent_owner(host),
            ),
            None => plain(format!("{name} got no records during the fault: {fault}")),
        }
    }

    fn static_owner(&self, host: HostId) -> Text {
        let kept =
            format!("the partition was kept for the static member {}, which was down", self.model.name(host));
        match self.spec().filter(|_| self.reader.has_session_expired(self.model)) {
            Some(spec) => (format!("{kept}: {}", session(spec)), self.shorter_session()),
            None => advised(kept, self.against_reservation(host)),
        }
    }

    fn offsets_partition(&self, state: &str) -> Text {
        (format!("its partition of __consumer_offsets {state}"), self.more_offsets_replicas())
    }

    fn output(&self, log: usize) -> Text {
        let log = self.model.log(log);
        let has_one_replica = log.partition.as_ref().is_some_and(|state| state.replicas.len() == 1);
        let suggestion = has_one_replica.then(|| {
            Suggestion::from(Change::three_replicas(&log.id.partition.topic))
                .and(": that partition has one replica")
        });
        (format!("it waited for {}, which was unavailable", log.id.partition), suggestion)
    }

    fn processing(&self) -> Text {
        if self.reader.planned.is_transactional {
            return plain("its transaction had not committed");
        }
        let eviction = self.spec().and_then(|spec| describe_eviction(spec, self.time));
        let skew = describe_skew(self.topic, self.model)
            .map(|skew| advised(skew, "keys that spread more evenly, or faster processing"));
        let (detail, suggestion) = skew.or_else(|| self.idle_members()).unwrap_or_default();
        (format!("the application was still processing records{}", eviction.unwrap_or(detail)), suggestion)
    }

    fn idle_members(&self) -> Option<Text> {
        let (idle, members) = self.reader.idle_members(self.model)?;
        let detail = format!("; {idle} of {members} members had no partition");
        Some(if members > self.reader.partition_count(self.model) {
            advised(detail, "more partitions, or faster processing")
        } else if self.reader.is_eager(self.model) && self.spec()?.topics.len() > 1 {
            let change = Change::Clients(ASSIGNORS, "roundrobin".to_owned());
            advised(detail, Suggestion::from(change).and(": range divides each topic separately"))
        } else {
            plain(detail)
        })
    }

    fn lagging_follower(&self, NodeId(id): NodeId) -> Text {
        let lags = format!("its preferred read replica, broker {id}, had fallen behind");
        let leases = &self.model.config().outline.fixed_replica_leases;
        match self.reader.planned.hosts.iter().find_map(|host| leases.get(host)) {
            Some(lease) => advised(
                format!("{lags}, and librdkafka keeps it for {} s", lease.as_secs()),
                "stopping that broker, restarting the consumer, or no client.rack",
            ),
            None => (
                format!("{lags} and is kept for {}", Timer::METADATA_AGE.of_clients(self.model).name),
                self.fresher_metadata(),
            ),
        }
    }

    fn restoration(&self, loss: Option<StateLoss>) -> Text {
        let detail = match loss {
            Some(StateLoss::Crash) => "; exactly_once_v2 discards the local state after a crash",
            Some(StateLoss::FailedTransaction) => {
                "; exactly_once_v2 discards the state of a task whose transaction fails"
            }
            None => "",
        };
        (format!("the task was restoring its state{detail}"), self.against_restoration())
    }

    fn open_transaction(&self, host: Option<HostId>) -> Text {
        let config = self.model.config();
        let producer = config.producers.iter().find(|one| Some(one.host) == host);
        let suggestion = producer.and_then(|one| self.against_open_transaction(one));
        (config.describe_open_transaction(producer, self.time), suggestion)
    }

    fn quota(&self, host: HostId) -> Text {
        let config = self.model.config();
        let rates = config.quotas_of(host).filter(|(name, rate)| *name == CONSUMER_RATE && **rate > 0);
        let clients = config.consumers_sharing_quota(host).len();
        let value = rates
            .min()
            .map(|(name, rate)| checks::causes::blocked::quotas::describe_quota(name, *rate, clients));
        let value = value.map(|quota| format!(": {quota}")).unwrap_or_default();
        (format!("the consumer was throttled by its quota{value}"), self.higher_quota(host))
    }

    /// Returns the text of a wait whose length is the current value of a config.
    fn timed(&self, description: &str, timer: Timer, current: Duration) -> Text {
        (format!("{description}: {}={}", timer.name, current.as_millis()), timer.lower(current, self.time))
    }
}

/// Formats a group's session timeout as `name=value`.
pub(super) fn session(spec: &GroupSpec) -> String {
    format!("{}={}", spec.session_timeout.0, spec.session_timeout.1.as_millis())
}

/// Describes the poll interval of a member whose poll can exceed it, if processing has lasted that long.
fn describe_eviction(spec: &GroupSpec, time: Duration) -> Option<String> {
    let slow = spec.slow_polls.iter().find(|slow| {
        (slow.limit - slow.limit / 10..=slow.limit * 2).contains(&time) || !slow.repeats && time >= slow.limit
    })?;
    let session = slow.awaits_session.then(|| format!(", and in librdkafka then for {}", session(spec)));
    Some(format!(
        "; a member that does not poll keeps its partitions for max.poll.interval.ms={}{}",
        slow.limit.as_millis(),
        session.unwrap_or_default()
    ))
}

/// Describes a hot partition: one with at least three times the average number of records of the others.
fn describe_skew(topic: &str, model: &Model) -> Option<String> {
    /// With fewer records, the difference may be chance.
    const MIN_RECORDS: i64 = 100;
    // Records without a key go to one partition only until a batch is full (KIP-794).
    model.config().producers.iter().find(|one| one.topic == topic && one.partitions_by_key)?;
    let logs = || model.logs_of(topic).filter(|log| !log.is_deleted);
    let hot = logs().max_by_key(|log| log.committed.end())?;
    let (most, total) = (hot.committed.end(), logs().map(|log| log.committed.end()).sum::<i64>());
    let others = logs().count() as i64 - 1;
    (others > 0 && most >= MIN_RECORDS && most * others >= 3 * (total - most)).then(|| {
        let (partition, share) = (&hot.id.partition, most * 100 / total);
        format!("; {partition} has {share}% of them, and only one member can read it")
    })
}
