//! What an instance of an application gets from its host.

use std::fmt::Display;
use std::io;

use broker::ids::TopicPartition;

use crate::process::Process;
use crate::{Connection, Store};

/// One process of an `[[application]]`. The application's function gets a new one at each start.
#[derive(Clone)]
pub struct Application {
    pub(crate) process: Process,
    pub(crate) incarnation: u32,
    pub(crate) bootstrap_servers: String,
    pub(crate) store: Store,
}

impl Application {
    /// Returns the name of the instance, such as `billing-0`, which a restart does not change.
    pub fn name(&self) -> String {
        self.process.state().name.clone()
    }

    /// Returns how often the instance was started before.
    pub fn restarts(&self) -> u32 {
        self.incarnation
    }

    /// Returns the value for `bootstrap.servers`, such as `broker-0:9092,broker-1:9092`.
    pub fn bootstrap_servers(&self) -> String {
        self.bootstrap_servers.clone()
    }

    /// Returns the key-value store, which all applications of the run share.
    pub fn store(&self) -> Store {
        self.store.clone()
    }

    /// Connects to a broker, for a Kafka client that has a pluggable transport.
    ///
    /// # Errors
    ///
    /// Fails if the connection is refused or times out. A host name that the cluster does not have fails the
    /// run.
    pub async fn connect(&self, host: &str, port: u16) -> io::Result<Connection> {
        Connection::open(host, port).await
    }

    /// Reports that the application has finished a record that it read as a member of `group`. Once a group
    /// reports records, committing past one that was never reported fails the check `group-reads-all`.
    pub fn processed(&self, group: &str, topic: &str, partition: i32, offset: i64) {
        crate::client::processed(group, TopicPartition::new(topic, partition), offset);
    }

    /// Returns a future that completes when a fault shuts the instance down, like a handler of SIGTERM. A
    /// process that has never called this ends at once.
    pub fn shutdown_requested(&self) -> impl Future<Output = ()> + Send + use<> {
        let process = self.process.clone();
        process.state().handles_shutdown = true;
        async move { _ = process.wait(None, |state| state.is_shutdown_requested.then_some(())).await }
    }
}

/// The result of an application's function: `()`, or `Result<(), E>`.
pub trait ExitStatus {
    /// Returns the error with which the process exits, if any. It counts against `[expect] max_exits`,
    /// and a `[[restart_policy]]` applies.
    fn error(self) -> Option<String>;
}

impl ExitStatus for () {
    fn error(self) -> Option<String> {
        None
    }
}

impl<E: Display> ExitStatus for Result<(), E> {
    fn error(self) -> Option<String> {
        self.err().map(|error| error.to_string())
    }
}
