//! Counts the exits and restarts of each process for the report.

use broker::collections::VecMap;
use broker::time::Instant;
use plan::HostId;
use reports::model::ProcessExit;

/// The exits of a run, by host and error.
#[derive(Debug, Default)]
pub(super) struct ExitLog {
    pub all: Vec<ProcessExit>,
    /// For each host that has not restarted since it exited, the index of that exit.
    down: VecMap<HostId, usize>,
}

impl ExitLog {
    /// Records an exit.
    pub fn record(&mut self, host: HostId, name: &str, error: &str, detail: Option<&str>, now: Instant) {
        let position = self.all.iter().position(|exit| exit.host == name && exit.error == error);
        let index = position.unwrap_or_else(|| {
            let host = name.to_owned();
            let error = error.to_owned();
            let detail = detail.map(str::to_owned);
            self.all.push(ProcessExit { host, error, detail, ..ProcessExit::default() });
            self.all.len() - 1
        });
        self.all[index].times_us.push(now.0);
        self.down.insert(host, index);
    }

    /// Returns the exit that a host has not restarted from yet.
    pub fn last_of(&mut self, host: HostId) -> Option<&mut ProcessExit> {
        self.all.get_mut(*self.down.get(&host)?)
    }

    /// Records that a host has started.
    pub fn started(&mut self, host: HostId, is_by_settle: bool) {
        if let Some(index) = self.down.remove(&host) {
            self.all[index].restarts += 1;
            self.all[index].restarted_by_settle |= is_by_settle;
        }
    }
}
