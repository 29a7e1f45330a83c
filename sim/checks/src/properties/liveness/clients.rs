//! Liveness checks of producers and consumer groups.
//!
//! - `groups-converge` (L-G1): every partition of a group is consumed, and consumed offsets are committed.
//! - `writes-resolve` (L-P4): every send is either acknowledged or failed.

use broker::collections::VecMap;
use broker::ids::{Offset, TopicPartition};
use broker::time::Instant;
use broker::trace::{Observation, PartitionSnapshot};
use broker::wire::ClientError;
use plan::HostId;
use plan::history::HistoryEvent;
use plan::trace::{EventData, StopKind, TraceEvent, WorldEvent};
use state::{EndOfRun, Model, ModelStep, PartitionKey, PartitionStep, effective_min_isr};

use super::{Conditions, GRACE_PERIOD, partitions};
use crate::anomaly::{Anomaly, AnomalyKind, ReaderClass, Subject};
use crate::{Check, Findings, Interest};

/// A group's progress on one partition.
#[derive(Debug, Default)]
struct Progress {
    /// The offset after the last record delivered since the partition's last assignment or position change,
    /// and the time of that delivery.
    read: (Offset, Instant),
    /// The highest offset that a member knows to be committed, from an OffsetCommit response or, if that was
    /// lost, from the next owner's OffsetFetch response.
    committed: Offset,
    /// The last offset that a coordinator accepted, and when. Its response may still be in flight.
    accepted: (Offset, Instant),
}

/// Checks that at the end every partition of a group's topics is assigned to exactly one running member, if
/// any member is running, and that the group has committed everything it has read since the partition's last
/// assignment or position change. A member that starts at the log end through `auto.offset.reset=latest`,
/// after its predecessor was removed without committing, has nothing to commit. Source: L-G1.
///
/// Limit (ZooKeeper mode): in a migration, `groups-converge` has a rare false alarm. It fails if a
/// coordinator that has just restarted refuses a member's last commit with UNKNOWN_TOPIC_OR_PARTITION, which
/// a real client retries.
#[derive(Debug, Default)]
pub struct GroupsConverge {
    /// Each member's assignment, and the time since which it has had it.
    assignments: VecMap<HostId, (Instant, Vec<TopicPartition>)>,
    /// The creation time of each log.
    created_at: VecMap<usize, Instant>,
    /// The time at which each log regained enough in-sync replicas for writes. Before that, a coordinator
    /// could persist nothing in it.
    writable_since: VecMap<usize, Instant>,
    /// The time at which the first member of each group started.
    started_at: VecMap<String, Instant>,
    progress: VecMap<(String, PartitionKey), Progress>,
}

impl GroupsConverge {
    /// Starts the clock of a transactional member at the first event about its transactional id, because it
    /// joins only after it has a producer id.
    fn start_join_timer(&mut self, transactional_id: &str, now: Instant, model: &Model) {
        for producer in model.config().producers_with_id(transactional_id) {
            self.assignments.entry(producer.host).or_insert((now, Vec::new()));
        }
    }

    fn progress_of(
        &mut self,
        host: HostId,
        partition: &TopicPartition,
        model: &Model,
    ) -> Option<&mut Progress> {
        let group = model.config().group_of(host)?.to_owned();
        Some(self.progress.entry((group, model.key_of(partition))).or_default())
    }

    fn reset_progress(&mut self, host: HostId, partition: &TopicPartition, model: &Model) {
        if let Some(progress) = self.progress_of(host, partition, model) {
            progress.read = (0, model.now());
        }
    }

    fn committed(&mut self, host: HostId, partition: &TopicPartition, offset: Offset, model: &Model) {
        let progress = self.progress_of(host, partition, model);
        if let Some(progress) = progress {
            progress.committed = progress.committed.max(offset);
        }
    }

    /// Counts the members that own each partition. One that has exceeded its poll interval counts only if it has no
    /// successor.
    fn count_owners(
        &self,
        members: &[HostId],
        spec: &state::GroupSpec,
        model: &Model,
    ) -> VecMap<&TopicPartition, usize> {
        let mut owners: VecMap<&TopicPartition, usize> = VecMap::new();
        for (member, (_, assigned)) in
            members.iter().filter_map(|member| Some((*member, self.assignments.get(member)?)))
        {
            let count = usize::from(!model.exceeds_poll_interval(member, spec));
            for partition in assigned.iter() {
                *owners.entry(partition).or_default() += count;
            }
        }
        for count in owners.values_mut() {
            *count = (*count).max(1);
        }
        owners
    }

    /// Restarts the clock of a member that has waited for a send since its last poll. It learns only at its next
    /// poll that it has lost its partitions (KIP-62).
    fn on_send_failed(&mut self, host: HostId, step: &ModelStep, model: &Model) {
        if step.sent_at >= Some(model.client(host).polled_at)
            && let Some((since, _)) = self.assignments.get_mut(&host)
        {
            *since = model.now().max(*since);
        }
    }

    /// Forgets the reads of a member that commits manually, if a fault has made its commit fail. Its application
    /// commits again only after further records.
    fn on_commit_failed(&mut self, host: HostId, error: ClientError, model: &Model) {
        let group = model.config().group_of(host).map(|group| &model.config().groups[group]);
        let read_at = model.client(host).polled_at;
        if group.is_some_and(|group| group.commit_interval.is_zero())
            && error.code().is_some_and(|code| model.client(host).was_injected(code, read_at))
            && let Some((_, assigned)) = self.assignments.get(&host).cloned()
        {
            for partition in assigned.iter() {
                self.reset_progress(host, partition, model);
            }
        }
    }

    /// Returns the time by which the group must know of a partition. Members fetch metadata when they start,
    /// and periodically after that.
    fn known_at(&self, group: &str, log: usize, model: &Model) -> Instant {
        let created_at = self.created_at.get(&log).copied().unwrap_or(Instant::ZERO);
        let is_later = self.started_at.get(group).is_some_and(|started_at| *started_at < created_at);
        if is_later { created_at + model.config().groups[group].partition_discovery_time } else { created_at }
    }

    /// Returns the time since which the group's coordinator has been able to persist state.
    fn coordinator_ready_at(&self, group: &str, model: &Model) -> Instant {
        let Some(offsets_log) = model.offsets_log(group) else { return Instant::ZERO };
        let since =
            |known: &VecMap<usize, Instant>| known.get(&offsets_log).copied().unwrap_or(Instant::ZERO);
        since(&self.created_at)
            .max(since(&self.writable_since))
            .max(model.log(offsets_log).progress.resumed_at)
            .max(model.coordinators_loaded_at(&model.config().groups[group].members))
    }

    /// Describes the offsets of a partition that a group has read but not committed, with the time since
    /// which it could have committed them.
    fn uncommitted_reads(
        &self,
        group: &str,
        partition: &TopicPartition,
        model: &Model,
    ) -> Option<(Instant, String)> {
        let Progress { read, committed, accepted } =
            self.progress.get(&(group.to_owned(), model.key_of(partition)))?;
        let spec = &model.config().groups[group];
        let due = read.1.max(self.coordinator_ready_at(group, model))
            + spec.processing.max_time
            + spec.commit_interval;
        let due = if accepted.0 >= read.0 { due.max(accepted.1) } else { due };
        let description = format!(
            "group {group} has read {partition} up to offset {} but committed only offset {committed}",
            read.0
        );
        if *committed >= read.0 {
            return None;
        }
        Some((due, description))
    }
}

/// Returns whether a member may still wait for the response to a JoinGroup request that a fault has lost. The
/// settle phase waits for such a member only if there are records to read.
fn may_await_lost_join(group: &state::GroupSpec, model: &Model) -> bool {
    group.has_classic_members
        && model.disturbed_for(group.rebalance_timeout + GRACE_PERIOD, &group.members).is_some()
}

/// Returns whether the partition has a leader and enough in-sync replicas for `acks=all`.
fn accepts_writes(state: &PartitionSnapshot) -> bool {
    state.leader.is_some() && state.isr.len() >= effective_min_isr(state)
}

impl Check for GroupsConverge {
    fn interest(&self) -> Interest {
        Interest::GROUP_CLIENT
            .and(Interest::GROUP)
            .and(Interest::STARTED)
            .and(Interest::STOPPED)
            .and(Interest::READS)
            .and(Interest::FAILED)
            .and(Interest::METADATA)
            .and(Interest::OTHER_NODE)
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, _findings: &mut Findings) {
        if let Some(PartitionStep { log, before, .. }) = &step.partition {
            // The metadata names a stopped leader until a controller has fenced it.
            let has_stopped = |leader| model.host_of(leader).is_some_and(|host| !model.is_running(host));
            match before {
                None => _ = self.created_at.insert(*log, event.at),
                Some(before) if !accepts_writes(before) || before.leader.is_some_and(has_stopped) => {
                    _ = self.writable_since.insert(*log, event.at)
                }
                Some(_) => {}
            }
        }
        if let EventData::Node(Observation::OffsetCommitAccepted { group, partition, offset, .. }) =
            &event.data
        {
            let progress = self.progress.get_mut(&(group.to_string(), model.key_of(partition)));
            if let Some(progress) = progress {
                progress.accepted = (*offset, event.at);
            }
        }
        if let EventData::Node(Observation::TransactionChanged { transactional_id, .. }) = &event.data {
            self.start_join_timer(transactional_id, event.at, model);
        }
        let Some(host) = event.host else { return };
        let assigned = match &event.data {
            EventData::Client(HistoryEvent::GroupAssigned { partitions, .. }) => partitions.clone(),
            EventData::Client(HistoryEvent::GroupRevoked { .. }) => Vec::new(),
            EventData::Client(HistoryEvent::Failed { .. }) => return self.on_send_failed(host, step, model),
            EventData::Client(HistoryEvent::CommitFailed { error }) => {
                return self.on_commit_failed(host, *error, model);
            }
            EventData::World(WorldEvent::Started { .. }) => {
                if let Some(group) = model.config().group_of(host) {
                    self.started_at.entry(group.to_owned()).or_insert(event.at);
                }
                return;
            }
            EventData::World(WorldEvent::Stopped { kind }) if *kind != StopKind::End => {
                if let Some(group) = model.config().group_of(host) {
                    // The member stays in the group for one session, and so may its previous incarnation.
                    let kept_until = event.at + model.config().groups[group].session_timeout.1 * 2;
                    self.assignments.insert(host, (kept_until, Vec::new()));
                }
                return;
            }
            EventData::Client(HistoryEvent::Polled { partition, records, .. }) => {
                let next = records.last().map_or(0, |(offset, _)| offset + 1);
                let progress = self.progress_of(host, partition, model);
                if let Some(progress) = progress {
                    progress.read = (next, event.at);
                }
                return;
            }
            EventData::Client(HistoryEvent::Positioned { partition, .. }) => {
                self.reset_progress(host, partition, model);
                return;
            }
            EventData::Client(HistoryEvent::OffsetsCommitted { offsets, .. }) => {
                for (partition, offset) in offsets.iter() {
                    self.committed(host, partition, *offset, model);
                }
                return;
            }
            EventData::Client(HistoryEvent::OffsetsFetched { offsets, .. }) => {
                for (partition, offset) in offsets.iter() {
                    match offset {
                        Some(offset) => self.committed(host, partition, *offset, model),
                        // The member has given up its position, and gets a new one only from the partition's leader.
                        None => self.reset_progress(host, partition, model),
                    }
                }
                return;
            }
            _ => return,
        };
        let before =
            self.assignments.insert(host, (event.at, assigned.clone())).map(|(_, assigned)| assigned);
        // A new owner has read nothing of the partition yet, and never will if it has no eligible leader.
        let is_new = |partition: &&TopicPartition| !before.iter().flatten().any(|known| known == *partition);
        for partition in assigned.iter().filter(is_new) {
            self.reset_progress(host, partition, model);
        }
    }

    fn finish(&mut self, end: &EndOfRun, model: &Model, findings: &mut Findings) {
        let mut conditions = Conditions { end, model, findings };
        for (group, spec) in &model.config().groups {
            let members: Vec<HostId> =
                spec.members.iter().copied().filter(|host| model.is_running(*host)).collect();
            if members.is_empty() {
                continue;
            }
            let assignments = members.iter().filter_map(|member| self.assignments.get(member));
            let since = assignments.map(|(since, _)| *since).max().unwrap_or(Instant::ZERO);
            let since = since.max(self.coordinator_ready_at(group, model));
            let readers = self.count_owners(&members, spec, model);
            let is_subscribed = |topic: &str| spec.topics.iter().any(|known| known == topic);
            for (index, log) in partitions(model).filter(|(_, log)| is_subscribed(&log.id.partition.topic)) {
                let partition = &log.id.partition;
                let owners = readers.get(partition).copied().unwrap_or(0);
                if owners == 0
                    && log.committed.end() == 0
                    && end.at - since >= GRACE_PERIOD
                    && may_await_lost_join(spec, model)
                {
                    conditions.findings.skip(1, "a partition is empty, and the run ended before a lost JoinGroup request would time out");
                    continue;
                }
                let description = format!(
                    "{partition} is assigned to {owners} running members of group {group}, expected 1"
                );
                let since = since.max(self.known_at(group, index, model));
                let group_name = || group.as_str().into();
                let scopes = || {
                    [Subject::Group(group_name()), Subject::Reads(index, ReaderClass::Group(group_name()))]
                        .map(|subject| subject.at(Offset::MAX - 1))
                        .to_vec()
                };
                for problem in [
                    (owners != 1).then_some((since, description)),
                    self.uncommitted_reads(group, partition, model),
                ] {
                    let scopes = if problem.is_some() { scopes() } else { Vec::new() };
                    conditions.require_within(GRACE_PERIOD, Some(index), problem, scopes);
                }
            }
        }
    }
}

/// Checks that at the end no running producer has records in flight. Source: L-P4, `delivery.timeout.ms`.
#[derive(Debug, Default)]
pub struct WritesResolve;

impl Check for WritesResolve {
    fn interest(&self) -> Interest {
        Interest::NOTHING
    }

    fn finish(&mut self, end: &EndOfRun, model: &Model, findings: &mut Findings) {
        let mut conditions = Conditions { end, model, findings };
        for (host, client) in model.clients().filter(|(_, client)| client.newest.is_some()) {
            let (records, group) = (client.in_flight, model.config().group_of(host));
            let description =
                format!("{} still waits for the outcome of {records} produced records", model.name(host));
            let subjects =
                [Subject::Client(host)].into_iter().chain(group.map(|group| Subject::Group(group.into())));
            let scopes = subjects.map(Subject::whole).collect();
            let producer = model.config().producers.iter().find(|producer| producer.host == host);
            // The settle phase has stopped waiting for this producer, so its records will not be written in
            // this run.
            if let Some(producer) = producer
                && records > 0
                && group.is_none()
                && end.is_drained
            {
                conditions.findings.anomaly(
                    Anomaly::new(AnomalyKind::Unresolved, scopes, description)
                        .in_topic(&producer.topic)
                        .with_record_count(records),
                );
            } else {
                let problem = (records > 0).then_some((client.active_at, description));
                conditions.require_within(GRACE_PERIOD, None, problem, scopes);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use broker::time::Duration;

    use super::*;
    use crate::fixture::*;
    use crate::properties::group::fixture::group_config;

    mod groups_converge {
        use super::*;

        fn outcome(assigned: Vec<broker::ids::TopicPartition>) -> Outcome {
            let mut trace = TraceBuilder::started(group_config());
            trace.owns(1, assigned);
            trace.verdict_after(60_000, "groups-converge").outcome()
        }

        #[test]
        fn a_partition_with_a_reader_is_accepted() {
            assert_eq!(outcome(vec![partition()]), Outcome::Held);
        }

        #[test]
        fn l_g1_a_partition_without_a_reader_is_rejected() {
            assert_eq!(outcome(Vec::new()), Outcome::Violated);
        }

        #[test]
        fn a_member_that_starts_at_the_log_end_has_nothing_to_commit_until_it_reads() {
            for (reads_on, wanted) in [(false, Outcome::Held), (true, Outcome::Violated)] {
                let mut trace = TraceBuilder::started(group_config());
                trace.owns(1, vec![partition()]).poll(0, values(0..3)).positioned(3);
                if reads_on {
                    trace.poll(3, values(3..4));
                }
                assert_eq!(trace.verdict_after(60_000, "groups-converge").outcome(), wanted);
            }
        }

        #[test]
        fn a_commit_that_fails_without_a_fault_is_still_expected() {
            let mut trace = TraceBuilder::started(group_config());
            let error = broker::wire::ErrorCode::TopicAuthorizationFailed.into();
            trace
                .owns(1, vec![partition()])
                .poll(0, values(0..3))
                .client(CONSUMER, HistoryEvent::CommitFailed { error });
            assert_eq!(trace.verdict_after(60_000, "groups-converge").outcome(), Outcome::Violated);
        }

        #[test]
        fn a_second_owner_is_accepted_only_during_a_poll_that_exceeds_its_interval() {
            use Outcome::{Held, Violated};
            for (age_ms, is_done, wanted) in [
                (59_000, false, Violated),
                (61_000, false, Held),
                (61_000, true, Violated),
                (91_000, false, Violated),
            ] {
                let mut config = group_config();
                let group = config.groups.values_mut().next().unwrap();
                let fix = plan::Fix::Other(String::new());
                let (setting, limit) =
                    (plan::Misconfiguration { reason: String::new(), fix }, Duration::from_secs(60));
                group.processing.slow_polls = vec![plan::SlowPoll {
                    host: HostId(CONSUMER),
                    limit,
                    awaits_session: false,
                    repeats: false,
                    setting,
                }];
                group.members = vec![HostId(CONSUMER), HostId(PRODUCER)];
                group.processing.max_time = Duration::from_secs(90);
                let mut trace = TraceBuilder::started(config);
                let successor = HistoryEvent::GroupAssigned {
                    group: crate::properties::group::fixture::GROUP.into(),
                    generation: 2,
                    partitions: vec![partition()],
                };
                trace.owns(1, vec![partition()]).client(PRODUCER, successor).poll(0, values(0..3));
                if is_done {
                    trace.client(
                        CONSUMER,
                        HistoryEvent::Processed { partition: partition(), offsets: (0, 3) },
                    );
                }
                let settle = trace.end();
                trace.wait(age_ms).send(values(3..4));
                let end = EndOfRun { at: trace.at(), ..settle };
                assert_eq!(trace.verdict_at(&end, "groups-converge").outcome(), wanted, "{age_ms} {is_done}");
            }
        }

        #[test]
        fn a_member_that_has_given_up_its_position_has_nothing_to_commit() {
            for (fetched, wanted) in [(None, Outcome::Held), (Some(1), Outcome::Violated)] {
                let mut trace = TraceBuilder::started(group_config());
                trace.owns(1, vec![partition()]).poll(0, values(0..3)).offset_fetched(Instant::ZERO, fetched);
                assert_eq!(trace.verdict_after(60_000, "groups-converge").outcome(), wanted, "{fetched:?}");
            }
        }

        #[test]
        fn a_new_owner_has_nothing_to_commit_until_it_reads() {
            for (is_taken_over, wanted) in [(true, Outcome::Held), (false, Outcome::Violated)] {
                let mut trace = TraceBuilder::started(group_config());
                trace.owns(1, vec![partition()]).poll(0, values(0..3));
                if is_taken_over {
                    trace.owns(2, Vec::new());
                }
                trace.owns(3, vec![partition()]);
                assert_eq!(trace.verdict_after(60_000, "groups-converge").outcome(), wanted);
            }
        }

        #[test]
        fn a_commit_gets_a_grace_period_after_the_offsets_log_was_unwritable() {
            for (age_ms, wanted) in [(5_000, Outcome::Held), (30_000, Outcome::Violated)] {
                let mut trace = TraceBuilder::started(group_config());
                trace.coordinate(0).owns(1, vec![partition()]).poll(0, values(0..3));
                trace.elect_coordinator(None, 1);
                let settle = trace.end();
                trace.wait(60_000).elect_coordinator(Some(0), 2).wait(age_ms);
                let end = EndOfRun { at: trace.at(), ..settle };
                assert_eq!(trace.verdict_at(&end, "groups-converge").outcome(), wanted, "{age_ms}");
            }
        }

        /// The offsets topic needs as many brokers as it has replicas. Found by the random plan
        /// any-810005247.
        #[test]
        fn a_group_gets_a_grace_period_after_its_offsets_log_is_created() {
            for (age_ms, wanted) in [(5_000, Outcome::Held), (30_000, Outcome::Violated)] {
                let mut trace = TraceBuilder::started(group_config());
                let settle = trace.owns(1, Vec::new()).end();
                trace.wait(60_000).coordinate(0).wait(age_ms);
                let end = EndOfRun { at: trace.at(), ..settle };
                assert_eq!(trace.verdict_at(&end, "groups-converge").outcome(), wanted, "{age_ms}");
            }
        }

        /// The coordinator's followers wait for responses that never arrive. Found by the random plan
        /// any-640026907.
        #[test]
        fn a_commit_gets_a_grace_period_after_replication_stalled() {
            for (age_ms, wanted) in [(5_000, Outcome::Held), (30_000, Outcome::Violated)] {
                let mut trace = TraceBuilder::started(group_config());
                trace.coordinate(0).owns(1, vec![partition()]).poll(0, values(0..3));
                let settle = trace.end();
                trace.persist_group(60_000).wait(age_ms);
                let end = EndOfRun { at: trace.at(), ..settle };
                assert_eq!(trace.verdict_at(&end, "groups-converge").outcome(), wanted, "{age_ms}");
            }
        }

        #[test]
        fn a_new_partition_gets_a_grace_period_to_be_assigned() {
            for (age_ms, notices_s, wanted) in [
                (5_000, 0, Outcome::Held),
                (30_000, 0, Outcome::Violated),
                (30_000, 300, Outcome::Held),
                (330_000, 300, Outcome::Violated),
            ] {
                let mut config = group_config();
                let spec = config.groups.values_mut().next().expect("the fixture has a group");
                spec.partition_discovery_time = Duration::from_secs(notices_s);
                let mut trace = TraceBuilder::with(config);
                // The member knows of fewer partitions than exist when it gets its first assignment.
                trace.world(CONSUMER, WorldEvent::Started { incarnation: 0 });
                let settle = trace.end();
                trace.wait(60_000).elect(Some(0), 0, &[0, 1, 2]).owns(1, Vec::new()).wait(age_ms);
                let end = EndOfRun { at: trace.at(), ..settle };
                assert_eq!(
                    trace.verdict_at(&end, "groups-converge").outcome(),
                    wanted,
                    "{age_ms} {notices_s}"
                );
            }
        }

        #[test]
        fn an_accepted_commit_gets_a_grace_period_for_its_response() {
            for (offset, age_ms, wanted) in
                [(3, 5_000, Outcome::Held), (3, 30_000, Outcome::Violated), (2, 5_000, Outcome::Violated)]
            {
                let mut trace = TraceBuilder::started(group_config());
                trace.owns(1, vec![partition()]).poll(0, values(0..3));
                let settle = trace.end();
                trace.wait(60_000).accepted("a", 1, offset).wait(age_ms);
                let end = EndOfRun { at: trace.at(), ..settle };
                assert_eq!(trace.verdict_at(&end, "groups-converge").outcome(), wanted, "{offset} {age_ms}");
            }
        }

        #[test]
        fn l_g1_consumed_offsets_must_be_committed_by_the_end() {
            for (committed, wanted) in [(3, Outcome::Held), (2, Outcome::Violated)] {
                let mut trace = TraceBuilder::started(group_config());
                trace.owns(1, vec![partition()]).poll(0, values(0..3)).commit_acked(committed);
                assert_eq!(trace.verdict_after(60_000, "groups-converge").outcome(), wanted);
            }
            let mut trace = TraceBuilder::started(group_config());
            let now = trace.owns(1, vec![partition()]).poll(0, values(0..3)).at();
            trace.offset_fetched(now, Some(3));
            let result = trace.verdict_after(60_000, "groups-converge").outcome();
            assert_eq!(result, Outcome::Held, "the response to the commit was lost");
        }
    }

    mod writes_resolve {
        use super::*;

        fn outcome(acked: u64) -> Outcome {
            let mut trace = TraceBuilder::started(config());
            for value in values(1..4) {
                trace.client(PRODUCER, HistoryEvent::Sent { partition: partition(), values: value.into() });
            }
            trace.ack(0, values(1..acked + 1));
            trace.verdict_after(60_000, "writes-resolve").outcome()
        }

        #[test]
        fn records_with_a_known_outcome_are_accepted() {
            assert_eq!(outcome(3), Outcome::Held);
        }

        #[test]
        fn l_p4_a_record_without_an_outcome_is_rejected() {
            assert_eq!(outcome(2), Outcome::Violated);
        }
    }
}
