//! Traces in which each check holds, and traces that violate it.

use broker::ids::TopicPartition;
use broker::ids::{LogId, NodeId, Offset, TopicId};
use broker::metadata::ZkMigrationState::{self, Migration, PostMigration, PreMigration};
use broker::trace::{
    AppendRole, ConfigResource, Election, MetadataEvent, Observation, PartitionSnapshot, QuorumRole,
};
use broker::zookeeper_client::{ServerRole, ZooKeeperEvent};
use broker::zookeeper_controller::migration::{DriverState, Failure, MigrationEvent};
use broker::zookeeper_controller::znodes::{MigrationProgress, PartitionState};
use broker::zookeeper_controller::{ZkModeEvent, ZnodeWrite};
use plan::trace::{CrashMode, EventData, MigrationStep, WorldEvent};
use plan::{HostKind, NodeMode};
use scenarios::model::FaultType;

use crate::fixture::Outcome::{Harm, Held, Violated};
use crate::fixture::*;

/// The host of the only ZooKeeper server, and that of the only KRaft controller.
const SERVER: u32 = CONTROLLER;
const QUORUM: u32 = CONSUMER + 1;

const COPY: &str = "migration-copy-complete";
const ORDER: &str = "migration-writes-ordered";
const DRIVER: &str = "migration-driver-works";

/// A trace of a migration, with the offset of the quorum's last record.
struct Run {
    trace: TraceBuilder,
    offset: Offset,
}

impl Run {
    /// Returns a cluster in which broker 0 leads the partition, after the takeover and before the copy.
    fn claimed() -> Run {
        let mut config = config();
        config.plan.hosts.push(config.plan.hosts[CONTROLLER as usize].clone());
        config.plan.hosts[SERVER as usize].kind = HostKind::ZooKeeper { id: 0 };
        let mut trace = TraceBuilder::with(config);
        for host in 0..=CONSUMER {
            trace.world(host, WorldEvent::Started { incarnation: 0 });
        }
        let role = ServerRole::Leading;
        let leader = Some(0);
        trace.node(
            SERVER,
            Observation::ZooKeeper(ZooKeeperEvent::RoleChanged { role, epoch: 1, leader, last_zxid: 0 }),
        );
        for broker in 0..3 {
            _ = trace.register(broker).node(broker, Observation::LogCreated { log: log() });
        }
        trace.elect(Some(0), 0, &[0, 1, 2]);
        let mut run = Run { trace, offset: 0 };
        run.store(0, 0, &[0, 1, 2]).provision().claim();
        run
    }

    /// Returns that cluster during dual writes.
    fn hybrid() -> Run {
        let mut run = Run::claimed();
        run.copy(0, &[0, 1, 2]).record(1).driver(MigrationEvent::State(DriverState::DualWrite));
        run
    }

    fn step(&mut self, step: MigrationStep) -> &mut Run {
        self.trace.event(None, EventData::World(WorldEvent::MigrationStep { step }));
        self
    }

    fn provision(&mut self) -> &mut Run {
        self.step(MigrationStep::Provision).offset = 0;
        let role = QuorumRole::Leader;
        let leader = Some(NodeId(3000));
        self.trace
            .world(QUORUM, WorldEvent::Configured { mode: NodeMode::Migrating })
            .world(QUORUM, WorldEvent::Started { incarnation: 0 })
            .node(QUORUM, Observation::QuorumRoleChanged { epoch: 1, role, leader })
            .node(QUORUM, Observation::ControllerActive { epoch: 1, active: true });
        self.driver(MigrationEvent::State(DriverState::WaitForControllerQuorum)).enter(PreMigration);
        for broker in (0..3).map(NodeId) {
            self.commit(MetadataEvent::BrokerRegistered { broker, broker_epoch: 1 });
            self.commit(MetadataEvent::BrokerUnfenced { broker });
        }
        self
    }

    fn claim(&mut self) -> &mut Run {
        self.write(ZnodeWrite::KRaftController(Some(1)))
            .driver(MigrationEvent::Claimed { controller_epoch: 2, quorum_epoch: 1 })
    }

    fn advance_log(&mut self) {
        self.trace.quorum_append(QUORUM, AppendRole::Leader(1), batch(self.offset, 1, 1, 1));
        self.offset += 1;
        self.trace.quorum_commit(QUORUM, 1, self.offset);
    }

    fn commit(&mut self, record: MetadataEvent) -> &mut Run {
        self.advance_log();
        self.trace.node(QUORUM, Observation::MetadataCommitted { offset: self.offset - 1, record });
        self
    }

    fn enter(&mut self, state: ZkMigrationState) -> &mut Run {
        self.commit(MetadataEvent::MigrationStateChanged { state })
    }

    /// Commits a state of the partition in which the first member of the ISR leads.
    fn partition(&mut self, leader_epoch: i32, isr: &[i32]) -> &mut Run {
        let copied = self.trace.registration();
        let leader = Some(NodeId(isr[0]));
        let partition_epoch = copied.partition_epoch + leader_epoch;
        let state = PartitionSnapshot { leader, leader_epoch, partition_epoch, isr: nodes(isr), ..copied };
        self.commit(MetadataEvent::PartitionChanged { log: log(), election: Election::Clean, state })
    }

    /// Commits a copy in one batch.
    fn copy(&mut self, leader_epoch: i32, isr: &[i32]) -> &mut Run {
        self.trace.wait(1);
        self.partition(leader_epoch, isr);
        let record = MetadataEvent::MigrationStateChanged { state: Migration };
        self.trace
            .at_same_time()
            .node(QUORUM, Observation::MetadataCommitted { offset: self.offset, record });
        self.advance_log();
        self
    }

    fn driver(&mut self, event: MigrationEvent) -> &mut Run {
        self.trace.node(QUORUM, Observation::ZkMode(ZkModeEvent::Migration(event)));
        self
    }

    fn write(&mut self, write: ZnodeWrite) -> &mut Run {
        let event = ZkModeEvent::Committed { zxid: self.trace.at().as_micros() as i64, write };
        self.trace.node(SERVER, Observation::ZkMode(event));
        self
    }

    fn store(&mut self, controller_epoch: i32, leader_epoch: i32, isr: &[i32]) -> &mut Run {
        let leader = NodeId(isr[0]);
        let isr = nodes(isr);
        let state = PartitionState { leader, leader_epoch, isr, controller_epoch, leader_recovery_state: 0 };
        self.write(ZnodeWrite::State { partition: partition(), version: leader_epoch, state })
    }

    /// Writes `/migration` with an offset that is `behind` the end of the committed log.
    fn record(&mut self, behind: Offset) -> &mut Run {
        let offset = self.offset - behind;
        let progress = MigrationProgress {
            kraft_controller_id: NodeId(3000),
            kraft_controller_epoch: 1,
            kraft_metadata_offset: offset,
            kraft_metadata_epoch: 1,
        };
        self.write(ZnodeWrite::Migration(Some(progress))).driver(MigrationEvent::Written { offset, lag: 0 })
    }

    /// Lets the quorum commit no-op records for this many seconds.
    fn idle(&mut self, seconds: u32) -> &mut Run {
        for _ in 0..seconds {
            self.trace.wait(1_000);
            self.advance_log();
        }
        self
    }

    fn delete_controller_znode(&mut self) -> &mut Run {
        self.trace.fire("shell", FaultType::Znode, &[]);
        self.write(ZnodeWrite::KRaftController(None))
    }

    fn roll_back(&mut self) -> &mut Run {
        self.step(MigrationStep::RemoveQuorum).delete_controller_znode()
    }

    /// Delivers a request of the KRaft controller to a broker.
    fn request(&mut self, host: u32, api: &'static str) -> &mut Run {
        let controller = NodeId(3000);
        let is_kraft = true;
        let controller_epoch = 2;
        let broker_epoch = 1;
        self.trace.zk_mode(
            host,
            ZkModeEvent::ControlRequest {
                api,
                controller,
                is_kraft,
                controller_epoch,
                broker_epoch,
                error: None,
            },
        );
        self
    }

    fn fence(&mut self, broker: i32) -> &mut Run {
        self.commit(MetadataEvent::BrokerFenced { broker: NodeId(broker) })
    }

    fn crash(&mut self, host: u32, mode: CrashMode) -> &mut Run {
        self.trace.crash(host, mode);
        self
    }
}

type Steps = fn(&mut Run) -> &mut Run;

/// Asserts the result of a check after each sequence of steps.
fn assert_outcomes(start: fn() -> Run, check: &str, cases: &[(Steps, crate::fixture::Outcome)]) {
    for (number, (steps, expected)) in cases.iter().enumerate() {
        let mut run = start();
        steps(&mut run);
        assert_eq!(run.trace.outcome(check), *expected, "{check}, case {number}");
    }
}

#[test]
fn the_copy_equals_zookeeper_and_is_committed_at_once() {
    fn config() -> MetadataEvent {
        MetadataEvent::ConfigChanged {
            resource: ConfigResource::Topic("orders".into()),
            name: "retention.ms".into(),
            value: Some("1".into()),
        }
    }
    fn store_config(run: &mut Run) -> &mut Run {
        run.trace.commit_metadata(config());
        run
    }
    assert_outcomes(
        Run::claimed,
        COPY,
        &[
            (|run| run.copy(0, &[0, 1, 2]).enter(PostMigration), Held),
            (|run| run.copy(0, &[0, 1]), Violated),
            (|run| run.enter(Migration), Violated),
            (|run| run.partition(0, &[0, 1, 2]).enter(Migration), Violated),
            (|run| run.commit(config()).copy(0, &[0, 1, 2]), Violated),
            (|run| store_config(run).copy(0, &[0, 1, 2]), Held),
            (|run| store_config(run.roll_back()).provision().claim().copy(0, &[0, 1, 2]), Violated),
            (|run| run.copy(0, &[0, 1, 2]).enter(PreMigration), Violated),
        ],
    );
}

#[test]
fn a_state_reaches_the_log_then_zookeeper_and_then_the_brokers() {
    fn lead(run: &mut Run) -> &mut Run {
        run.trace.lead(1, 1, 0);
        run
    }
    assert_outcomes(
        Run::hybrid,
        ORDER,
        &[
            (|run| lead(run.partition(1, &[1, 2]).store(1, 1, &[1, 2]).record(1)), Held),
            (|run| lead(run.partition(1, &[1, 2])), Violated),
            (|run| run.store(1, 1, &[1, 2]), Violated),
            (|run| run.partition(1, &[1, 2]).store(1, 1, &[1, 2]).store(1, 0, &[0, 1, 2]), Violated),
            (|run| run.record(0), Violated),
        ],
    );
}

#[test]
fn the_driver_fails_only_after_a_lost_connection_and_otherwise_keeps_writing() {
    fn conflict(run: &mut Run) -> &mut Run {
        run.driver(MigrationEvent::Failed(Failure::VersionConflict))
    }
    fn disconnect(run: &mut Run) -> &mut Run {
        run.trace.node(QUORUM, Observation::ZooKeeper(ZooKeeperEvent::Disconnected { session: 1 }));
        run
    }
    assert_outcomes(Run::claimed, DRIVER, &[(|run| conflict(disconnect(run)), Violated)]);
    assert_outcomes(
        Run::hybrid,
        DRIVER,
        &[
            (|run| conflict(disconnect(run)).partition(1, &[1, 2]).idle(40), Held),
            (conflict, Violated),
            (|run| run.partition(1, &[1, 2]).record(1).idle(40), Held),
            (|run| disconnect(run).partition(1, &[1, 2]).idle(40), Violated),
        ],
    );
}

#[test]
fn a_breakdown_is_explained_only_after_the_step_that_causes_it() {
    assert_outcomes(
        Run::hybrid,
        DRIVER,
        &[
            (|run| run.partition(1, &[1, 2]).record(1).roll_back(), Held),
            (|run| run.partition(1, &[1, 2]).roll_back(), Harm),
            (|run| run.delete_controller_znode(), Harm),
            (|run| run.write(ZnodeWrite::KRaftController(None)), Violated),
            (|run| run.roll_back().write(ZnodeWrite::Migration(None)).provision().claim(), Held),
            (|run| run.roll_back().provision().claim(), Harm),
        ],
    );
}

#[test]
fn the_copy_of_a_partition_without_a_state_has_every_replica_in_its_isr() {
    fn copy_new(run: &mut Run) -> &mut Run {
        let log = LogId { partition: TopicPartition::new("orders", 1), ..log() };
        let state = run.trace.registration();
        run.commit(MetadataEvent::PartitionChanged { log, election: Election::Clean, state })
    }
    assert_outcomes(
        Run::claimed,
        "isr-legal",
        &[
            (|run| copy_new(run.fence(2).copy(0, &[0, 1, 2])), Held),
            (|run| copy_new(run.copy(0, &[0, 1, 2]).fence(2)), Violated),
        ],
    );
}

#[test]
fn only_a_broker_that_was_fenced_before_the_copy_may_stay_in_the_isr() {
    fn register(run: &mut Run) -> &mut Run {
        run.commit(MetadataEvent::BrokerRegistered { broker: NodeId(2), broker_epoch: 20 })
    }
    assert_outcomes(
        Run::claimed,
        "isr-legal",
        &[
            (|run| run.fence(2).copy(0, &[0, 1, 2]).partition(1, &[1, 2]), Held),
            (|run| run.copy(0, &[0, 1, 2]).fence(2).partition(1, &[1, 2]), Violated),
            (|run| register(run.fence(2).copy(0, &[0, 1, 2])).partition(1, &[1, 2]), Violated),
        ],
    );
}

#[test]
fn a_dead_leader_may_stay_only_if_it_was_fenced_before_the_copy() {
    for is_before in [true, false] {
        let mut run = Run::claimed();
        run.crash(0, CrashMode::Process);
        if is_before {
            run.fence(0).copy(0, &[0, 1, 2]);
        } else {
            run.copy(0, &[0, 1, 2]).fence(0);
        };
        run.record(1).driver(MigrationEvent::State(DriverState::DualWrite)).idle(40);
        assert_eq!(run.trace.outcome("leader-elected") != Violated, is_before);
    }
}

#[test]
fn after_a_rollback_only_a_state_with_a_higher_controller_epoch_blocks_elections() {
    let outcome = |quorum_epoch| {
        let mut run = Run::hybrid();
        run.store(quorum_epoch, 0, &[0, 1, 2]).roll_back().write(ZnodeWrite::ControllerEpoch(3));
        for broker in 0..3 {
            run.trace.control_request(broker, 3);
        }
        run.trace.active(1, 3, true).crash(0, CrashMode::Process);
        run.trace.commit_metadata(MetadataEvent::BrokerFenced { broker: NodeId(0) });
        run.trace.outcome_after_idling(90, "leader-elected")
    };
    assert_ne!(outcome(4), Violated);
    assert_eq!(outcome(3), Violated);
}

#[test]
fn no_broker_needs_to_be_the_controller_until_a_rollback() {
    for is_rolled_back in [false, true] {
        let mut run = Run::hybrid();
        if is_rolled_back {
            run.roll_back();
        }
        assert_eq!(run.trace.outcome_after_idling(90, "controller-elected") == Violated, is_rolled_back);
    }
}

#[test]
fn a_restarted_leader_may_lack_committed_records_only_after_a_request_for_its_previous_process() {
    for (is_stale, expected) in [(true, Harm), (false, Violated)] {
        let mut run = Run::hybrid();
        run.trace.lead(0, 0, 0).write(0, &[1, 2], batch(0, 2, 0, 1)).commit(0, 0, 0, 2);
        run.crash(0, CrashMode::Power).trace.open(0, 1, &[]);
        if !is_stale {
            run.commit(MetadataEvent::BrokerRegistered { broker: NodeId(0), broker_epoch: 20 });
        }
        run.request(0, "LeaderAndIsr").trace.lead(0, 0, 0);
        assert_eq!(run.trace.outcome("leader-complete"), expected);
    }
}

#[test]
fn only_a_leader_in_zookeeper_mode_may_rewrite_its_epoch_after_a_restart() {
    for (mode, is_explained) in [(NodeMode::Migrating, true), (NodeMode::KRaft, false)] {
        let mut run = Run::hybrid();
        run.trace.lead(0, 0, 0).write(0, &[1], batch(0, 2, 0, 1)).crash(0, CrashMode::Power);
        run.trace.world(0, WorldEvent::Configured { mode }).open(0, 1, &[]).lead(0, 0, 0);
        run.trace.write(0, &[], batch(0, 2, 0, 7));
        assert_eq!(run.trace.outcome("log-matching") != Violated, is_explained, "{mode:?}");
    }
}

#[test]
fn a_partition_that_was_copied_without_a_leader_needs_one_once_a_broker_is_unfenced() {
    for is_unfenced in [false, true] {
        let mut run = Run::claimed();
        let state = run.trace.elect(None, 1, &[0]).registration();
        run.commit(MetadataEvent::PartitionChanged { log: log(), election: Election::None, state });
        run.enter(Migration).record(1).driver(MigrationEvent::State(DriverState::DualWrite));
        if is_unfenced {
            run.fence(2).commit(MetadataEvent::BrokerUnfenced { broker: NodeId(2) });
        }
        run.idle(40);
        assert_eq!(run.trace.outcome("leader-elected") == Violated, is_unfenced);
    }
}

#[test]
fn a_refused_replica_is_offline_only_beside_the_log_of_a_deleted_topic_and_until_a_new_controller() {
    for (case, is_offline) in [("kept", true), ("deleted", false), ("new controller", false)] {
        let mut run = Run::hybrid();
        let old = log();
        let new = LogId { topic_id: TopicId::from_u128(78), ..log() };
        let topic = old.partition.topic.to_string();
        let state = run.trace.registration();
        run.commit(MetadataEvent::TopicDeleted { topic: topic.clone(), topic_id: old.topic_id });
        run.commit(MetadataEvent::TopicCreated { topic, topic_id: new.topic_id });
        run.commit(MetadataEvent::PartitionChanged { log: new.clone(), election: Election::Clean, state });
        if case == "deleted" {
            run.trace.node(2, Observation::LogDeleted { log: old });
        }
        run.trace.zk_mode(2, ZkModeEvent::TopicIdRefused { log: new.clone() });
        if case == "new controller" {
            run.driver(MigrationEvent::State(DriverState::DualWrite));
        }
        let model = run.trace.model();
        assert_eq!(
            model.is_offline(model.log(model.index_of(&new).unwrap()), NodeId(2)),
            is_offline,
            "{case}"
        );
    }
}

/// Found by the random plan migration-7948.
#[test]
fn a_leader_may_get_its_partition_epoch_again_only_once_after_a_rollback() {
    fn lead(run: &mut Run, leader_epoch: i32, partition_epoch: i32) -> &mut Run {
        run.trace
            .node(0, Observation::BecameLeader { log: log(), leader_epoch, partition_epoch, epoch_start: 0 });
        run
    }
    assert_outcomes(
        Run::hybrid,
        "epochs-monotone",
        &[
            (|run| lead(lead(run, 0, 5).roll_back(), 1, 5), Held),
            (|run| lead(lead(run, 0, 5).roll_back(), 1, 4), Violated),
            (|run| lead(lead(lead(run, 0, 5).roll_back(), 1, 5), 2, 5), Violated),
            (|run| lead(lead(run, 0, 5), 1, 5), Violated),
        ],
    );
}

/// Found by the random plan migration-9512.
#[test]
fn a_restarted_broker_may_lack_partitions_only_until_it_has_registered_with_the_quorum() {
    for is_registered in [false, true] {
        let mut run = Run::hybrid();
        run.crash(1, CrashMode::Process).trace.open(1, 1, &[]);
        if is_registered {
            run.commit(MetadataEvent::BrokerRegistered { broker: NodeId(1), broker_epoch: 20 });
        }
        let cached = ZkModeEvent::MetadataCached { partitions: Vec::new() };
        run.request(1, "UpdateMetadata").request(1, "UpdateMetadata").trace.zk_mode(1, cached);
        assert_eq!(run.trace.model().partial_topics().is_empty(), is_registered);
    }
}
