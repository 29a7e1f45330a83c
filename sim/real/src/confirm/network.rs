//! The network of a real run. Every host has an IP address of its own.
//!
//! With namespaces, each node has one, the clients share that of this process, and a router in a further one joins
//! them. A partition is a routing rule there, so packets vanish without an error at either end.

use std::ffi::OsString;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpListener};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};

use broker::collections::VecMap;
use broker::io::{Address, Listener};
use engine::world::{EffectId, NetworkPartition, TrafficClass};
use plan::{HostId, Plan};

use super::{ConfirmError, failed_to};

/// The most hosts that get an address.
pub(super) const MAX_HOSTS: usize = 250;
/// The listeners of a node, with their names in its config.
pub(super) const LISTENERS: [(Listener, &str); 3] = [
    (Listener::Client, "CLIENT"),
    (Listener::Replication, "REPLICATION"),
    (Listener::Controller, "CONTROLLER"),
];
const ROUTER: Ipv4Addr = Ipv4Addr::new(10, 0, 0, 254);
/// The address from which the cluster is observed. No fault affects it.
const OBSERVER: Ipv4Addr = Ipv4Addr::new(10, 0, 0, 253);
/// The variable that holds the id of a process which has entered a namespace of its own.
const ENTERED: &str = "KAFKASIM_NAMESPACE";

/// Executes this command again in a network namespace of its own, unless it is in one. Returns whether it is.
pub fn enter_namespace() -> bool {
    let id = std::process::id().to_string();
    if std::env::var(ENTERED).as_ref() == Ok(&id) {
        return true;
    }
    let Ok(program) = std::env::current_exe() else { return false };
    let probe = "ip link add name one type veth peer name two && ip rule add ipproto tcp dport 1 blackhole \
                 && echo 1 >/proc/sys/net/ipv4/ip_forward && nsenter --version";
    // Root needs no user namespace, in which it could not read the files of other users.
    for options in [&["--net"][..], &["--net", "--user", "--map-root-user"]] {
        let result = system_command("unshare").args(options).args(["sh", "-c", probe]).output();
        if result.is_ok_and(|output| output.status.success()) {
            let arguments = std::env::args_os().skip(1);
            let _ = system_command("unshare")
                .args(options)
                .arg(&program)
                .args(arguments)
                .env(ENTERED, &id)
                .exec();
        }
    }
    false
}

/// Returns a command that also finds the programs of root.
fn system_command(program: &str) -> Command {
    let mut path = std::env::var_os("PATH").unwrap_or_default();
    path.push(":/usr/sbin:/sbin");
    let mut command = Command::new(program);
    command.env("PATH", path);
    command
}

/// A network namespace. Its process ends when its standard input is closed, so it never outlives this one.
struct Namespace(Child);

impl Namespace {
    fn create() -> Result<Namespace, ConfirmError> {
        let script = "echo 1 >/proc/sys/net/ipv4/ip_forward && echo && exec cat";
        let mut command = system_command("unshare");
        command
            .args(["--net", "sh", "-c", script])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .process_group(0);
        let mut namespace = Namespace(command.spawn().map_err(failed_to("run unshare"))?);
        let mut ready = namespace.0.stdout.take().expect("it is piped");
        ready.read_exact(&mut [0]).map_err(failed_to("create a network namespace"))?;
        Ok(namespace)
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        let _ = self.0.wait();
    }
}

/// Runs lines of `ip` in the namespace of a process.
fn ip(process: u32, lines: &str) -> Result<(), ConfirmError> {
    configure(process, &["ip", "-batch", "-"], lines)
}

/// Runs a program with this input in the namespace of a process.
fn configure(process: u32, program: &[&str], input: &str) -> Result<(), ConfirmError> {
    let mut command = system_command("nsenter");
    command.arg(format!("--net=/proc/{process}/ns/net")).args(program).stdout(Stdio::null()).process_group(0);
    let mut child =
        command.stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().map_err(failed_to("run nsenter"))?;
    // If the write fails, the output tells why.
    let _ = child.stdin.take().expect("it is piped").write_all(input.as_bytes());
    let output = child.wait_with_output().map_err(failed_to("run nsenter"))?;
    if output.status.success() {
        return Ok(());
    }
    let error = String::from_utf8_lossy(&output.stderr);
    Err(ConfirmError::Environment(format!(
        "failed to configure the network: {}; try --loopback",
        error.trim()
    )))
}

/// The addresses of the hosts, and the links between them.
pub struct Network {
    /// The first three bytes of every address.
    subnet: [u8; 3],
    router: Option<Namespace>,
    nodes: VecMap<HostId, Namespace>,
    /// The routing rules of each partition, indexed by its id.
    partitions: Vec<Vec<String>>,
}

impl Network {
    /// Creates a network of loopback addresses that no other run uses. It cannot be partitioned.
    ///
    /// # Errors
    ///
    /// Fails if another program listens on one of Kafka's ports at all addresses.
    pub fn loopback() -> Result<Network, ConfirmError> {
        let [.., high, low] = std::process::id().to_be_bytes();
        let subnet = [127, high.max(1), low];
        let network = Network { subnet, router: None, nodes: VecMap::new(), partitions: Vec::new() };
        for (listener, _) in LISTENERS {
            let port = listener.port();
            TcpListener::bind((network.ip(HostId(0)), port)).map_err(|error| {
                ConfirmError::Environment(format!(
                    "failed to listen on port {port}: {error}; stop the program that uses it"
                ))
            })?;
        }
        Ok(network)
    }

    /// Creates a namespace for each node. [`enter_namespace`] must have returned true.
    ///
    /// # Errors
    ///
    /// Fails if `unshare` or `ip` does.
    pub fn of_namespaces(plan: &Plan) -> Result<Network, ConfirmError> {
        let router = Namespace::create()?;
        let router_id = router.0.id();
        ip(router_id, &format!("link set lo up\naddress add {ROUTER}/32 dev lo\n"))?;
        let mut network = Network {
            subnet: [10, 0, 0],
            router: Some(router),
            nodes: VecMap::new(),
            partitions: Vec::new(),
        };
        let mut local_addresses = vec![OBSERVER];
        for (host, _) in plan.hosts() {
            if plan.is_server(host) {
                let namespace = Namespace::create()?;
                attach(router_id, namespace.0.id(), &[network.ip(host)])?;
                network.nodes.insert(host, namespace);
            } else {
                local_addresses.push(network.ip(host));
            }
        }
        attach(router_id, std::process::id(), &local_addresses)?;
        Ok(network)
    }

    pub(super) fn ip(&self, host: HostId) -> Ipv4Addr {
        let [a, b, c] = self.subnet;
        Ipv4Addr::new(a, b, c, host.0 as u8 + 1)
    }

    pub(super) fn address(&self, host: HostId, listener: Listener) -> Address {
        Address::new(self.ip(host).to_string(), listener.port())
    }

    /// Returns the words that run a program on a node.
    pub(super) fn command_prefix(&self, host: HostId) -> Vec<OsString> {
        let Some(namespace) = self.nodes.get(&host) else { return Vec::new() };
        vec!["nsenter".into(), format!("--net=/proc/{}/ns/net", namespace.0.id()).into()]
    }

    /// Drops packets from now on. On loopback it has no effect.
    pub(super) fn partition(&mut self, partition: &NetworkPartition) -> Result<EffectId, ConfirmError> {
        let id = self.partitions.len();
        let mut rules = Vec::new();
        for selector in selectors(&partition.classes) {
            for from in &partition.from {
                for to in partition.to.iter().filter(|to| *to != from) {
                    rules.push(format!(
                        "priority {} from {} to {} ipproto tcp {selector}",
                        id + 1,
                        self.ip(*from),
                        self.ip(*to)
                    ));
                }
            }
        }
        self.change_rules("add", &rules)?;
        self.partitions.push(rules);
        Ok(EffectId(id as u64))
    }

    /// Makes the kernel forget a node's closed connections within a second, or restores its default. Otherwise a machine
    /// that was off would still retransmit their last packets when it returns.
    pub(super) fn set_forgets_connections(&self, host: HostId, forgets: bool) -> Result<(), ConfirmError> {
        let Some(namespace) = self.nodes.get(&host) else { return Ok(()) };
        configure(
            namespace.0.id(),
            &["tee", "/proc/sys/net/ipv4/tcp_orphan_retries"],
            if forgets { "1" } else { "0" },
        )
    }

    /// Ends a partition. Returns whether it was in effect.
    pub(super) fn heal(&mut self, id: EffectId) -> Result<bool, ConfirmError> {
        let rules = self.partitions.get_mut(id.0 as usize).map(std::mem::take).unwrap_or_default();
        self.change_rules("delete", &rules)?;
        Ok(!rules.is_empty())
    }

    fn change_rules(&self, verb: &str, rules: &[String]) -> Result<(), ConfirmError> {
        let Some(router) = &self.router else { return Ok(()) };
        ip(
            router.0.id(),
            &rules.iter().map(|rule| format!("rule {verb} {rule} blackhole\n")).collect::<String>(),
        )
    }
}

/// Connects the namespace of a process to the router. The first address is its default one.
fn attach(router: u32, process: u32, addresses: &[Ipv4Addr]) -> Result<(), ConfirmError> {
    let link = format!("to{process}");
    let mut of_router =
        format!("link add name {link} type veth peer name eth0 netns {process}\nlink set {link} up\n");
    let mut of_process = "link set lo up\nlink set eth0 up\n".to_owned();
    for address in addresses {
        of_router += &format!("route add {address}/32 dev {link}\n");
        of_process += &format!("address add {address}/32 dev eth0\n");
    }
    of_process += &format!("route add default via {ROUTER} dev eth0 onlink src {}\n", addresses[0]);
    ip(router, &of_router)?;
    ip(process, &of_process)
}

/// Returns the parts of routing rules that select the packets of these classes, or of all if there are none.
fn selectors(classes: &[TrafficClass]) -> Vec<String> {
    if classes.is_empty() {
        return vec![String::new()];
    }
    let mut selectors = Vec::new();
    for class in classes {
        let listener = match class {
            TrafficClass::Client => Listener::Client,
            TrafficClass::Replication => Listener::Replication,
            TrafficClass::Controller => Listener::Controller,
            TrafficClass::ZooKeeper | TrafficClass::Connect => continue,
        };
        selectors.extend(["sport", "dport"].map(|side| format!("{side} {}", listener.port())));
    }
    selectors
}
