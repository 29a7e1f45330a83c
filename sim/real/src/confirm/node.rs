//! The files and the process of one Kafka node.

use std::ffi::OsString;
use std::fs::{self, File};
use std::net::{SocketAddr, TcpStream};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use broker::io::{ExitReason, Listener};
use broker::metadata::KRAFT_VERSION;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use plan::trace::{HostState, StopKind, WorldEvent};
use plan::{HostId, Plan};
use scenarios::model::ConfigMap;

use super::network::LISTENERS;
use super::server_log::ServerLog;
use super::{ConfirmError, Distribution, Network, failed_to};

const CLUSTER_ID: &str = "a2Fma2FzaW0tY29uZmlybQ";
/// The names in a node's folder.
const PROPERTIES: &str = "server.properties";
const LOG: &str = "server.log";
const DISK: &str = "disk";

/// A JVM. It is killed when it is dropped, and by the kernel when the thread that started it ends.
struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// A broker, a controller or both, across all its processes.
pub(super) struct Node {
    pub state: HostState,
    /// Whether the director has started it since the run last looked.
    pub is_restart_requested: bool,
    /// Whether one of its servers has exited by itself.
    pub has_exited: bool,
    /// The signal that has ended one of its servers. The scenario has not sent it.
    pub killed_by: Option<i32>,
    /// The output of all its processes.
    pub log: ServerLog,
    name: String,
    folder: PathBuf,
    config: ConfigMap,
    /// The command line of a JVM on this node.
    jvm: Vec<OsString>,
    /// For a controller, its listener, which shows that it has started.
    controller: Option<SocketAddr>,
    /// For a controller, the options of `kafka-storage.sh format` for a replaced disk.
    format_options: Vec<String>,
    formatter: Option<Process>,
    server: Option<Process>,
    boots: u32,
    /// Whether the server's process has been reported as started.
    has_started: bool,
    is_stopping: bool,
}

impl Node {
    /// Writes the node's config to a folder of its name in `work`, and begins to format its disk.
    pub fn create(
        plan: &Plan,
        host: HostId,
        kafka: &Distribution,
        network: &Network,
        work: &Path,
    ) -> Result<Node, ConfirmError> {
        let name = plan.host_name(host).to_owned();
        let listener = SocketAddr::from((network.ip(host), Listener::Controller.port()));
        let folder = work.join(&name);
        write(&folder.join(LOG), "")?;
        let log = File::open(folder.join(LOG)).map_err(failed_to("open a node's log"))?;
        let mut node = Node {
            state: HostState::Down,
            is_restart_requested: false,
            has_exited: false,
            killed_by: None,
            log: ServerLog::new(log),
            folder,
            name,
            config: config(plan, host),
            jvm: [network.command_prefix(host), kafka.jvm(&work.join("hosts"))].concat(),
            controller: plan.controllers().contains(&host).then_some(listener),
            format_options: format_options(plan, false),
            formatter: None,
            server: None,
            boots: 0,
            has_started: false,
            is_stopping: false,
        };
        let escaped = |value: &str| value.replace('\\', "\\\\").replace('\n', "\\n").replace('\r', "\\r");
        let lines = node.config.iter().map(|(name, value)| format!("{name}={}\n", escaped(value)));
        write(&node.folder.join(PROPERTIES), &lines.into_iter().collect::<String>())?;
        node.format(&format_options(plan, plan.voters().contains(&host)))?;
        Ok(node)
    }

    /// Gives a node that is down a new disk.
    pub fn replace_disk(&mut self) -> Result<(), ConfirmError> {
        self.format(&self.format_options.clone())
    }

    fn format(&mut self, options: &[String]) -> Result<(), ConfirmError> {
        self.remove_disk()?;
        if self.controller.is_some() {
            let mut words = vec!["kafka.tools.StorageTool", "format", "-t", CLUSTER_ID, "-c", PROPERTIES];
            words.extend(options.iter().map(String::as_str));
            self.formatter = Some(self.spawn(&words)?);
            return Ok(());
        }
        // A broker needs only this file, which saves the start of a JVM. It adds a `directory.id` itself.
        let text = format!("version=1\ncluster.id={CLUSTER_ID}\nnode.id={}\n", self.config["node.id"]);
        for directory in self.config["log.dirs"].split(',') {
            write(&self.folder.join(directory).join("meta.properties"), &text)?;
        }
        Ok(())
    }

    fn remove_disk(&mut self) -> Result<(), ConfirmError> {
        self.formatter = None;
        self.server = None;
        let disk = self.folder.join(DISK);
        if disk.exists() {
            fs::remove_dir_all(&disk).map_err(failed_to(format!("delete {}", disk.display())))?;
        }
        Ok(())
    }

    fn spawn(&self, arguments: &[&str]) -> Result<Process, ConfirmError> {
        let log = || {
            File::options().append(true).open(self.folder.join(LOG)).map_err(failed_to("open a node's log"))
        };
        let mut command = Command::new("setpriv");
        // This process may have been killed before the signal was requested.
        command.args(["--pdeathsig", "KILL", "sh", "-c", r#"[ $PPID = $0 ] && exec "$@""#]);
        command.arg(std::process::id().to_string()).args(&self.jvm).args(arguments);
        command.current_dir(&self.folder).stdin(Stdio::null()).stdout(log()?).stderr(log()?).process_group(0);
        command.spawn().map(Process).map_err(failed_to(format!("start {}", self.name)))
    }

    /// Starts the server if that is due, and returns an event if it has started or exited.
    pub fn poll(&mut self) -> Result<Option<WorldEvent>, ConfirmError> {
        if let Some(Process(formatter)) = &mut self.formatter {
            match formatter.try_wait().map_err(failed_to("wait for a node"))? {
                None => return Ok(None),
                Some(status) if status.success() => self.formatter = None,
                Some(_) => return Err(self.failure("could not be formatted")),
            }
        }
        let Some(Process(server)) = &mut self.server else {
            if self.state.is_running() && self.is_stopping {
                return Ok(Some(self.stop(StopKind::Halt { reason: ExitReason::ShutdownDuringStartup })));
            } else if self.state.is_running() {
                self.server = Some(self.spawn(&["kafka.Kafka", PROPERTIES])?);
            }
            return Ok(None);
        };
        if let Some(status) = server.try_wait().map_err(failed_to("wait for a node"))? {
            self.has_exited = true;
            // A JVM that is still starting does not handle the signal of a shutdown.
            let is_requested = |signal: &i32| self.is_stopping && *signal == Signal::SIGTERM as i32;
            self.killed_by = self.killed_by.or(status.signal().filter(|signal| !is_requested(signal)));
            let reason = if self.is_stopping {
                ExitReason::ControlledShutdown
            } else {
                ExitReason::fatal(status.to_string())
            };
            return Ok(Some(self.stop(StopKind::Halt { reason })));
        }
        let listens = |address| TcpStream::connect_timeout(&address, Duration::from_millis(20)).is_ok();
        if self.state.is_running() && !self.has_started && self.controller.is_none_or(listens) {
            self.state = HostState::Up;
            self.has_started = true;
            self.boots += 1;
            return Ok(Some(WorldEvent::Started { incarnation: self.boots - 1 }));
        }
        Ok(None)
    }

    /// Kills the server if it runs, and returns the event.
    pub fn stop(&mut self, kind: StopKind) -> WorldEvent {
        self.server = None;
        self.state = HostState::Down;
        self.has_started = false;
        self.is_stopping = false;
        WorldEvent::Stopped { kind }
    }

    /// Requests a controlled shutdown.
    pub fn shut_down(&mut self) {
        self.is_stopping = self.state != HostState::Down;
        self.signal(Signal::SIGTERM);
    }

    pub fn set_paused(&mut self, is_paused: bool) {
        self.state = if is_paused { HostState::Paused } else { HostState::Up };
        self.signal(if is_paused { Signal::SIGSTOP } else { Signal::SIGCONT });
    }

    fn signal(&self, signal: Signal) {
        if let Some(Process(server)) = &self.server {
            // The next poll notices if it has exited.
            let _ = kill(Pid::from_raw(server.id() as i32), signal);
        }
    }

    /// Returns an error that quotes the last exception in the node's log, or else its last line.
    pub fn failure(&self, what: &str) -> ConfirmError {
        let path = self.folder.join(LOG);
        let log = fs::read_to_string(&path).unwrap_or_default();
        let exception = log.lines().rfind(|line| line.contains("Exception: ") || line.contains("Error: "));
        let line = exception.or(log.lines().last()).unwrap_or("no output");
        ConfirmError::Environment(format!("{} {what}: {}\n  see {}", self.name, line.trim(), path.display()))
    }
}

/// Keeps the config and the log.
impl Drop for Node {
    fn drop(&mut self) {
        let _ = self.remove_disk();
    }
}

pub(super) fn write(path: &Path, text: &str) -> Result<(), ConfirmError> {
    let result = path.parent().map_or(Ok(()), fs::create_dir_all).and_then(|()| fs::write(path, text));
    result.map_err(failed_to(format!("write {}", path.display())))
}

fn is_quorum_dynamic(plan: &Plan) -> bool {
    plan.initial_level(KRAFT_VERSION) > 0
}

/// Returns a list with an entry for each voter, which is made from its node id and its endpoint.
fn list_voters(plan: &Plan, entry: impl Fn(i32, String) -> String) -> String {
    let endpoint = |host| format!("{}:{}", plan.host_name(host), Listener::Controller.port());
    let entries =
        plan.voters().into_iter().filter_map(|host| Some(entry(plan.node_id(host)?.0, endpoint(host))));
    entries.into_iter().collect::<Vec<_>>().join(",")
}

fn format_options(plan: &Plan, is_initial_voter: bool) -> Vec<String> {
    let features = plan.features.iter().filter(|(name, _)| *name != KRAFT_VERSION);
    let mut options: Vec<_> = features.map(|(name, level)| format!("--feature={name}={level}")).collect();
    if is_quorum_dynamic(plan) && is_initial_voter {
        let directory = |id| BASE64_URL_SAFE_NO_PAD.encode(format!("voter-{id:010}"));
        let voters = list_voters(plan, |id, endpoint| format!("{id}@{endpoint}:{}", directory(id)));
        options.push(format!("--initial-controllers={voters}"));
    } else if is_quorum_dynamic(plan) {
        options.push("--no-initial-controllers".to_owned());
    }
    options
}

/// Returns the `server.properties` of a node: the scenario's configs, with our listeners and directories.
fn config(plan: &Plan, host: HostId) -> ConfigMap {
    let planned = &plan.hosts[host.0 as usize];
    let mut config = ConfigMap::clone(&planned.config);
    let directories = config.get("log.dirs").map_or(1, |list| list.split(',').count());
    let mut roles = Vec::new();
    let mut listeners = Vec::new();
    for (role, hosts, role_listeners) in
        [("broker", plan.brokers(), &LISTENERS[..2]), ("controller", plan.controllers(), &LISTENERS[2..])]
    {
        if hosts.contains(&host) {
            roles.push(role);
            listeners.extend(
                role_listeners
                    .iter()
                    .map(|(listener, name)| format!("{name}://{}:{}", planned.name, listener.port())),
            );
        }
    }
    let quorum = if is_quorum_dynamic(plan) {
        ("controller.quorum.bootstrap.servers", list_voters(plan, |_, endpoint| endpoint))
    } else {
        ("controller.quorum.voters", list_voters(plan, |id, endpoint| format!("{id}@{endpoint}")))
    };
    let node_configs = [
        quorum,
        ("node.id", plan.node_id(host).map_or(0, |id| id.0).to_string()),
        ("process.roles", roles.join(",")),
        ("listeners", listeners.join(",")),
        ("advertised.listeners", listeners.join(",")),
        ("listener.security.protocol.map", LISTENERS.map(|(_, name)| format!("{name}:PLAINTEXT")).join(",")),
        ("inter.broker.listener.name", "REPLICATION".to_owned()),
        ("controller.listener.names", "CONTROLLER".to_owned()),
        ("log.dirs", (0..directories).map(|number| format!("{DISK}/{number}")).collect::<Vec<_>>().join(",")),
        ("metadata.log.dir", format!("{DISK}/0")),
        // The default takes 128 MB of each heap.
        ("log.cleaner.dedupe.buffer.size", (8 << 20).to_string()),
    ];
    config.extend(node_configs.map(|(name, value)| (name.to_owned(), value)));
    config.extend(planned.rack.clone().map(|rack| ("broker.rack".to_owned(), rack)));
    config
}
