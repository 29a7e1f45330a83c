//! Kafka nodes as programs.

use std::sync::Arc;

use broker::collections::VecMap;
use broker::config::{NodeConfig, SecurityConfig};
use broker::ids::NodeId;
use broker::io::{Address, Disk, Input, Listener};
use broker::metadata::KRAFT_VERSION;
use broker::time::{Duration, Instant};
use broker::{IdleTimers, Node};
use engine::world::{Boot, Machine, Outputs, Program, StartError, Timing};
use plan::{HostId, HostKind, NodeMode, Plan};

use super::RunError;

/// The program of one Kafka node. Every incarnation boots from the node's disk.
struct NodeProgram {
    /// The configuration with both the voters and the ZooKeeper servers, as far as the cluster has them.
    config: NodeConfig,
    /// The mode, which selects those that the node is given.
    mode: NodeMode,
}

struct NodeMachine(Node);

impl Program for NodeProgram {
    fn boot(&self, boot: Boot<'_>) -> Result<Box<dyn Machine>, StartError> {
        let mut config = NodeConfig {
            wall_clock_lag: boot.wall_clock_lag,
            timing: boot.timing,
            is_restart: boot.incarnation > 0,
            ..self.config.clone()
        };
        match self.mode {
            NodeMode::ZooKeeper => config.voters.clear(),
            NodeMode::Migrating => {}
            NodeMode::KRaft => config.zookeeper.clear(),
        }
        let node = Node::boot(config, boot.disk, boot.now, boot.seed, &mut boot.out.effects);
        Ok(Box::new(NodeMachine(node?)))
    }

    fn set_mode(&mut self, mode: NodeMode) {
        self.mode = mode;
    }

    fn set_release(&mut self, release: broker::release::Release) {
        self.config.broker = self.config.broker.in_release(release);
    }
}

impl Machine for NodeMachine {
    fn step(&mut self, now: Instant, input: Input, disk: &mut dyn Disk, out: &mut Outputs) {
        self.0.step(now, input, disk, &mut out.effects);
    }

    fn as_node(&self) -> Option<&Node> {
        Some(&self.0)
    }

    fn set_wall_clock_lag(&mut self, behind: Duration) {
        self.0.set_wall_clock_lag(behind);
    }

    fn next_deadline(&self) -> Option<Instant> {
        self.0.next_deadline()
    }

    fn idle_timers(&mut self, idle: &mut IdleTimers) {
        self.0.idle_timers(idle);
    }

    fn as_node_mut(&mut self) -> Option<&mut Node> {
        Some(&mut self.0)
    }
}

/// Returns `controller.quorum.voters`: the controller listener of every voter. Observers also use it to find
/// the quorum, as they would use `controller.quorum.bootstrap.servers` (KIP-853).
fn voters(plan: &Plan) -> VecMap<NodeId, Address> {
    let address = |host: HostId| Address::new(plan.host_name(host), Listener::Controller.port());
    plan.voters().into_iter().filter_map(|host| Some((plan.node_id(host)?, address(host)))).collect()
}

/// Creates the program of the Kafka node or ZooKeeper server on a host. `advertised` overrides the address
/// that a node gives to clients, and `security` applies to external clients.
///
/// # Errors
///
/// Fails if the host is a client.
pub fn node_program(
    plan: &Plan,
    host: HostId,
    advertised: Option<Address>,
    security: Option<Arc<SecurityConfig>>,
) -> Result<Box<dyn Program>, RunError> {
    let Some(planned) = plan.hosts.get(host.0 as usize) else { return Err(RunError::NotANode(host.0)) };
    if let HostKind::ZooKeeper { id } = planned.kind {
        return Ok(super::zookeeper::server_program(plan, id));
    }
    let HostKind::Node { node_id, is_broker, is_controller } = planned.kind else {
        return Err(RunError::NotANode(host.0));
    };
    let mut broker = planned.config.typed().clone();
    broker.given.extend(security.iter().flat_map(|security| security.described.clone()));
    let scenarios::model::Data {
        unflushed,
        offsets_partition,
        transactions_partition,
        recovery_rate,
        load_rate,
        ..
    } = plan.data;
    let data = broker::config::DataVolumes {
        unflushed,
        offsets_partition,
        transactions_partition,
        recovery_rate,
        load_rate,
    };
    // A served node takes real time to read its logs.
    let data = (advertised.is_none() || !plan.data.is_default()).then_some(data);
    // The quorum of a migration is static (KIP-853 needs a quorum that was formatted for it).
    let static_quorum =
        if is_controller && plan.migrates() { Some((KRAFT_VERSION.to_owned(), 0)) } else { None };
    Ok(Box::new(NodeProgram {
        mode: if plan.is_zookeeper_mode() { NodeMode::ZooKeeper } else { NodeMode::KRaft },
        config: NodeConfig {
            node_id,
            cluster_id: plan.cluster_id(),
            is_broker,
            is_controller,
            host: Arc::from(planned.name.as_str()),
            advertised,
            voters: voters(plan),
            zookeeper: super::zookeeper::addresses(plan, Listener::ZooKeeper),
            rack: planned.rack.clone(),
            features: plan.features.clone().into_iter().chain(static_quorum).collect(),
            broker,
            security,
            delays: Timing::of(plan).node,
            data,
            defects: plan.defect_set(),
            wall_clock_lag: Default::default(),
            is_restart: false,
            timing: Default::default(),
        },
    }))
}
