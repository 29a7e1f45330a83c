//! Tests of the nemesis against a fake world. This file has the fixture; the tests are grouped by subject:
//!
//! | file | subject |
//! |---|---|
//! | `targets.rs` | target resolution and the cluster view |
//! | `triggers.rs` | when a fault fires |
//! | `actions.rs` | the effect of each fault type |
//! | `operator.rs` | operator tasks, and how their results affect faults |
//! | `bounds.rs` | the limits of random faults, and the phases of a run |

mod actions;
mod bounds;
mod operator;
mod targets;
mod triggers;

use broker::ids::{LogId, NodeId, TopicId, TopicPartition};
use broker::time::Instant;
use broker::trace::{Election, MetadataEvent, Observation, PartitionSnapshot, QuorumRole};
use plan::fixture::scenario;
use plan::history::{Acks, HistoryEvent, Value as RecordValue};
use plan::seed::Seed;
use plan::trace::{EventData, StopKind, WorldEvent};
use plan::{FaultScope, HostId, HostKind, Plan, PlannedFault, PlannedHost, PlannedMember, PlannedTrigger};
use reports::model::UnfiredReason;
use scenarios::model::*;

use super::fake::FakeControl;
use super::*;
use crate::world::{Control, HostState};

const SECOND: u64 = 1_000_000;

fn orders(index: u32) -> PartitionRef {
    PartitionRef { topic: "orders".into(), partition: PartitionIndex::One(index) }
}

fn all_orders() -> PartitionRef {
    PartitionRef { topic: "orders".into(), partition: PartitionIndex::All }
}

fn log(partition: i32) -> LogId {
    LogId { partition: TopicPartition::new("orders", partition), topic_id: TopicId::from_u128(7) }
}

fn crash(target: Target) -> FaultAction {
    FaultAction::Crash { target, mode: CrashMode::Process, bind: Some("victim".into()) }
}

fn fault(id: &str, trigger: PlannedTrigger, action: FaultAction) -> PlannedFault {
    let stream = format!("fault/{id}");
    PlannedFault {
        id: id.into(),
        stream,
        is_chaos: false,
        scope: FaultScope::Run,
        trigger,
        action,
        hold_us: None,
        is_permanent: false,
    }
}

fn at(seconds: u64) -> PlannedTrigger {
    PlannedTrigger::At { at_us: seconds * SECOND }
}

fn when(condition: Condition) -> PlannedTrigger {
    PlannedTrigger::When { condition, once: true, within_us: None }
}

fn compare(left: Measure, op: Compare, right: Operand) -> Condition {
    Condition::Compare { left: Operand::Measure(left), op, right }
}

/// A director, a view and a fake world. Events of the director and the world are applied to the view as in a
/// run.
struct Fixture {
    director: Director,
    view: ClusterView,
    world: FakeControl,
    events: Vec<WorldEvent>,
    offset: i64,
}

impl Fixture {
    fn new(faults: Vec<PlannedFault>) -> Fixture {
        Fixture::with(faults, false)
    }

    fn with(faults: Vec<PlannedFault>, is_inert: bool) -> Fixture {
        Fixture::of(faults, is_inert, None, |_| {})
    }

    /// Creates a fixture with one machine in standby.
    fn with_standby(faults: Vec<PlannedFault>, standby: HostId) -> Fixture {
        Fixture::of(faults, false, Some(standby), |_| {})
    }

    /// Creates a fixture with a modified plan.
    fn planned(faults: Vec<PlannedFault>, change: impl FnOnce(&mut Plan)) -> Fixture {
        Fixture::of(faults, false, None, change)
    }

    fn of(
        faults: Vec<PlannedFault>,
        is_inert: bool,
        standby: Option<HostId>,
        change: impl FnOnce(&mut Plan),
    ) -> Fixture {
        let mut plan = Plan::from_scenario(&scenario(), "", Seed(1)).unwrap();
        if faults.iter().any(|fault| matches!(fault.action, FaultAction::Operate { .. })) {
            let kind = HostKind::Client { name: "operator".into() };
            let operator = PlannedHost {
                name: "operator".into(),
                kind,
                rack: None,
                config: plan::config::Configs::defaults().clone(),
            };
            plan.operator = Some(HostId(plan.hosts.len() as u32));
            plan.hosts.push(operator);
        }
        plan.faults = faults;
        plan.standby = standby.into_iter().collect();
        change(&mut plan);
        let mut fixture = Fixture {
            director: Director::new(&plan, is_inert),
            view: ClusterView::new(&plan),
            world: FakeControl::new(plan.hosts.len()),
            events: Vec::new(),
            offset: 0,
        };
        for (host, _) in plan.hosts().filter(|(host, _)| Some(*host) != standby) {
            fixture.observe(Some(host), EventData::World(WorldEvent::Started { incarnation: 0 }));
        }
        if let Some(standby) = standby {
            fixture.world.states[standby.0 as usize] = HostState::Down;
        }
        fixture.lead(0, 0, &[0, 1, 2]);
        fixture.lead(1, 1, &[0, 1, 2]);
        fixture
    }

    fn observe(&mut self, host: Option<HostId>, data: EventData) {
        self.view.state.observe(host, &data);
        self.director.observe(&self.view, self.world.now(), host, &data);
        self.settle_down();
    }

    fn settle_down(&mut self) {
        loop {
            let change = self.view.state.take_change();
            let events = self.director.step(&self.view, change, &mut self.world);
            for data in &events {
                self.view.state.observe(None, &EventData::World(data.clone()));
            }
            if events.is_empty() {
                return;
            }
            self.view.state.refresh_host_states(|host| self.world.state(host));
            self.events.extend(events);
        }
    }

    /// Lets the leaders learn of their leadership.
    fn take_over(&mut self) {
        for number in 0..2 {
            let state = self.view.partition(&TopicPartition::new("orders", number)).expect("it exists");
            let log = log(number);
            let leader_epoch = state.leader_epoch;
            let leader = state.leader.expect("it is led");
            let leads = Observation::BecameLeader { log, leader_epoch, partition_epoch: 0, epoch_start: 0 };
            self.observe(self.view.host_of(leader), EventData::Node(leads));
        }
    }

    /// Makes broker 1 the active controller.
    fn has_controller(&mut self) {
        self.observe(
            Some(HostId(1)),
            EventData::Node(Observation::ControllerActive { epoch: 1, active: true }),
        );
    }

    fn lead(&mut self, partition: i32, leader: i32, isr: &[i32]) {
        self.lead_in("orders", partition, leader, isr);
    }

    fn lead_in(&mut self, topic: &str, partition: i32, leader: i32, isr: &[i32]) {
        self.offset += 1;
        let log = LogId { partition: TopicPartition::new(topic, partition), topic_id: TopicId::from_u128(7) };
        let state = PartitionSnapshot {
            leader: (leader >= 0).then_some(NodeId(leader)),
            leader_epoch: self.offset as i32,
            partition_epoch: 0,
            replicas: vec![NodeId(partition), NodeId((partition + 1) % 3), NodeId((partition + 2) % 3)],
            isr: isr.iter().map(|id| NodeId(*id)).collect(),
            min_isr: 2,
            elr: vec![],
            last_known_elr: vec![],
            adding: vec![],
            removing: vec![],
            is_recovering: false,
        };
        let record = MetadataEvent::PartitionChanged { log, election: Election::Clean, state };
        let offset = self.offset;
        self.observe(Some(HostId(0)), EventData::Node(Observation::MetadataCommitted { offset, record }));
    }

    fn ack(&mut self, records: u64) {
        let partition = TopicPartition::new("orders", 0);
        let values = (0..records).map(|n| RecordValue::new(1, n)).collect();
        let acked = HistoryEvent::Acked {
            partition,
            acks: Acks::All,
            is_idempotent: true,
            base_offset: Some(0),
            values,
        };
        self.observe(Some(HostId(4)), EventData::Client(acked));
    }

    fn wait(&mut self, seconds: u64) {
        let target = Instant(self.world.now.0 + seconds * SECOND);
        // Fire the intermediate alarms at their times.
        loop {
            let wakes = self.world.wakes.iter().copied().filter(|at| *at > self.world.now && *at <= target);
            self.world.now = wakes.min().unwrap_or(target);
            self.settle_down();
            if self.world.now == target {
                return;
            }
        }
    }

    fn fired(&self) -> Vec<(&str, &[HostId])> {
        let fired = self.events.iter().filter_map(|data| match data {
            WorldEvent::FaultFired { id, targets, .. } => Some((id.as_str(), targets.as_slice())),
            _ => None,
        });
        fired.collect()
    }

    fn phases(&self) -> Vec<&str> {
        self.director.phases().iter().map(|phase| phase.name.as_str()).collect()
    }
}
