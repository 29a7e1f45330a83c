//! ZooKeeper servers as programs. Each reports the transactions that it commits as Kafka's metadata.

mod metadata;

use broker::IdleTimers;
use broker::config::BrokerConfig;
use broker::io::{Address, Disk, Effects, Input, Listener};
use broker::time::Instant;
use broker::trace::Observation;
use broker::zookeeper_client::Zxid;
use broker::zookeeper_controller::{ZkModeEvent, ZnodeWrite};
use engine::nemesis::requested_expiry;
use engine::world::{Boot, Machine, Outputs, Program, StartError};
use plan::{HostId, Plan, ZOOKEEPER_TICK};
use state::cluster::first_offset_of;
use zookeeper::{DataTree, Server, ServerConfig, ZnodeChange};

struct ServerProgram {
    config: ServerConfig,
    /// The settings from which topics get their defaults.
    broker: BrokerConfig,
}

struct ServerMachine(Server);

impl Program for ServerProgram {
    fn boot(&self, boot: Boot<'_>) -> Result<Box<dyn Machine>, StartError> {
        let broker = self.broker.clone();
        let mut cache = metadata::Cache::default();
        let listener =
            Box::new(move |zxid: Zxid, changes: &[ZnodeChange], tree: &DataTree, out: &mut Effects| {
                let records =
                    changes.iter().flat_map(|change| metadata::events(change, tree, &broker, &mut cache));
                for (record, offset) in records.zip(first_offset_of(zxid)..) {
                    out.observe(Observation::MetadataCommitted { offset, record });
                }
                // A KRaft controller deletes `/controller` and creates it again in one transaction.
                let is_last = |(at, change): &(usize, &ZnodeChange)| {
                    changes.get(at + 1).is_none_or(|next| next.path != change.path)
                };
                let writes = (changes.iter().enumerate().filter(is_last).map(|(_, change)| change))
                    .filter_map(|change| {
                        ZnodeWrite::of(&change.path, change.before.as_ref(), change.after.as_ref())
                    });
                for write in writes {
                    out.observe(Observation::ZkMode(ZkModeEvent::Committed { zxid, write }));
                }
            });
        let server = Server::boot(
            ServerConfig { timing: boot.timing, ..self.config.clone() },
            listener,
            boot.disk,
            boot.now,
            boot.seed,
            &mut boot.out.effects,
        );
        Ok(Box::new(ServerMachine(server.map_err(|error| StartError::ZooKeeper(error.to_string()))?)))
    }
}

impl Machine for ServerMachine {
    fn step(&mut self, now: Instant, input: Input, disk: &mut dyn Disk, out: &mut Outputs) {
        match requested_expiry(&input) {
            Some(session) => self.0.expire_session(session, now, disk, &mut out.effects),
            None => self.0.step(now, input, disk, &mut out.effects),
        }
    }

    fn next_deadline(&self) -> Option<Instant> {
        self.0.next_deadline()
    }

    fn idle_timers(&mut self, _idle: &mut IdleTimers) {}
}

/// Returns the address of one listener of every server, in order of id.
pub(super) fn addresses(plan: &Plan, listener: Listener) -> Vec<Address> {
    let address = |host: HostId| Address::new(plan.host_name(host), listener.port());
    plan.zookeepers().into_iter().map(address).collect()
}

/// Creates the program of the ZooKeeper server with this id.
pub(super) fn server_program(plan: &Plan, id: u32) -> Box<dyn Program> {
    let peers = (0..).zip(addresses(plan, Listener::ZooKeeperPeer)).collect();
    let config = ServerConfig {
        tick_time: ZOOKEEPER_TICK,
        defects: plan.defect_set(),
        ..ServerConfig::new(id, peers)
    };
    Box::new(ServerProgram { config, broker: plan.first_broker_config().clone() })
}
