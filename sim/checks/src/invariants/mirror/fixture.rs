//! Constructed traces of two clusters, `a` and `b`, with one flow, the topic `t` and the group `g`.

use std::ops::Range;
use std::sync::{Arc, LazyLock};

use broker::ids::{LogId, Offset, TopicId, TopicPartition};
use broker::time::Instant;
use broker::trace::{AppendRole, ConfigResource, MetadataEvent, Observation};
use plan::history::{Acks, CopiedRecord, HistoryEvent, MirrorEvent, Value};
use plan::trace::{EventData, TraceEvent, WorldEvent};
use plan::{HostId, Plan, Seed};
use scenarios::Language;
use state::sites::RecordDigest;
use state::{CheckerConfig, ContributingEvent, EndOfRun, FinalCluster, FinalLog, FinalRecord, SiteModel};

use crate::Finding;
use crate::fixture::{TraceBuilder, batch};
use crate::invariants::group::fixture::group_config;

const SCENARIO: &str = "format = 1\nname = 'x'\ncluster = [{ name = 'a' }, { name = 'b' }]
    mirror = [{ from = 'a', to = 'b' }]\ntopic = [{ name = 't' }]\ngroup = [{ id = 'g', topics = ['t'] }]";

/// Returns the log of `t/0` on the first cluster, or of its copy on the second.
pub fn log(cluster: usize) -> LogId {
    LogId { partition: TopicPartition::new(["t", "a.t"][cluster], 0), topic_id: TopicId::from_u128(7) }
}

pub fn source() -> TopicPartition {
    log(0).partition
}

fn value(offset: Offset) -> Value {
    Value::new(Value::INCARNATIONS, offset as u64)
}

/// A trace in which `a` has acknowledged the offsets 0..10, and a source task has started.
pub struct Trace {
    model: SiteModel,
    last: TraceEvent,
    /// The source offset of each record of the copy.
    copies: Vec<Offset>,
    /// The final content of offset 0 on the source and on the target.
    pub digests: Option<[RecordDigest; 2]>,
}

impl Trace {
    pub fn new() -> Trace {
        Trace::with("")
    }

    /// Like [`Trace::new`], with this `name = value` among the configs of the flow.
    pub fn with(config: &str) -> Trace {
        static LANGUAGE: LazyLock<Language> = LazyLock::new(Language::default);
        let mut parsed = LANGUAGE.parse("x.toml", SCENARIO).unwrap();
        for (name, value) in
            ["emit.heartbeats.enabled=false", config].iter().filter_map(|line| line.split_once('='))
        {
            parsed.scenario.sites.mirrors[0]
                .config
                .insert(name.trim().to_owned(), value.trim_matches([' ', '\'']).to_owned());
        }
        let plan = Plan::build(&parsed, Seed(1)).unwrap();
        let config_of =
            |site_plan: &Plan| CheckerConfig { plan: site_plan.clone(), ..crate::fixture::config() };
        let model =
            SiteModel::new(&plan, plan.sites.as_ref().unwrap(), plan.clusters().map(config_of).collect());
        let data = EventData::World(WorldEvent::PhaseStarted { name: "run".to_owned() });
        let last = TraceEvent { event: 0, at: Instant::ZERO, host: None, data };
        let mut trace = Trace { model, last, copies: Vec::new(), digests: None };
        trace.metadata(0, MetadataEvent::TopicCreated { topic: "t".to_owned(), topic_id: log(0).topic_id });
        trace.append(0, 0..10);
        let values = (0..10).map(value).collect();
        let acked = HistoryEvent::Acked {
            partition: source(),
            acks: Acks::All,
            is_idempotent: true,
            base_offset: Some(0),
            values,
        };
        trace.event(0, plan.setup, EventData::Client(acked));
        let node = trace.model.sites.mirrors[0].nodes[0];
        trace.event(0, node, EventData::World(WorldEvent::Started { incarnation: 0 }));
        trace.mirror(MirrorEvent::TaskStarted { task: 0, partitions: vec![(source(), None)] });
        trace
    }

    fn event(&mut self, cluster: usize, host: HostId, data: EventData) -> &mut Trace {
        self.last = TraceEvent {
            event: self.last.event + 1,
            at: Instant(self.last.at.0 + 1),
            host: Some(host),
            data,
        };
        self.model.observe(cluster, &self.last);
        self
    }

    fn append(&mut self, cluster: usize, offsets: Range<Offset>) -> &mut Trace {
        let batch = batch(offsets.start, offsets.end - offsets.start, 0, 0);
        self.node(cluster, Observation::Appended { log: log(cluster), role: AppendRole::Leader(0), batch })
    }

    pub fn node(&mut self, cluster: usize, observation: Observation) -> &mut Trace {
        self.event(cluster, self.model.plans[cluster].brokers()[0], EventData::Node(observation))
    }

    fn metadata(&mut self, cluster: usize, record: MetadataEvent) -> &mut Trace {
        self.node(cluster, Observation::MetadataCommitted { offset: self.last.event as Offset, record })
    }

    pub fn wait(&mut self, seconds: u64) -> &mut Trace {
        self.last.at.0 += seconds * 1_000_000;
        self.event(0, HostId(0), EventData::World(WorldEvent::PhaseStarted { name: "later".to_owned() }))
    }

    pub fn mirror(&mut self, event: MirrorEvent) -> &mut Trace {
        self.event(0, self.model.sites.mirrors[0].nodes[0], EventData::Client(HistoryEvent::Mirror(event)))
    }

    pub fn store(&mut self, offset: Offset) -> &mut Trace {
        self.mirror(MirrorEvent::PositionStored { partition: source(), offset })
    }

    pub fn read(&mut self, offsets: Range<Offset>) -> &mut Trace {
        self.mirror(MirrorEvent::Read {
            partition: source(),
            records: offsets.map(|offset| (offset, value(offset))).collect(),
        })
    }

    pub fn write(&mut self, offsets: Range<Offset>) -> &mut Trace {
        let first = self.copies.len() as Offset;
        self.copies.extend(offsets.clone());
        let records = offsets.zip(first..).map(|(upstream, downstream)| CopiedRecord {
            upstream,
            downstream,
            value: value(upstream),
        });
        self.append(1, first..self.copies.len() as Offset)
            .mirror(MirrorEvent::Copied { partition: source(), records: records.collect() })
    }

    pub fn copy(&mut self, offsets: Range<Offset>) -> &mut Trace {
        self.read(offsets.clone()).write(offsets)
    }

    pub fn checkpoint(&mut self, upstream: Offset, downstream: Offset) -> &mut Trace {
        self.commit(0, upstream).mirror(MirrorEvent::Checkpointed {
            group: "g".into(),
            partition: source(),
            upstream,
            downstream,
        })
    }

    pub fn sync(&mut self, upstream: Offset, downstream: Offset) -> &mut Trace {
        self.mirror(MirrorEvent::SyncSent { partition: source(), upstream, downstream })
    }

    /// Commits an offset of the group on a cluster, without a member.
    pub fn commit(&mut self, cluster: usize, offset: Offset) -> &mut Trace {
        let group = "g".into();
        let partition = log(cluster).partition;
        let member = "".into();
        self.node(
            cluster,
            Observation::OffsetCommitAccepted { group, partition, offset, member, generation: -1 },
        )
    }

    /// Sets an override of the topic or of its copy.
    pub fn configure(&mut self, cluster: usize, name: &str, value: &str) -> &mut Trace {
        let resource = ConfigResource::Topic(log(cluster).partition.topic.to_string());
        let record =
            MetadataEvent::ConfigChanged { resource, name: name.to_owned(), value: Some(value.to_owned()) };
        self.metadata(cluster, record)
    }

    pub fn delete_below(&mut self, to: Offset) -> &mut Trace {
        self.event(0, HostId(0), EventData::Node(Observation::LogStartAdvanced { log: log(0), from: 0, to }))
    }

    pub fn lose_source(&mut self) -> &mut Trace {
        self.model.lose_site(0, ContributingEvent::event(&self.last, "loss".to_owned()));
        self
    }

    pub fn finding(&mut self, check: &str) -> Finding {
        let held = (0..).zip(&self.copies).map(|(offset, upstream)| FinalRecord {
            offset,
            value: value(*upstream),
            key: None,
        });
        let target = FinalCluster {
            logs: [(log(1).partition, held.into_iter().collect::<FinalLog>())].into(),
            ..FinalCluster::default()
        };
        let mut clusters = vec![FinalCluster::default(), target];
        if let Some(digests) = self.digests {
            clusters[0].logs.insert(
                source(),
                [FinalRecord { offset: 0, value: value(0), key: None }].into_iter().collect::<FinalLog>(),
            );
            for (cluster, digest) in digests.into_iter().enumerate() {
                clusters[cluster].digests.insert(log(cluster).partition, vec![digest]);
            }
        }
        self.model.finish(clusters, Some(self.last.at));
        let first = TraceBuilder::started(CheckerConfig { has_mirrors: true, ..group_config() });
        let end = EndOfRun { sites: Some(Arc::new(self.model.clone())), ..first.end() };
        first.verdict_at(&end, check)
    }
}
