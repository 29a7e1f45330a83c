//! One line per fact: event, time, node, what.

use std::sync::Arc;

use broker::ids::{NodeId, TopicPartition};
use broker::trace::{BatchFact, Election, MemberFact, MetadataFact, Observation, PartitionFact, QuorumRole};
use reports::model::Step;

use crate::check::record_name;
use crate::history::{Acks, HistoryEvent, PositionReason, StreamEvent, Value};
use crate::plan::{HostId, Plan};
use crate::trace::{Committed, CrashMode, Fact, StopKind, TraceEvent, WorldFact};

/// How much of a trace is printed.
#[derive(std::fmt::Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
pub enum TraceLevel {
    /// Nothing but the result.
    Off,
    /// Faults, elections, ISR changes, truncations, client failures.
    Info,
    /// Also every append, high-watermark move and acknowledgement.
    Debug,
}

/// Prints the facts of one run, in order.
pub struct Printer<'a> {
    plan: &'a Plan,
    level: TraceLevel,
    committed: Committed,
}

impl<'a> Printer<'a> {
    /// Nothing is printed yet.
    pub fn new(plan: &'a Plan, level: TraceLevel) -> Printer<'a> {
        Printer { plan, level, committed: Committed::default() }
    }

    /// The line of the next fact; `None` if this much trace does not show it.
    pub fn line(&mut self, event: &TraceEvent) -> Option<String> {
        let Step { event, t_us, node, what, .. } = self.step(event)?;
        Some(format!("{event:>9} {:>11}  {node:<14} {what}\n", reports::time::seconds(t_us)))
    }

    /// The same as a report tells an event.
    pub fn step(&mut self, event: &TraceEvent) -> Option<Step> {
        let what = self.words(event)?;
        Some(Step::new(event.event, event.at.0, &super::node(self.plan, event.host), &what))
    }

    /// The same without event, time and machine.
    pub fn words(&mut self, event: &TraceEvent) -> Option<String> {
        let (mut from, what) = match &event.fact {
            Fact::World(fact) => world(self.plan, fact),
            Fact::Node(fact) => node(fact),
            Fact::Client(fact) => client(self.plan, fact),
        };
        if let Fact::Node(Observation::MetadataCommitted { offset, .. }) = &event.fact
            && !self.committed.is_news(*offset)
        {
            from = Debug;
        }
        (from <= self.level).then_some(what)
    }
}

use self::TraceLevel::{Debug, Info};

fn world(plan: &Plan, fact: &WorldFact) -> (TraceLevel, String) {
    let names =
        |hosts: &[HostId]| hosts.iter().map(|host| plan.host_name(*host)).collect::<Vec<_>>().join(", ");
    let what = match fact {
        WorldFact::Started { incarnation: 0 } => return (Debug, "boots".to_owned()),
        WorldFact::Started { incarnation } => format!("boots again ({incarnation})"),
        WorldFact::Stopped { kind: StopKind::End } => return (Debug, "ends with the run".to_owned()),
        WorldFact::Stopped { kind: StopKind::Crash(CrashMode::Process) } => "crash, process".to_owned(),
        WorldFact::Stopped { kind: StopKind::Crash(CrashMode::Power) } => "crash, power".to_owned(),
        WorldFact::Stopped { kind: StopKind::Crash(CrashMode::Wipe) } => "crash, disk replaced".to_owned(),
        WorldFact::Stopped { kind: StopKind::Halt { reason } } => format!("halts: {reason}"),
        WorldFact::Stopped { kind: StopKind::Panic { message } } => format!("PANIC: {message}"),
        WorldFact::LogDirWiped { logs } => format!("a log directory with {} logs is replaced", logs.len()),
        WorldFact::SyncsLost | WorldFact::SyncsLostOf { .. } => {
            "the disk had not synced what it said".to_owned()
        }
        WorldFact::BatchDamaged { log, batch, .. } => format!("{log} is damaged: {}", short(batch)),
        WorldFact::DiskLost { bytes, entries } => {
            format!("disk lost {bytes} unsynced bytes and {entries} directory entries")
        }
        WorldFact::Paused => "paused".to_owned(),
        WorldFact::Resumed => "resumed".to_owned(),
        WorldFact::FaultFired { id, n, what, targets, .. } if targets.is_empty() => {
            format!("FAULT {id}#{n}: {what}")
        }
        WorldFact::FaultFired { id, n, what, targets, .. } => {
            format!("FAULT {id}#{n}: {what} [{}]", names(targets))
        }
        WorldFact::MessageHeld { fault, message, from, to } => {
            format!("fault {fault} holds: {message}, {} -> {}", plan.host_name(*from), plan.host_name(*to))
        }
        WorldFact::MessageDropped { fault, message, from, to } => {
            format!("fault {fault} drops: {message}, {} -> {}", plan.host_name(*from), plan.host_name(*to))
        }
        WorldFact::FaultHealed { id, n } => format!("fault {id}#{n} is over"),
        WorldFact::PhaseStarted { name } => format!("phase {name}"),
    };
    (Info, what)
}

fn node(fact: &Observation) -> (TraceLevel, String) {
    match fact {
        Observation::LogOpened { log, log_start, log_end, high_watermark, .. } => {
            (Debug, format!("{log} opened: {log_start}..{log_end} hw {high_watermark}"))
        }
        Observation::LogCreated { log } => (Debug, format!("{log} created")),
        Observation::LogDeleted { log } => (Debug, format!("{log} deleted")),
        Observation::Appended { log, role, batch } => {
            (Debug, format!("{log} append {role:?} {}", short(batch)))
        }
        Observation::Truncated { log, from, to, reason } => {
            (Info, format!("{log} truncated {from} -> {to} ({reason:?})"))
        }
        Observation::Flushed { log, up_to } => (Debug, format!("{log} durable up to {up_to}")),
        Observation::HighWatermark { log, from, to, log_end, leader, .. } => {
            let role = if leader.is_some() { "leader" } else { "follower" };
            (Debug, format!("{log} hw {from} -> {to} leo {log_end} ({role})"))
        }
        Observation::LogStartAdvanced { log, from, to } => {
            (Info, format!("{log} starts at {to}, no longer at {from}"))
        }
        Observation::SegmentsExpired { log, segments } => {
            (Debug, format!("{log} retention takes {} segments", segments.len()))
        }
        Observation::CleaningBegan { log, to, .. } => (Debug, format!("{log} cleaning below {to} begins")),
        Observation::SegmentCleaned { log, from, to, records, .. } => {
            (Info, format!("{log} compacted: {} records stay of {from}..{to}", records.len()))
        }
        Observation::Cleaning { log, step } => (Debug, format!("{log} cleaning: {step:?}")),
        Observation::Uncleanable { log, reason } => (Info, format!("{log} cannot be compacted: {reason}")),
        Observation::LogDirFailed { path, reason, .. } => (Info, format!("{path} is offline: {reason}")),
        Observation::LogCopied { log, path } => (Debug, format!("{log} is copied to {path}")),
        Observation::LogMoved { log, path } => (Info, format!("{log} lies in {path} now")),
        Observation::FoundCompacted { log, .. } => (Debug, format!("{log} has been compacted")),
        Observation::ProducerStates { log, log_end, states } => {
            (Debug, format!("{log} knows {} producers below {log_end}", states.len()))
        }
        Observation::FetcherChanged { log, leader_epoch, leader } => {
            let from = leader.map_or("nobody".to_owned(), |NodeId(id)| id.to_string());
            (Debug, format!("{log} fetches from {from}: epoch {leader_epoch}"))
        }
        Observation::BecameLeader { log, leader_epoch, partition_epoch, epoch_start } => (
            Info,
            format!(
                "{log} leads: epoch {leader_epoch} from {epoch_start}, partition epoch {partition_epoch}"
            ),
        ),
        Observation::BecameFollower { log, leader_epoch, leader } => {
            let leader = leader.map_or("nobody".to_owned(), |NodeId(id)| id.to_string());
            (Debug, format!("{log} follows {leader}: epoch {leader_epoch}"))
        }
        Observation::IsrProposed { log, from, to, .. } => {
            (Debug, format!("{log} asks for isr {} -> {}", ids(from), ids(to)))
        }
        Observation::IsrCommitted { log, partition_epoch, isr, .. } => {
            (Debug, format!("{log} knows isr {} partition epoch {partition_epoch}", ids(isr)))
        }
        Observation::QuorumRoleChanged { epoch, role, leader } => {
            let leader = leader.map_or(String::new(), |NodeId(id)| format!(", leader {id}"));
            // Everybody follows somebody: only what changes the quorum is worth a line.
            let is_news = matches!(role, QuorumRole::Candidate | QuorumRole::Leader | QuorumRole::Resigned);
            let level = if is_news { Info } else { Debug };
            (level, format!("quorum: {role:?} epoch {epoch}{leader}"))
        }
        Observation::QuorumStatePersisted { epoch, voted_for, .. } => {
            let vote = voted_for.map_or(String::new(), |NodeId(id)| format!(", vote for {id}"));
            (Debug, format!("quorum: epoch {epoch}{vote} durable"))
        }
        Observation::VoteGranted { epoch, candidate } => {
            (Debug, format!("quorum: votes for {candidate} epoch {epoch}"))
        }
        Observation::PreVoteGranted { epoch, candidate } => {
            (Debug, format!("quorum: would vote for {candidate} after epoch {epoch}"))
        }
        Observation::QuorumFetched { epoch, offset } => {
            (Debug, format!("quorum: fetches at {offset}, epoch {epoch}"))
        }
        Observation::VotersKnown { offset, voters } => {
            (Debug, format!("quorum: boots with voters {} since @{offset}", ids(voters)))
        }
        Observation::VotersChanged { offset, voters } => {
            (Info, format!("quorum: voters {} since @{offset}", ids(voters)))
        }
        Observation::SnapshotWritten { offset, epoch, .. } => {
            (Info, format!("quorum: snapshot of @{offset} written, epoch {epoch}"))
        }
        Observation::SnapshotLoaded { offset, epoch, .. } => {
            (Info, format!("quorum: snapshot of @{offset} loaded, epoch {epoch}"))
        }
        Observation::MetadataApplied { offset, digest } => {
            (Debug, format!("metadata below @{offset}: {digest:016x}"))
        }
        Observation::ControllerActive { epoch, active } => (
            Info,
            format!("controller {} epoch {epoch}", if *active { "active" } else { "no longer active" }),
        ),
        Observation::MetadataCommitted { offset, fact } => metadata(*offset, fact),
        Observation::FetchSessionPartitions { peer, session_id, session_epoch, is_leader, partitions } => {
            let side = if *is_leader { "asked by" } else { "asks" };
            let what = format!("{side} {peer} for {} partitions", partitions.len());
            (Debug, format!("{what} (session {session_id}, epoch {session_epoch})"))
        }
        Observation::GroupAssigned { group, generation, assignment } => {
            (Info, format!("group {group} generation {generation}: {}", shares(assignment)))
        }
        Observation::GroupEmpty { group } => (Info, format!("group {group} has no members")),
        Observation::HeartbeatInOtherEpoch { group, member, epoch } => (
            Debug,
            format!("group {group} accepts a heartbeat of {member} in epoch {epoch}, not its current one"),
        ),
        Observation::ProduceRejected { log, rejection } => {
            (Debug, format!("{log} rejects a batch: {}", rejection.error_name()))
        }
        Observation::SessionExpired { group } => {
            (Debug, format!("group {group}: the session of a member has expired"))
        }
        Observation::TransactionTimedOut { transactional_id } => {
            (Info, format!("transaction {transactional_id} has passed transaction.timeout.ms"))
        }
        Observation::AssignmentStands { group, assignment } => {
            (Info, format!("group {group} stays as it is: {}", shares(assignment)))
        }
        Observation::GroupTarget { group, group_epoch, assignment } => {
            (Info, format!("group {group} epoch {group_epoch} is to be: {}", shares(assignment)))
        }
        Observation::GroupMembers { group, members, .. } => {
            let member = |member: &MemberFact| match member.epoch {
                Some(epoch) => {
                    let share: Vec<_> = member.partitions.iter().map(|log| log.partition.clone()).collect();
                    format!("{} epoch {epoch}: {}", member.member, partitions(&share))
                }
                None => format!("{} is out", member.member),
            };
            let members: Vec<String> = members.iter().map(member).collect();
            (Debug, format!("group {group} has {}", members.join("; ")))
        }
        Observation::OffsetCommitAccepted { group, partition, offset, member, generation } => {
            let who = if member.is_empty() { "nobody in particular" } else { member };
            (Debug, format!("group {group} {partition} at {offset}, says {who} (generation {generation})"))
        }
        Observation::OffsetForgotten { group, partition } => {
            (Debug, format!("group {group} {partition} at nothing: that topic is deleted"))
        }
        Observation::TransactionChanged {
            transactional_id,
            producer_id,
            producer_epoch,
            state,
            partitions: written,
            ..
        } => {
            let who =
                format!("transaction {transactional_id} (producer {producer_id} epoch {producer_epoch})");
            (Debug, format!("{who} {}: {}", state.name(), partitions(written)))
        }
        Observation::FirstUndecided { log, offset } => match offset {
            Some(offset) => (Debug, format!("{log} undecided from {offset} on")),
            None => (Debug, format!("{log} nothing undecided")),
        },
        Observation::TransactionAborted { log, producer_id, first_offset, last_offset } => {
            let what = format!("{log} the transaction of producer {producer_id} since {first_offset}");
            (Debug, format!("{what} is aborted at {last_offset}"))
        }
        Observation::BrokerState { state } => (Debug, format!("broker {state}")),
        Observation::BrokerReplaced => {
            (Info, "its registration counts no more: fenced until it is restarted".to_owned())
        }
    }
}

/// Each controller applies each record; the lines say so, with the offset in the metadata log.
fn metadata(offset: i64, fact: &MetadataFact) -> (TraceLevel, String) {
    let what = match fact {
        MetadataFact::BrokerRegistered { broker, broker_epoch } => {
            return (Debug, format!("@{offset} broker {broker} registered, epoch {broker_epoch}"));
        }
        MetadataFact::BrokerUnregistered { broker } => format!("broker {broker} unregistered"),
        MetadataFact::BrokerFenced { broker } => format!("broker {broker} fenced"),
        MetadataFact::BrokerUnfenced { broker } => format!("broker {broker} unfenced"),
        MetadataFact::BrokerShuttingDown { broker } => format!("broker {broker} is shutting down"),
        MetadataFact::ConfigChanged { resource, name, value } => {
            format!("{resource}: {name} = {}", value.as_deref().unwrap_or("its default"))
        }
        MetadataFact::FeatureChanged { name, level } => format!("feature {name} at level {level}"),
        MetadataFact::TopicCreated { topic, .. } => format!("topic {topic} created"),
        MetadataFact::TopicDeleted { topic, .. } => format!("topic {topic} deleted"),
        MetadataFact::PartitionChanged { log, election, state } => {
            let word = match election {
                Election::None => "",
                Election::Clean => "elected ",
                Election::Unclean => "UNCLEAN ",
            };
            format!("{log} {word}{}", partition(state))
        }
        MetadataFact::ProducerIdsAllocated { broker, first, size } => {
            return (Debug, format!("@{offset} producer ids {first}+{size} for broker {broker}"));
        }
    };
    (Info, format!("@{offset} {what}"))
}

fn partition(state: &PartitionFact) -> String {
    let leader = state.leader.map_or("none".to_owned(), |NodeId(id)| id.to_string());
    let (epoch, version) = (state.leader_epoch, state.partition_epoch);
    let mut text = format!("leader {leader} epoch {epoch} isr {} partition epoch {version}", ids(&state.isr));
    let lists = [
        ("replicas", &state.replicas),
        ("elr", &state.elr),
        ("last known leader", &state.last_known_elr),
        ("adding", &state.adding),
        ("removing", &state.removing),
    ];
    for (word, nodes) in lists.into_iter().filter(|(_, nodes)| !nodes.is_empty()) {
        text = format!("{text} {word} {}", ids(nodes));
    }
    text
}

fn client(plan: &Plan, fact: &HistoryEvent) -> (TraceLevel, String) {
    match fact {
        HistoryEvent::Sent { partition, value } => {
            (Debug, format!("{partition} sends {}", record_name(plan, *value)))
        }
        HistoryEvent::Acked { partition, acks, base_offset, values, .. } => {
            let offset = base_offset.map_or("?".to_owned(), |offset| offset.to_string());
            let acks = match acks {
                Acks::None => "0",
                Acks::Leader => "1",
                Acks::All => "all",
            };
            (Debug, format!("{partition} acked {} at {offset} (acks {acks})", records(plan, values)))
        }
        HistoryEvent::Failed { partition, is_definite, error, setting, values } => {
            let word = if *is_definite { "failed" } else { "unknown" };
            let setting = setting.as_ref().map(|setting| format!(" ({setting})")).unwrap_or_default();
            (Info, format!("{partition} {word} {}: {error}{setting}", records(plan, values)))
        }
        HistoryEvent::Throttled { until } => (Debug, format!("is to pause until {until}")),
        HistoryEvent::Blocked { time } => (Info, format!("stood in send for {} ms", time.as_millis())),
        HistoryEvent::Refused { topic, value, error, setting, .. } => {
            (Info, format!("{topic} refused {}: {error} ({setting})", records(plan, &[*value])))
        }
        HistoryEvent::Polled { partition, records } => {
            let first = records.first().map_or(0, |(offset, _)| *offset);
            let values: Vec<Value> = records.iter().map(|(_, value)| *value).collect();
            (Debug, format!("{partition} reads {} from {first}", self::records(plan, &values)))
        }
        HistoryEvent::Positioned { partition, offset, reason } => {
            let level = if *reason == PositionReason::Start { Debug } else { Info };
            (level, format!("{partition} goes on at {offset} ({reason:?})"))
        }
        HistoryEvent::EndOffset { partition, offset } => {
            (Info, format!("{partition} ends at {offset}, it is told"))
        }
        HistoryEvent::CaughtUp { partition, offset } => (Debug, format!("{partition} caught up at {offset}")),
        HistoryEvent::Retried { partition, records: (first, last), error } => {
            (Info, format!("{partition}: retries records {} to {} after {error}", first.n(), last.n()))
        }
        HistoryEvent::OutOfSequence { partition, by, .. } => {
            (Info, format!("{partition}: broker {by} calls a sequence out of order"))
        }
        HistoryEvent::Referred { partition, replica } => {
            (Info, format!("{partition} is read from broker {replica}"))
        }
        HistoryEvent::TopicFound { topic, topic_id } => (Debug, format!("finds {topic} ({topic_id})")),
        HistoryEvent::FromOtherTopic { partition, .. } => {
            (Info, format!("delivers what it had of {partition} when that was another topic"))
        }
        HistoryEvent::TopicReplaced { topic, topic_id } => {
            (Info, format!("learns that {topic} is another topic now ({topic_id})"))
        }
        HistoryEvent::SentAgain { value, given_up } => {
            (Debug, format!("sends record {} again, as {}", given_up.n(), value.n()))
        }
        HistoryEvent::Processed { partition, offsets: (from, end) } => {
            (Debug, format!("is done with {from} to {} of {partition}", end - 1))
        }
        HistoryEvent::GroupAssigned { group, generation, partitions } => {
            (Info, format!("reads {} for {group} (generation {generation})", self::partitions(partitions)))
        }
        HistoryEvent::GroupRevoked { group, is_lost, .. } => {
            let why = if *is_lost { "it is no member any more" } else { "the group rebalances" };
            (Info, format!("reads nothing for {group}: {why}"))
        }
        HistoryEvent::LeftPaused { partition } => (Info, format!("has {partition} again, still paused")),
        HistoryEvent::GroupFenced { group, .. } => {
            (Info, format!("ends for good: {group} has another member with its group.instance.id"))
        }
        HistoryEvent::OffsetsCommitted { group, offsets } => {
            let offsets: Vec<String> =
                offsets.iter().map(|(one, offset)| format!("{one} at {offset}")).collect();
            (Debug, format!("{group} has committed {}", offsets.join(", ")))
        }
        HistoryEvent::OffsetsFetched { group, offsets, .. } => {
            let word =
                |offset: &Option<i64>| offset.map_or("nothing".to_owned(), |offset| offset.to_string());
            let offsets: Vec<String> =
                offsets.iter().map(|(one, offset)| format!("{one} at {}", word(offset))).collect();
            (Info, format!("{group} had committed {}", offsets.join(", ")))
        }
        HistoryEvent::Operated { fault, n, refused, words } => {
            let words = words.as_ref().map(|words| format!(" ({words})")).unwrap_or_default();
            let outcome =
                refused.as_ref().map_or("done".to_owned(), |error| format!("refused: {error}{words}"));
            (Info, format!("{fault}#{n}: {outcome}"))
        }
        HistoryEvent::Derived { value, from, offset } => {
            (Debug, format!("makes {} of the record at {offset} of {from}", records(plan, &[*value])))
        }
        HistoryEvent::Stream(told @ (StreamEvent::Busy(_) | StreamEvent::Holds { .. })) => {
            (Debug, told.to_string())
        }
        HistoryEvent::Stream(told) => (Info, told.to_string()),
        HistoryEvent::TransactionBegun => (Debug, "begins a transaction".to_owned()),
        HistoryEvent::TransactionEnded { is_committed } => match is_committed {
            Some(true) => (Debug, "has committed its transaction".to_owned()),
            Some(false) => (Info, "has aborted its transaction".to_owned()),
            None => (Info, "will not know whether its transaction was committed".to_owned()),
        },
    }
}

/// `p-0#17`, or `p-0#17 to p-0#19 (3 records)`.
fn records(plan: &Plan, values: &[Value]) -> String {
    match values {
        [] => "nothing".to_owned(),
        [one] => record_name(plan, *one),
        [first, .., last] => {
            let (first, last) = (record_name(plan, *first), record_name(plan, *last));
            format!("{first} to {last} ({} records)", values.len())
        }
    }
}

fn short(batch: &BatchFact) -> String {
    let kind = if batch.is_control { " control" } else { "" };
    let producer = match batch.producer_id {
        -1 => String::new(),
        id => format!(" pid {id}/{} seq {}", batch.producer_epoch, batch.base_sequence),
    };
    format!("{}..{} epoch {}{producer}{kind}", batch.base_offset, batch.last_offset, batch.leader_epoch)
}

fn shares(assignment: &[(Arc<str>, Vec<TopicPartition>)]) -> String {
    let shares = assignment.iter().map(|(member, share)| format!("{member}: {}", partitions(share)));
    shares.collect::<Vec<String>>().join("; ")
}

fn partitions(share: &[TopicPartition]) -> String {
    let names: Vec<String> = share.iter().map(ToString::to_string).collect();
    if names.is_empty() { "nothing".to_owned() } else { names.join(" ") }
}

fn ids(nodes: &[NodeId]) -> String {
    let ids: Vec<String> = nodes.iter().map(|NodeId(id)| id.to_string()).collect();
    format!("[{}]", ids.join(","))
}

#[cfg(test)]
mod tests {
    use broker::time::Instant;

    use super::*;
    use crate::language::LANGUAGE;

    #[test]
    fn a_line_tells_event_time_node_and_what() {
        let text = "format = 1\nname = \"a\"\n[cluster]\nbrokers = 1\n[[topic]]\nname = \"t\"\n";
        let parsed = LANGUAGE.parse("a.toml", text).unwrap_or_else(|report| panic!("{report}"));
        let plan = Plan::draw(&parsed, crate::seed::Seed(1)).unwrap();
        let fact = Fact::World(WorldFact::Stopped { kind: StopKind::Crash(CrashMode::Power) });
        let event = TraceEvent { event: 41, at: Instant(1_500_000), host: Some(HostId(0)), fact };
        let wanted = "       41      1.500s  broker-0       crash, power\n";
        assert_eq!(Printer::new(&plan, Info).line(&event).as_deref(), Some(wanted));
        assert_eq!(Printer::new(&plan, TraceLevel::Off).line(&event), None);
    }

    #[test]
    fn what_every_controller_repeats_is_news_once() {
        let text = "format = 1\nname = \"a\"\n[cluster]\nbrokers = 1\n[[topic]]\nname = \"t\"\n";
        let parsed = LANGUAGE.parse("a.toml", text).unwrap_or_else(|report| panic!("{report}"));
        let plan = Plan::draw(&parsed, crate::seed::Seed(1)).unwrap();
        let fact = MetadataFact::BrokerFenced { broker: NodeId(0) };
        let fact = Fact::Node(Observation::MetadataCommitted { offset: 7, fact });
        let event = TraceEvent { event: 41, at: Instant(1_500_000), host: Some(HostId(0)), fact };
        let mut printer = Printer::new(&plan, Info);
        assert!(printer.line(&event).is_some_and(|line| line.contains("broker 0 fenced")));
        assert_eq!(printer.line(&event), None);
        let mut printer = Printer::new(&plan, Debug);
        assert!(printer.line(&event).is_some() && printer.line(&event).is_some());
    }
}
