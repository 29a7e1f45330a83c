//! A consumer whose group decides what it reads.

use std::sync::Arc;

use broker::collections::{VecMap, VecSet};
use broker::defects::{Defect, DefectSet};
use broker::ids::{LeaderEpoch, Offset, TopicPartition};
use broker::io::{Address, Input};
use broker::time::{Duration, Instant, earliest};
use broker::wire::Response;
use scenarios::model::ClientLibrary;

use super::Assignor;
use super::coordinator::{Ask, Coordinator};
use super::membership::{Membership, Stage};
use super::metadata::GroupMetadata;
use super::offsets::Offsets;
use crate::client::cluster::Answer;
use crate::client::config::{ConsumerConfig, GroupProtocol};
use crate::client::consumer::{Consumer, Polled};
use crate::history::HistoryEvent;
use crate::host::Outputs;

/// Each topic's connections are numbered from a multiple of this.
const CONNECTIONS: u64 = 1 << 32;
/// How long [`GroupConsumer::close`] may take (`DEFAULT_CLOSE_TIMEOUT_MS`).
const CLOSE_TIMEOUT: Duration = Duration::from_secs(30);

/// Who a consumer is in its group.
#[derive(Debug, Clone)]
pub struct GroupMember {
    /// `client.id`.
    pub client_id: String,
    /// `group.id`.
    pub group: Arc<str>,
    /// `group.instance.id`: a static member (KIP-345).
    pub instance_id: Option<Arc<str>>,
    /// What it wants to read.
    pub topics: Vec<Arc<str>>,
    /// It asks for them by this regular expression (`SubscriptionPattern`, KIP-848).
    pub pattern: Option<Arc<str>>,
    /// librdkafka commits from a thread of its own, whatever the application is at, and remembers pauses over rebalances.
    pub library: ClientLibrary,
    /// The run may last for as long as offsets are kept, so that it matters when one was committed last.
    pub may_outlive_offsets: bool,
    /// Planted bugs.
    pub defects: DefectSet,
}

/// A consumer in a group. What it delivers comes out as history.
///
/// As in Java two things go on side by side: [`GroupConsumer::step`] keeps the member alive, and only while the application
/// polls ([`GroupConsumer::poll`]) does it follow its group and read.
pub struct GroupConsumer {
    group: Arc<str>,
    config: ConsumerConfig,
    /// Positions that have not moved are committed again, as Java's always are. Elsewhere nobody could tell.
    renews_offsets: bool,
    pub(super) coordinator: Coordinator,
    pub(super) membership: Membership,
    offsets: Offsets,
    pub(super) readers: VecMap<Arc<str>, Consumer>,
    /// What it may read.
    owned: VecSet<TopicPartition>,
    /// What stays paused when it is given up and got again; `true`: its application has forgotten that.
    paused: VecMap<TopicPartition, bool>,
    /// Who it was when it last had a share.
    metadata: GroupMetadata,
    /// It was told what it may read, be it nothing, and has not given that up.
    has_share: bool,
    commit_at: Instant,
    /// Since when the application has been busy with what the last poll returned.
    busy_since: Option<Instant>,
    /// It is about to give up what it reads; until then its last commit may take.
    last_commit_until: Option<Instant>,
    is_closing: bool,
    now: Instant,
}

impl GroupConsumer {
    /// A consumer that reaches its cluster through `bootstrap` and joins its group when it is polled.
    pub fn new(member: GroupMember, config: ConsumerConfig, bootstrap: &[Address], seed: u64) -> Self {
        let reader = |(n, topic): (usize, &Arc<str>)| {
            let (config, name) = (config.clone(), &member.client_id);
            let mut reader = Consumer::new(config, name, bootstrap, topic.clone(), Some(Vec::new()), seed);
            reader.number_connections_from((n as u64 + 1) * CONNECTIONS);
            reader.wait_for_polls();
            reader.share_metadata();
            reader.plant(&member.defects);
            (topic.clone(), reader)
        };
        // Those of a classic group are kept from when its last member left, however old they are (KIP-211).
        let renews_offsets = member.may_outlive_offsets && config.protocol != GroupProtocol::Classic;
        GroupConsumer {
            renews_offsets,
            metadata: GroupMetadata {
                group: member.group.clone(),
                generation: -1,
                member_id: Arc::from(""),
                instance_id: member.instance_id.clone(),
            },
            group: member.group.clone(),
            readers: member.topics.iter().enumerate().map(reader).collect(),
            coordinator: Coordinator::new(&member, &config, bootstrap, seed),
            membership: Membership::new(member, config.clone(), seed),
            config,
            offsets: Offsets::default(),
            owned: VecSet::new(),
            paused: VecMap::new(),
            has_share: false,
            commit_at: Instant::ZERO,
            busy_since: None,
            last_commit_until: None,
            is_closing: false,
            now: Instant::ZERO,
        }
    }

    /// Takes one input, and keeps the member alive whatever the application does.
    pub fn step(&mut self, now: Instant, input: Input, out: &mut Outputs) {
        for reader in self.readers.values_mut() {
            reader.step(now, input.clone(), out);
        }
        for answer in self.coordinator.step(now, input, out) {
            self.answered(answer, now, out);
        }
        if let Some(news) = self.coordinator.take_news() {
            for (topic, reader) in &mut self.readers {
                let before = reader.topic_id();
                reader.tell_metadata(&news, now, out);
                if reader.topic_id() != before {
                    self.offsets.forget_saved(|other| other == &**topic);
                }
            }
        }
        self.pump(now, out);
    }

    /// Asks for what is needed now.
    pub fn pump(&mut self, now: Instant, out: &mut Outputs) {
        self.now = now;
        if std::mem::take(&mut self.membership.is_fenced) {
            let (group, is_written) = (self.group.clone(), self.membership.is_written());
            out.history.push(HistoryEvent::GroupFenced { group, is_written });
        }
        let is_member = self.membership.stage == Stage::Stable;
        if is_member && self.busy_until().is_some_and(|until| until <= now) {
            self.membership.give_place(&mut self.coordinator, now, out);
        }
        let needs = self.readers.values_mut().map(Consumer::take_need);
        if needs.filter(|is_needed| *is_needed).count() > 0 {
            self.coordinator.request_update();
        }
        self.coordinator.pump(self.membership.patience(), now, out);
        if !self.coordinator.is_known() {
            self.membership.lost_coordinator();
        }
        self.membership.resume_election(&mut self.coordinator, now, out);
        self.membership.heartbeat(&mut self.coordinator, now, out);
        if self.is_closing {
            self.go_on_closing(now, out);
        } else if is_member && !self.membership.member.library.is_java() {
            self.auto_commit(now);
        }
        self.offsets.pump(&self.membership, &mut self.coordinator, now, out);
        self.readers.values_mut().for_each(|reader| reader.pump(now, out));
    }

    fn answered(&mut self, answer: Answer<Ask>, now: Instant, out: &mut Outputs) {
        let response = answer.result.as_ref().ok();
        match answer.tag {
            Ask::Commit { attempt } => {
                let response = response.and_then(|response| match response {
                    Response::OffsetCommit(response) => Some(&**response),
                    _ => None,
                });
                let error = self.offsets.committed(&self.group, &self.owned, response, out);
                // What an earlier generation was told says nothing about this one.
                if response.is_some() && attempt == self.membership.attempt {
                    self.membership.refused(error, &mut self.coordinator, now);
                }
            }
            Ask::Offsets { attempt, at } => {
                // In an earlier generation somebody else may have read on since.
                let response = response.filter(|_| attempt == self.membership.attempt);
                let response = response.and_then(|response| match response {
                    Response::OffsetFetch(response) => Some(&**response),
                    _ => None,
                });
                match self.offsets.told(&self.group, (answer.node, at), response, out) {
                    Ok(found) => found.into_iter().for_each(|(one, place)| self.start(&one, place, out)),
                    Err(error) => self.membership.refused(error, &mut self.coordinator, now),
                }
            }
            _ => self.membership.answered(answer, &mut self.coordinator, now, out),
        }
    }

    /// The application polls: the consumer follows its group, and returns at most `max.poll.records` records. If there are
    /// none it goes on polling until there are, or until the next call.
    pub fn poll(&mut self, now: Instant, out: &mut Outputs) -> Vec<Polled> {
        self.busy_since = None;
        if self.is_closing {
            return Vec::new();
        }
        self.follow_group(now, out);
        self.auto_commit(now);
        if self.readers.values().any(Consumer::lacks_offset) {
            // As in Java every poll raises an exception, and the application polls on.
            self.pump(now, out);
            return Vec::new();
        }
        let mut polled = Vec::new();
        let mut left = self.config.max_poll_records as usize;
        let reads_on =
            self.is_cooperative() || self.membership.member.defects.has(Defect::ReadsAfterLastCommit);
        if self.last_commit_until.is_none() || reads_on {
            for reader in self.readers.values_mut() {
                let some = reader.poll(left, now, out);
                left -= some.iter().map(|one| one.count).sum::<usize>();
                polled.extend(some);
            }
        }
        self.busy_since = (!polled.is_empty()).then_some(now);
        self.pump(now, out);
        self.readers.values_mut().for_each(|reader| reader.fetch(now, out));
        polled
    }

    /// Commits these places (`commitSync`, `commitAsync`), as far as the member still has the partitions.
    pub fn commit(
        &mut self,
        places: impl IntoIterator<Item = (TopicPartition, (Offset, LeaderEpoch))>,
        now: Instant,
        out: &mut Outputs,
    ) {
        let owned = &self.owned;
        self.offsets.commit(places.into_iter().filter(|(partition, _)| owned.contains(partition)));
        self.offsets.pump(&self.membership, &mut self.coordinator, now, out);
    }

    /// Who it is, for a producer that commits offsets for it (`groupMetadata`). A member that was put out shows who it was: that
    /// is how it is found out.
    pub fn metadata(&mut self) -> GroupMetadata {
        let is_current = self.membership.stage == Stage::Stable && !self.membership.is_given;
        // The epoch of a member may rise while it keeps its share (KIP-848).
        if is_current && self.has_share {
            self.remember_metadata();
        }
        self.metadata.clone()
    }

    fn remember_metadata(&mut self) {
        self.metadata.generation = self.membership.generation;
        self.metadata.member_id = self.membership.member_id.clone();
    }

    /// Reads on where its group has stopped, not where it has got itself: what it has read since is to be read again.
    pub fn go_back_to_committed(&mut self, now: Instant, out: &mut Outputs) {
        for one in &self.owned {
            self.offsets.drop(one);
            if let Some(reader) = self.readers.get_mut(&one.topic) {
                reader.stop(one.partition);
            }
            self.offsets.look_up(one.clone());
        }
        self.pump(now, out);
    }

    /// Goes on at this place of a partition, if the member still has it (`seek`).
    pub fn seek(&mut self, one: &TopicPartition, place: (Offset, LeaderEpoch), out: &mut Outputs) {
        if let Some(reader) = self.readers.get_mut(&one.topic) {
            reader.seek(one.partition, place, out);
        }
    }

    /// Whether polls bring nothing of a partition (`pause`, `resume`); an application says so only of what it has. With Java, who
    /// gives it up and gets it again reads it.
    pub fn pause(&mut self, one: &TopicPartition, is_paused: bool) {
        if !self.membership.member.library.is_java() {
            match (self.owned.contains(one), is_paused) {
                (true, true) => _ = self.paused.insert(one.clone(), false),
                (true, false) => _ = self.paused.remove(one),
                (false, _) => {
                    self.paused.get_mut(one).into_iter().for_each(|is_forgotten| *is_forgotten = !is_paused)
                }
            }
        }
        if let Some(reader) = self.readers.get_mut(&one.topic) {
            reader.pause(one.partition, is_paused);
        }
    }

    /// Is a commit under way?
    pub fn is_committing(&self) -> bool {
        self.membership.stage == Stage::Stable && self.offsets.is_committing()
    }

    /// Commits what was read if it does so by itself, then leaves the group. [`GroupConsumer::is_closed`] says when that is
    /// done.
    pub fn close(&mut self, now: Instant, out: &mut Outputs) {
        if !std::mem::replace(&mut self.is_closing, true) {
            // A commit before a rebalance may be under way, and a cooperative member has read on since (KIP-429).
            self.last_commit_until = None;
            self.pump(now, out);
        }
    }

    /// Has it left?
    pub fn is_closed(&self) -> bool {
        self.is_closing && self.membership.stage == Stage::Gone
    }

    fn go_on_closing(&mut self, now: Instant, out: &mut Outputs) {
        let has_left = matches!(self.membership.stage, Stage::Leaving | Stage::Gone);
        // Who was told just now that it is no member has nothing to commit any more.
        let is_lost = std::mem::take(&mut self.membership.is_lost);
        if !has_left && (is_lost || self.is_last_commit_over(CLOSE_TIMEOUT, now)) {
            self.give_up(is_lost, out);
            self.membership.leave(&mut self.coordinator, now, out);
        }
    }

    /// Does what the group wants (`ConsumerCoordinator.poll`).
    fn follow_group(&mut self, now: Instant, out: &mut Outputs) {
        if std::mem::take(&mut self.membership.is_lost) {
            self.give_up(true, out);
        }
        if self.membership.is_given && self.may_take_over(now) {
            (self.membership.is_given, self.last_commit_until) = (false, None);
            self.take_over(now, out);
        }
        if self.membership.wants_to_join(&self.coordinator)
            && self.coordinator.ready(now, out)
            && self.is_last_commit_over(self.config.max_poll_interval, now)
        {
            if !self.is_cooperative() {
                self.give_up(false, out);
            }
            self.last_commit_until = None;
            self.membership.join(&self.owned, &mut self.coordinator, now, out);
        }
    }

    /// Before the member gives up what it reads it commits how far it has got (`onJoinPrepare`). Meanwhile nothing is delivered
    /// that would not be in that commit (KAFKA-14196).
    fn is_last_commit_over(&mut self, timeout: Duration, now: Instant) -> bool {
        if self.last_commit_until.is_none() {
            if self.config.enable_auto_commit {
                self.commit_positions();
            }
            self.last_commit_until = Some(now + timeout);
        }
        !self.is_committing() || self.last_commit_until.is_some_and(|until| until <= now)
    }

    /// Is everything committed that it has read of what it must give up now? In the classic protocol that is seen to before it
    /// joins.
    fn may_take_over(&mut self, now: Instant) -> bool {
        self.membership.remote.is_none()
            || self.owned.is_subset(&self.membership.last.partitions)
            || self.is_last_commit_over(self.config.max_poll_interval, now)
    }

    /// Takes over the share that it was given: reads on what it has, looks up where to begin with the rest.
    fn take_over(&mut self, now: Instant, out: &mut Outputs) {
        let share = self.membership.last.clone();
        let (group, partitions) = (self.group.clone(), share.partitions.iter().cloned().collect());
        out.history.push(HistoryEvent::GroupAssigned { group, generation: share.generation, partitions });
        let revoked: Vec<TopicPartition> = self.owned.difference(&share.partitions).cloned().collect();
        revoked.iter().for_each(|one| self.stop(one));
        // Others can be given what it had when it has said that it is over (KIP-429).
        self.membership.took_over(!revoked.is_empty(), now);
        share.partitions.difference(&self.owned).for_each(|one| self.offsets.look_up(one.clone()));
        (self.owned, self.has_share) = (share.partitions, true);
        self.remember_metadata();
        self.commit_at = now + self.config.auto_commit_interval;
    }

    /// Reads nothing any more.
    fn give_up(&mut self, is_lost: bool, out: &mut Outputs) {
        let is_saved = !self.offsets.is_committing();
        for one in std::mem::take(&mut self.owned) {
            self.stop(&one);
        }
        self.last_commit_until = None;
        if std::mem::take(&mut self.has_share) {
            let group = self.group.clone();
            out.history.push(HistoryEvent::GroupRevoked { group, is_lost, is_saved });
        }
    }

    fn start(&mut self, one: &TopicPartition, place: Option<(Offset, LeaderEpoch)>, out: &mut Outputs) {
        if let Some(reader) = self.readers.get_mut(&one.topic) {
            reader.start(one.partition, place, out);
            reader.pause(one.partition, self.paused.contains_key(one));
            if self.paused.get(one) == Some(&true) {
                out.history.push(HistoryEvent::LeftPaused { partition: one.clone() });
            }
        }
    }

    fn stop(&mut self, one: &TopicPartition) {
        self.offsets.drop(one);
        if let Some(reader) = self.readers.get_mut(&one.topic) {
            reader.stop(one.partition);
        }
    }

    fn auto_commit(&mut self, now: Instant) {
        if self.config.enable_auto_commit && self.commit_at <= now {
            self.commit_at = now + self.config.auto_commit_interval;
            self.commit_positions();
        }
    }

    fn commit_positions(&mut self) {
        if self.renews_offsets {
            self.offsets.forget_saved(|_| true);
        }
        let positions = self.readers.values().flat_map(Consumer::positions);
        self.offsets.commit(positions.map(|(partition, offset, epoch)| (partition, (offset, epoch))));
    }

    /// Do members keep what they read while the group rebalances? Only if every assignor that they might be asked to use can
    /// do that.
    fn is_cooperative(&self) -> bool {
        self.config.assignors.iter().all(|one| *one == Assignor::CooperativeSticky)
    }

    fn busy_until(&self) -> Option<Instant> {
        self.busy_since.map(|since| since + self.config.max_poll_interval)
    }

    /// When the consumer wants `Input::TimerDue`.
    pub fn next_deadline(&self) -> Option<Instant> {
        let is_member = self.membership.stage == Stage::Stable;
        let own = [
            (is_member && self.config.enable_auto_commit).then_some(self.commit_at),
            is_member.then(|| self.busy_until()).flatten(),
            self.membership.next_deadline(),
            self.last_commit_until,
        ];
        let own = own.into_iter().flatten().filter(|at| *at > self.now).min();
        let readers = self.readers.values().map(Consumer::next_deadline).fold(None, earliest);
        earliest(earliest(own, readers), self.coordinator.next_deadline(self.membership.patience(), self.now))
    }
}
