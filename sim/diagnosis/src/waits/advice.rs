//! The suggestions for stalls that depend on the settings and on what happened in the run.

use broker::group::OFFSETS_TOPIC;
use broker::time::Duration;
use checks::causes::blocked::quotas::CONSUMER_RATE;
use plan::HostId;
use state::ProducerSpec;

use super::text::Subject;
use crate::measure::sessions;
use crate::suggestion::Timer;
use crate::{Change, Suggestion};

/// The config that selects the assignors of a classic group.
pub(super) const ASSIGNORS: &str = "partition.assignment.strategy";

impl Subject<'_> {
    /// Returns whether a member other than this one is running, and could have taken its partitions.
    fn has_other_member(&self, host: HostId) -> bool {
        self.reader.planned.hosts.iter().any(|other| *other != host && self.model.is_running(*other))
    }

    /// Returns the change that gives a stream application its first standby replica, if its tasks take time to restore.
    fn missing_standby(&self) -> Option<Change> {
        self.first_standby()
            .filter(|_| self.model.config().outline.has_task_state && self.reader.planned.hosts.len() > 1)
    }

    fn first_standby(&self) -> Option<Change> {
        if !self.model.config().outline.without_standbys.contains(self.reader.planned.group.as_ref()?) {
            return None;
        }
        Some(match self.spec()?.feature {
            Some(_) => Change::Brokers("group.streams.num.standby.replicas", "1".to_owned()),
            None => Change::Clients("num.standby.replicas", "1".to_owned()),
        })
    }

    /// Returns a shorter session timeout for a group that has waited for the session of a former member.
    pub(super) fn shorter_session(&self) -> Option<Suggestion> {
        let spec = self.spec()?;
        let is_replaced = spec.is_static && spec.has_standby_members;
        let ids = if is_replaced { ", or the same group.instance.id for a replacement" } else { "" };
        Some(sessions::shorter(spec, self.time, self.model)?.and(ids))
    }

    /// Returns the suggestion for a member that is paused or isolated. A shorter session does not help if it would move
    /// tasks that stayed, and they would have to restore their state.
    pub(super) fn against_silent_owner(&self, host: HostId) -> Option<Suggestion> {
        let would_restore = self.missing_standby().is_some() && !self.reader.has_session_expired(self.model);
        sessions::shorter(self.spec()?, self.time, self.model)
            .filter(|_| self.has_other_member(host) && !would_restore)
    }

    /// Returns the suggestion for a member that has stopped without leaving its group.
    pub(super) fn against_stopped_owner(&self, host: HostId) -> Option<Suggestion> {
        let (spec, model) = (self.spec()?, self.model);
        if spec.is_static && !self.reader.has_session_expired(model) && model.is_running(host) {
            return Some(match self.against_silent_owner(host) {
                Some(shorter) => shorter.and(", or a faster restart"),
                None => "a faster restart".into(),
            });
        }
        let stays = model.config().outline.staying_instances.contains(&host);
        match stays && !spec.is_static && model.was_shut_down(host) {
            // Tasks that move sooner are no faster if they have to restore their state.
            true => Some(Suggestion::of([Change::LeaveGroup].into_iter().chain(self.missing_standby()))),
            false => sessions::shorter(spec, self.time, model),
        }
    }

    /// Returns the suggestion for a static member that has returned within its session.
    pub(super) fn against_reservation(&self, host: HostId) -> Suggestion {
        match self.has_other_member(host) {
            true => Suggestion::from(Change::DynamicMembers).and(", or a faster restart"),
            false => "a faster restart".into(),
        }
    }

    /// Returns the suggestion for a rebalance that waits for a member's processing.
    pub(super) fn against_awaited_member(&self) -> Suggestion {
        self.cooperative_rebalances()
            .unwrap_or_else(|| "shorter polls, or processing in the background".into())
    }

    /// Returns a cooperative assignor, if every rebalance stops partitions that need not move.
    pub(super) fn cooperative_rebalances(&self) -> Option<Suggestion> {
        let assignor = Suggestion::from(Change::Clients(ASSIGNORS, "cooperative-sticky".to_owned()));
        (self.reader.is_eager(self.model) && self.reader.partition_count(self.model) > 2)
            .then(|| assignor.and(", with which only the partitions that move wait"))
    }

    /// Returns a shorter `metadata.max.age.ms`.
    pub(super) fn fresher_metadata(&self) -> Option<Suggestion> {
        let ages = &self.model.config().outline.metadata_ages;
        let current = self.reader.planned.hosts.iter().filter_map(|host| ages.get(host)).max()?;
        Timer::METADATA_AGE.of_clients(self.model).lower(*current, self.time)
    }

    /// Returns three replicas for the group's partition of `__consumer_offsets`, if it has fewer.
    pub(super) fn more_offsets_replicas(&self) -> Option<Suggestion> {
        let log = self.model.offsets_log(self.reader.planned.group.as_ref()?)?;
        let count = self.model.log(log).partition.as_ref()?.replicas.len();
        let text = format!(" instead of {count} (an existing topic needs a reassignment)");
        (count < 3).then(|| Suggestion::from(Change::three_replicas(OFFSETS_TOPIC)).and(&text))
    }

    /// Returns the suggestion for a task that restores its state.
    pub(super) fn against_restoration(&self) -> Option<Suggestion> {
        let (model, hosts) = (self.model, &self.reader.planned.hosts);
        // With exactly-once, a crash discards the local state.
        let is_wiped =
            !self.reader.planned.is_transactional && hosts.iter().any(|host| model.was_disk_replaced(*host));
        // A standby helps if its instance keeps running while another one stops.
        let stopped = hosts.iter().filter(|host| model.has_stopped(**host)).count();
        let standby = self.first_standby();
        // A static member that returns within its session gets its tasks back.
        let standby = standby.filter(|_| {
            !self.spec().is_some_and(|spec| spec.is_static) || self.reader.session_expired_at.is_some()
        });
        let standby = match hosts.len() {
            1 => (stopped > 0).then(|| "a second instance with a standby replica".into()),
            count => standby.filter(|_| (1..count).contains(&stopped)).map(Suggestion::from),
        };
        match standby {
            Some(standby) if is_wiped => Some(standby.and(", or a persistent state directory")),
            standby => standby.or_else(|| is_wiped.then(|| "a persistent state directory".into())),
        }
    }

    /// Returns a shorter `transaction.timeout.ms` that leaves every producer three commit intervals. Returns
    /// `None` if a producer has checkpoints, because a timeout loses their records.
    pub(super) fn shorter_transactions(&self, current: Duration) -> Option<Suggestion> {
        let config = self.model.config();
        let mut all = config.producers.iter().filter(|one| one.transactional_id.is_some());
        let interval = all.clone().filter_map(|one| config.commit_interval(one)).max()?;
        let timer = Timer::TRANSACTION.at_least(interval.saturating_mul(3));
        // The coordinator looks for expired transactions only periodically.
        let check = config.nodes().next()?.transaction_abort_interval;
        timer
            .lower(current, self.time.saturating_sub(check * 2))
            .filter(|_| !all.any(ProducerSpec::has_checkpoints))
    }

    /// Returns the suggestion for a member that waits for the transaction of a previous owner.
    pub(super) fn against_own_transaction(&self) -> Option<Suggestion> {
        let own =
            self.model.config().producers.iter().filter(|one| self.reader.planned.hosts.contains(&one.host));
        self.shorter_transactions(own.map(|one| one.transaction_timeout).max()?)
    }

    /// Returns the suggestion for a `read_committed` reader that waits for an open transaction of this producer.
    pub(super) fn against_open_transaction(&self, producer: &ProducerSpec) -> Option<Suggestion> {
        let interval = self.model.config().commit_interval(producer);
        if interval >= Some(producer.transaction_timeout) {
            return Some("commits that are more frequent than transaction.timeout.ms".into());
        }
        if interval.is_some_and(|interval| self.time <= interval * 2) {
            return Some("more frequent commits".into());
        }
        let absent = Some(producer).filter(|one| !self.model.is_running(one.host))?;
        let restart = format!("restarting {} with its transactional.id", self.model.name(absent.host));
        Some(match self.shorter_transactions(absent.transaction_timeout) {
            Some(shorter) => shorter.and(&format!(", or {restart}")),
            None => format!("{restart}, which ends its transaction").into(),
        })
    }

    /// Returns a quota of twice the current one, and at least twice the rate at which the reader's topics are
    /// written.
    pub(super) fn higher_quota(&self, host: HostId) -> Option<Suggestion> {
        let quotas = self.model.config().quotas_of(host);
        let current = quotas
            .filter(|(name, rate)| *name == CONSUMER_RATE && **rate > 0)
            .map(|(_, rate)| *rate)
            .min()?;
        let rates = self.model.config().outline.write_rates.iter();
        let is_read =
            |topic: &str| topic == self.topic || self.spec().is_some_and(|spec| spec.subscribes_to(topic));
        let written: u64 = rates.filter(|(topic, _)| is_read(topic)).map(|(_, rate)| rate).sum();
        let text =
            format!(": the lag shrinks only by what exceeds the write rate of about {written} bytes/s");
        let change = Change::quota_above(CONSUMER_RATE, written.max(current));
        Some(Suggestion::from(change).and(if written > 0 { &text } else { "" }))
    }
}
