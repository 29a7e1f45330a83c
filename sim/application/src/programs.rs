//! The functions of a test as programs of hosts.

use std::collections::BTreeMap;
use std::sync::Arc;

use broker::io::Listener;
use engine::client::SlowRecordsSeen;
use engine::world::{Boot, Machine, Program, StartError};
use plan::{HostId, Plan, PlannedApplication};
use run::{KafkaPrograms, ProgramFactory, RunError};

use crate::application::Application;
use crate::divergence::Journal;
use crate::executor::{Executor, Main};
use crate::machine::ApplicationMachine;
use crate::process::Process;
use crate::store::{Entries, Store};

/// An application's function, which is called at each start of an instance.
pub(crate) type Function = Arc<dyn Fn(Application) -> Main + Send + Sync>;

/// The program factory of a test.
#[derive(Clone, Default)]
pub(crate) struct Programs {
    /// The function of each `[[application]]`, by its name.
    pub functions: BTreeMap<String, Function>,
    /// Where the applications record their outputs, if anywhere.
    pub journal: Option<Journal>,
}

impl ProgramFactory for Programs {
    fn program(
        &self,
        plan: &Plan,
        host: HostId,
        seen: &SlowRecordsSeen,
    ) -> Result<Box<dyn Program>, RunError> {
        KafkaPrograms.program(plan, host, seen)
    }

    fn has_application(&self, name: &str) -> bool {
        self.functions.contains_key(name)
    }

    fn application_programs(&self, plan: &Plan) -> BTreeMap<HostId, Box<dyn Program>> {
        let address = |host: HostId| format!("{}:{}", plan.host_name(host), Listener::Client.port());
        let bootstrap_servers = plan.brokers().into_iter().map(address).collect::<Vec<_>>().join(",");
        let entries = Entries::default();
        let program = |planned: &PlannedApplication| {
            let program: Box<dyn Program> = Box::new(ApplicationProgram {
                function: self.functions.get(&planned.name)?.clone(),
                planned: planned.clone(),
                host_name: plan.host_name(planned.host).to_owned(),
                bootstrap_servers: bootstrap_servers.clone(),
                entries: entries.clone(),
                journal: self.journal.clone(),
            });
            Some((planned.host, program))
        };
        plan.applications.iter().filter_map(program).collect()
    }
}

/// The program of one instance of an application.
struct ApplicationProgram {
    function: Function,
    planned: PlannedApplication,
    host_name: String,
    bootstrap_servers: String,
    entries: Entries,
    journal: Option<Journal>,
}

impl Program for ApplicationProgram {
    fn boot(&self, boot: Boot<'_>) -> Result<Box<dyn Machine>, StartError> {
        let process = Process::new(&self.host_name, &self.planned, &boot);
        let application = Application {
            store: Store::new(&self.entries, &process, &self.planned.store_latency, boot.seed),
            process: process.clone(),
            incarnation: boot.incarnation,
            bootstrap_servers: self.bootstrap_servers.clone(),
        };
        let function = self.function.clone();
        let executor = Executor::new(Box::pin(async move { function(application).await }), boot.seed);
        Ok(Box::new(ApplicationMachine::start(process, executor, self.journal.clone(), boot.out)))
    }
}
