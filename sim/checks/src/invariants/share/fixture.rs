//! Constructed traces of the share group `jobs`, which reads `orders/0` with a delivery limit of 2 and locks of 30 s.

use std::ops::Range;

use broker::ids::{LogId, Offset, TopicId, TopicPartition};
use broker::log::{BatchBuilder, BatchHeader};
use broker::share::{DeadLetterDrop, ShareChange, ShareEvent, Trigger, WireError};
use broker::time::Duration;
use broker::trace::{AppendRole, LeaderView, Observation};
use broker::wire::ErrorCode;
use broker::wire::share::{AcquiredRecords, RecordState, StateBatch};
use plan::history::{HistoryEvent, ProcessingOutcome, ShareMemberEvent};
use plan::{HostId, PlannedShareGroup, PlannedShareMember, ShareWork};
use reports::model::CauseKind;
use scenarios::model::{Micros, Ppm};

use crate::Finding;
use crate::fixture::Outcome;
use crate::fixture::{CONSUMER, ConfigEdits, TraceBuilder, batch, config, log, values};

const LIMIT: i16 = 2;
pub const LOCK: Duration = Duration::from_secs(30);
pub const EARLIEST: (&str, &str) = ("share.auto.offset.reset", "earliest");
pub const DEAD_LETTERS: (&str, &str) = ("errors.deadletterqueue.topic.name", "dlq.jobs");
pub const DELIVERS_ALL: &str = "share-delivers-all";

/// A trace, and the broker whose events are being written.
pub struct Trace(pub TraceBuilder, u32);

pub fn state(offsets: Range<Offset>, state: RecordState, delivery_count: i16) -> StateBatch {
    StateBatch { first_offset: offsets.start, last_offset: offsets.end - 1, state, delivery_count }
}

impl Trace {
    /// Returns a trace in which broker 0 has loaded the new share-partition, and has then committed ten records.
    pub fn new(settings: &[(&str, &str)]) -> Trace {
        let work = ShareWork {
            processing: None,
            per_record: Micros(0),
            releases: Ppm(0),
            rejects: Ppm(0),
            poison: None,
            slow_record: None,
            renew_every: None,
            commit_sync: false,
        };
        let host = HostId(CONSUMER);
        let topics = vec!["orders".to_owned()];
        let group = PlannedShareGroup {
            config: [("share.delivery.count.limit", "2")]
                .iter()
                .chain(settings)
                .map(|(name, value)| (name.to_string(), value.to_string()))
                .collect(),
            members: vec![PlannedShareMember { host, topics, work, config: Default::default() }],
        };
        let mut config = config().with_unclean_elections();
        config.share_groups.insert("jobs".into(), group);
        let mut trace = Trace(TraceBuilder::started(config), 0);
        trace.0.feature("share.version", 2);
        trace.emit(ShareChange::Initialized { state_epoch: 1, start_offset: -1 }).reset(0);
        trace.0.write(0, &[1, 2], batch(0, 10, 0, 1)).commit(0, 0, 0, 10);
        trace
    }

    pub fn emit(&mut self, change: ShareChange) -> &mut Trace {
        let event = ShareEvent { group: "jobs".into(), log: log(), change };
        self.0.node(self.1, Observation::Share(Box::new(event)));
        self
    }

    /// Loads the share-partition without a stored start offset.
    pub fn reset(&mut self, start_offset: Offset) -> &mut Trace {
        self.emit(ShareChange::Loaded { leader_epoch: 0, start_offset, is_reset: true, batches: Vec::new() })
    }

    /// Makes a broker load the stored state, in the leader epoch of its own number.
    pub fn load(&mut self, broker: u32, start_offset: Offset, batches: &[StateBatch]) -> &mut Trace {
        let leader_epoch = broker as i32;
        let batches = batches.to_vec();
        self.at(broker).emit(ShareChange::Loaded { leader_epoch, start_offset, is_reset: false, batches })
    }

    pub fn at(&mut self, broker: u32) -> &mut Trace {
        self.1 = broker;
        self
    }

    pub fn acquire(&mut self, member: &str, offsets: Range<Offset>, delivery_count: i16) -> &mut Trace {
        let first_offset = offsets.start;
        let last_offset = offsets.end - 1;
        self.emit(ShareChange::Acquired {
            member: member.into(),
            records: vec![AcquiredRecords { first_offset, last_offset, delivery_count }],
            lock_duration: LOCK,
            delivery_limit: LIMIT,
            max_record_locks: self.0.model().config().share_groups["jobs"]
                .value("share.partition.max.record.locks", 2000),
            is_read_committed: self.0.model().config().share_groups["jobs"].is_read_committed(),
        })
    }

    /// Begins write 1, with an acknowledgement.
    pub fn begin(&mut self, member: &str, trigger: Trigger, batch: StateBatch) -> &mut Trace {
        let member = Some(member.into());
        let records = vec![(trigger, batch)];
        self.emit(ShareChange::Changed { member, write: Some(1), records, delivery_limit: LIMIT })
    }

    /// Ends write 1.
    pub fn written(&mut self, error: Option<ErrorCode>) -> &mut Trace {
        self.emit(ShareChange::Written { write: 1, error: error.map(|error| WireError(error.code())) })
    }

    pub fn accept(&mut self, member: &str, offsets: Range<Offset>) -> &mut Trace {
        self.begin(member, Trigger::Accept, state(offsets, RecordState::Acknowledged, 1)).written(None)
    }

    pub fn expire(&mut self, after_ms: u64, batch: StateBatch) -> &mut Trace {
        self.0.wait(after_ms);
        let records = vec![(Trigger::Expiry, batch)];
        self.emit(ShareChange::Changed { member: None, write: None, records, delivery_limit: LIMIT })
    }

    /// Lets the locks of some records expire until they have reached the limit, and are in this state.
    pub fn exhaust(&mut self, offsets: Range<Offset>, last: RecordState) -> &mut Trace {
        self.acquire("a", offsets.clone(), 1)
            .expire(30_000, state(offsets.clone(), RecordState::Available, 1));
        self.acquire("a", offsets.clone(), 2).expire(30_000, state(offsets, last, 2))
    }

    pub fn dead_letter(&mut self, offset: Offset, dropped: Option<DeadLetterDrop>) -> &mut Trace {
        self.emit(ShareChange::DeadLettered { offsets: (offset, offset), dropped })
    }

    /// Appends the dead letter of offset 0 to a new topic, and commits it.
    pub fn write_letter(&mut self, topic: &str, delivery_count: &str, value: Option<&[u8]>) -> &mut Trace {
        let headers = [
            ("topic", "orders"),
            ("partition", "0"),
            ("offset", "0"),
            ("group", "jobs"),
            ("message", "Offset rejected by client."),
            ("delivery.count", delivery_count),
        ];
        let headers = headers.map(|(name, value)| (format!("__dlq.errors.{name}"), value));
        let mut builder = BatchBuilder::new();
        builder.push(
            0,
            None,
            value,
            &headers.each_ref().map(|(name, value)| (name.as_bytes(), Some(value.as_bytes()))),
        );
        let batches = builder.build();
        let leader_epoch = BatchHeader::parse(&batches).unwrap().leader_epoch;
        let log = LogId { partition: TopicPartition::new(topic, 0), topic_id: TopicId::from_u128(1191) };
        let role = AppendRole::Leader(leader_epoch);
        let batch = batch(0, 1, leader_epoch, 1);
        let leader = Some(LeaderView { leader_epoch, isr: Vec::new(), maximal_isr: Vec::new(), min_isr: 0 });
        self.0.node(0, Observation::Appended { log: log.clone(), role, batch });
        self.0.node(0, Observation::DeadLettersAppended { log: log.clone(), batches });
        self.0.node(0, Observation::HighWatermark { log, from: 0, to: 1, log_start: 0, log_end: 1, leader });
        self
    }

    /// Reports an event of the only member.
    pub fn member(&mut self, event: ShareMemberEvent) -> &mut Trace {
        self.0.client(CONSUMER, HistoryEvent::Share(event));
        self
    }

    pub fn advance(&mut self, to: Offset) -> &mut Trace {
        self.emit(ShareChange::StartAdvanced { to, complete_to: to })
    }

    /// Makes the application finish some records. The id of a record is its offset.
    pub fn process(&mut self, offsets: Range<Offset>, outcome: ProcessingOutcome) -> &mut Trace {
        let records = offsets.clone().zip(values(offsets.start as u64..offsets.end as u64)).collect();
        self.0.client(
            CONSUMER,
            HistoryEvent::Share(ShareMemberEvent::Processed { log: log(), records, outcome }),
        );
        self
    }

    /// Delivers, processes and accepts some records.
    pub fn complete(&mut self, offsets: Range<Offset>) -> &mut Trace {
        self.acquire("a", offsets.clone(), 1)
            .process(offsets.clone(), ProcessingOutcome::Accepted)
            .accept("a", offsets)
    }

    /// Delivers and rejects some records of a group that has a dead-letter topic.
    pub fn reject(&mut self, offsets: Range<Offset>) -> &mut Trace {
        self.acquire("a", offsets.clone(), 1).process(offsets.clone(), ProcessingOutcome::Rejected);
        self.begin("a", Trigger::Reject, state(offsets, RecordState::Archiving, 1)).written(None)
    }

    pub fn finding(&mut self, check: &str) -> Finding {
        std::mem::take(&mut self.0).verdict(check)
    }

    #[track_caller]
    pub fn holds(&mut self, check: &str) {
        let finding = self.finding(check);
        assert_eq!(finding.outcome(), Outcome::Held, "{finding:?}");
    }

    #[track_caller]
    pub fn violates(&mut self, check: &str, text: &str) {
        let finding = self.finding(check);
        assert!(finding.violations.iter().any(|violation| violation.summary.contains(text)), "{finding:?}");
    }

    /// Asserts harm with the cause `unknown`.
    #[track_caller]
    pub fn harms(&mut self, check: &str, text: &str) {
        let finding = self.finding(check);
        let (_, seen) = finding.unknown_harm();
        assert!(seen.iter().any(|seen| seen.contains(text)), "{finding:?}");
    }

    #[track_caller]
    pub fn permits(&mut self, check: &str, cause: CauseKind, count: u64) {
        let finding = self.finding(check);
        assert_eq!((finding.outcome(), finding.count), (Outcome::Harm, count), "{finding:?}");
        assert!(finding.causes.contains(&cause), "{finding:?}");
    }
}
