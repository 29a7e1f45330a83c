//! Traces in which each check holds, and traces that violate it.

use broker::ids::{NodeId, TopicPartition};
use broker::trace::{AppendRole, MetadataEvent, Observation};
use broker::zookeeper_client::{ServerRole, ZooKeeperEvent};
use broker::zookeeper_controller::znodes::PartitionState;
use broker::zookeeper_controller::{ZkModeEvent, ZnodeWrite};
use plan::trace::{EventData, WorldEvent};
use plan::{HostId, HostKind};
use scenarios::model::CrashMode;
use state::CheckerConfig;

use crate::fixture::Outcome::{self, Held, Violated};
use crate::fixture::*;

/// The host of the only ZooKeeper server.
const SERVER: u32 = CONTROLLER;

pub(crate) fn started_with(mut config: CheckerConfig) -> TraceBuilder {
    config.plan.hosts[SERVER as usize].kind = HostKind::ZooKeeper { id: 0 };
    let mut trace = TraceBuilder::with(config);
    for host in 0..=CONSUMER {
        trace.world(host, WorldEvent::Started { incarnation: 0 });
    }
    let leading =
        ZooKeeperEvent::RoleChanged { role: ServerRole::Leading, epoch: 1, leader: Some(0), last_zxid: 0 };
    trace
        .node(SERVER, Observation::ZooKeeper(leading))
        .written(ZnodeWrite::ControllerEpoch(1))
        .active(0, 1, true);
    for broker in 0..3 {
        trace
            .register(broker)
            .control_request(broker, 1)
            .node(broker, Observation::LogCreated { log: log() });
    }
    trace.elect(Some(0), 0, &[0, 1, 2]).state(0, 0, 0, &[0, 1, 2], 1).lead(0, 0, 0);
    trace
}

pub(crate) fn started() -> TraceBuilder {
    started_with(config())
}

impl TraceBuilder {
    pub(crate) fn zk_mode(&mut self, host: u32, event: ZkModeEvent) -> &mut TraceBuilder {
        self.node(host, Observation::ZkMode(event))
    }

    /// Reports a write twice, as different servers do.
    fn written(&mut self, write: ZnodeWrite) -> &mut TraceBuilder {
        let event = ZkModeEvent::Committed { zxid: self.at().as_micros() as i64, write };
        self.zk_mode(SERVER, event.clone()).zk_mode(SERVER, event)
    }

    fn state(
        &mut self,
        version: i32,
        leader: i32,
        leader_epoch: i32,
        isr: &[i32],
        by: i32,
    ) -> &mut TraceBuilder {
        let leader = NodeId(leader);
        let isr = nodes(isr);
        let state =
            PartitionState { leader, leader_epoch, isr, controller_epoch: by, leader_recovery_state: 0 };
        self.written(ZnodeWrite::State { partition: partition(), version, state })
    }

    pub(crate) fn active(&mut self, host: u32, epoch: i32, active: bool) -> &mut TraceBuilder {
        self.node(host, Observation::ControllerActive { epoch, active })
    }

    /// Delivers a request for the last registration of a broker in ZooKeeper.
    pub(crate) fn control_request(&mut self, host: u32, controller_epoch: i32) -> &mut TraceBuilder {
        let of_server = self.events.iter().filter(|event| event.host == Some(HostId(SERVER)));
        let broker_epoch = of_server.rev().find_map(|event| match &event.data {
            EventData::Node(Observation::MetadataCommitted {
                record: MetadataEvent::BrokerRegistered { broker, broker_epoch },
                ..
            }) if broker.0 == host as i32 => Some(*broker_epoch),
            _ => None,
        });
        self.control_request_for(host, controller_epoch, broker_epoch.expect("the broker has registered"))
    }

    fn control_request_for(
        &mut self,
        host: u32,
        controller_epoch: i32,
        broker_epoch: i64,
    ) -> &mut TraceBuilder {
        let api = "UpdateMetadata";
        let controller = NodeId(0);
        self.zk_mode(
            host,
            ZkModeEvent::ControlRequest {
                api,
                controller,
                is_kraft: false,
                controller_epoch,
                broker_epoch,
                error: None,
            },
        )
    }

    /// Delivers an UpdateMetadata request with the current state of `orders/0`, or without partitions.
    pub(crate) fn update_metadata(
        &mut self,
        host: u32,
        controller_epoch: i32,
        has_partition: bool,
    ) -> &mut TraceBuilder {
        let partitions: Vec<_> =
            has_partition.then(|| (log(), self.registration().partition_epoch)).into_iter().collect();
        self.control_request(host, controller_epoch).zk_mode(host, ZkModeEvent::MetadataCached { partitions })
    }

    /// Makes the controller, broker 0, give up the last write of `orders/0`, with or without a lost
    /// connection.
    pub(crate) fn abandon_write(&mut self, has_disconnected: bool) -> &mut TraceBuilder {
        if has_disconnected {
            self.node(0, Observation::ZooKeeper(ZooKeeperEvent::Disconnected { session: 1 }));
        }
        let partition_epoch = self.registration().partition_epoch;
        self.zk_mode(0, ZkModeEvent::WriteAbandoned { partition: partition(), partition_epoch })
    }

    fn deletion_marker(&mut self, exists: bool) -> &mut TraceBuilder {
        self.written(ZnodeWrite::DeletionMarker { topic: "orders".into(), exists })
    }

    /// Returns a check's result after this many seconds in which nothing changes.
    pub(crate) fn outcome_after_idling(mut self, seconds: u64, check: &str) -> Outcome {
        for _ in 0..seconds {
            self.wait(1_000).zk_mode(0, ZkModeEvent::MetadataCached { partitions: Vec::new() });
        }
        self.outcome(check)
    }
}

#[test]
fn a_controller_epoch_has_one_winner_and_only_the_last_one_writes() {
    for (won, writer, expected) in [(2, 2, Held), (1, 2, Violated), (2, 1, Violated)] {
        let mut trace = started();
        trace.written(ZnodeWrite::ControllerEpoch(2)).active(1, won, true).state(1, 0, 1, &[0, 1], writer);
        assert_eq!(trace.outcome("controller-epochs-fenced"), expected, "{won} {writer}");
    }
}

#[test]
fn a_process_applies_no_request_with_an_older_epoch() {
    for (restarts, controller_epoch, broker_epoch, expected) in
        [(false, 2, 7, Held), (false, 1, 7, Violated), (false, 2, 6, Violated), (true, 1, 7, Held)]
    {
        let mut trace = started();
        trace.control_request(1, 2);
        if restarts {
            trace.crash(1, CrashMode::Process);
        }
        trace.zk_mode(1, ZkModeEvent::Registered { broker_epoch: 7 }).control_request_for(
            1,
            controller_epoch,
            broker_epoch,
        );
        assert_eq!(trace.outcome("control-requests-fenced"), expected, "{controller_epoch} {broker_epoch}");
    }
}

#[test]
fn only_a_proposed_isr_is_written_without_a_new_leader_epoch() {
    for (version, leader, epoch, isr, expected) in [
        (1, 0, 0, &[0, 1][..], Held),
        (1, 0, 1, &[0, 2], Held),
        (1, 0, 0, &[0, 2], Violated),
        (1, 1, 0, &[0, 1], Violated),
        (1, 0, 2, &[0, 1], Violated),
        (2, 0, 1, &[0, 1], Violated),
        (1, -1, 1, &[], Violated),
    ] {
        let mut trace = started();
        trace.propose_isr(&[0, 1, 2], &[0, 1]).state(version, leader, epoch, isr, 1);
        assert_eq!(trace.outcome("partition-writes-legal"), expected, "{version} {leader} {epoch} {isr:?}");
    }
}

#[test]
fn a_leader_that_is_alone_in_its_isr_commits_its_log() {
    for (commits, expected) in [(true, Held), (false, Violated)] {
        let mut trace = started_with(config().with_setting("min.insync.replicas", "1"));
        trace.append(0, AppendRole::Leader(0), batch(0, 2, 0, 1));
        trace.propose_isr(&[0, 1, 2], &[0]).isr_committed(0, 0, &[0]);
        if commits {
            trace.commit(0, 0, 0, 2);
        }
        assert_eq!(trace.outcome_after_idling(2, "high-watermark-follows-shrink"), expected);
    }
}

#[test]
fn a_topic_is_removed_after_its_replicas() {
    for (confirming, expected) in [(0..3, Held), (0..2, Violated)] {
        let mut trace = started();
        trace
            .zk_mode(2, ZkModeEvent::ReplicasDeleted { partitions: vec![partition()] })
            .deletion_marker(true);
        for broker in confirming {
            trace.zk_mode(broker, ZkModeEvent::ReplicasDeleted { partitions: vec![partition()] });
        }
        let mut replicas: Vec<_> = (0..3).map(|broker| (partition(), NodeId(broker))).collect();
        replicas.push((TopicPartition::new("orders", 1), NodeId(0)));
        trace.written(ZnodeWrite::TopicRemoved { topic: "orders".into(), replicas });
        assert_eq!(trace.outcome("topic-deletion-confirmed"), expected);
    }
}

#[test]
fn a_deletion_completes_unless_a_broker_is_down() {
    for (completes, is_down, expected) in [(true, false, Held), (false, true, Held), (false, false, Violated)]
    {
        let mut trace = started();
        trace.deletion_marker(true).deletion_marker(!completes);
        if is_down {
            trace.crash(2, CrashMode::Process);
        }
        assert_eq!(
            trace.outcome_after_idling(60, "topic-deletion-completes"),
            expected,
            "{completes} {is_down}"
        );
    }
}

#[test]
fn exactly_one_controller_remains() {
    for (resigns, is_replaced, expected) in
        [(true, true, Held), (true, false, Violated), (false, true, Violated)]
    {
        let mut trace = started();
        trace.active(0, 1, !resigns).active(1, 2, is_replaced);
        assert_eq!(trace.outcome_after_idling(60, "controller-elected"), expected, "{resigns} {is_replaced}");
    }
}

#[test]
fn every_broker_learns_its_roles_and_the_metadata() {
    for (cached_behind, role_behind, expected) in [(0, 0, Held), (1, 0, Violated), (0, 1, Violated)] {
        let mut trace = started();
        let epoch = trace.elect(Some(0), 1, &[0, 1, 2]).lead(0, 1, 0).registration().partition_epoch;
        for (broker, cached) in [(0, epoch), (1, epoch), (2, epoch - cached_behind)] {
            trace.zk_mode(broker, ZkModeEvent::MetadataCached { partitions: vec![(log(), cached)] });
        }
        trace.follow(1, 1, 0).follow(2, 1 - role_behind, 0);
        assert_eq!(
            trace.outcome_after_idling(60, "broker-views-converge"),
            expected,
            "{cached_behind} {role_behind}"
        );
    }
}

#[test]
fn leaders_are_rebalanced_as_configured() {
    for (is_enabled, expected) in [(true, Held), (false, Violated)] {
        let config = config().with_node_setting("auto.leader.rebalance.enable", &is_enabled.to_string());
        let mut trace = started_with(config);
        trace.elect(Some(1), 1, &[0, 1, 2]);
        assert_eq!(trace.outcome("controller-acts"), expected, "{is_enabled}");
    }
}

#[test]
fn the_first_replica_in_the_isr_is_elected() {
    for (leader, expected) in [(1, Held), (2, Violated)] {
        let mut trace = started();
        trace.crash(0, CrashMode::Process).elect(Some(leader), 1, &[1, 2]);
        assert_eq!(trace.outcome_after_idling(2, "candidates-kept"), expected);
    }
}
