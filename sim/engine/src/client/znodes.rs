//! The operator's ZooKeeper shell: a client that edits znodes, in one session for each task.

use std::collections::VecDeque;

use broker::io::{Address, ConnectionId, Input};
use broker::time::{Duration, Instant};
use broker::zookeeper_client::{ANY_VERSION, Client, ClientEvent, KeeperError, Op, Request, Response};
use broker::zookeeper_controller::znodes::{CONTROLLER, CONTROLLER_EPOCH, MIGRATION};
use bytes::Bytes;
use plan::history::HistoryEvent;
use scenarios::model::DeletedZnode;
use serde::{Deserialize, Serialize};

use crate::world::Outputs;

/// The session timeout. Source: ours. `zookeeper-shell.sh` has 30 s, and is slower to try another server.
const SESSION_TIMEOUT: Duration = Duration::from_secs(6);

/// The connection on which the shell gets its tasks. The network never uses its id.
fn task_connection() -> ConnectionId {
    ConnectionId::incoming(1 << 62)
}

/// The edits of one firing of a fault, in order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ZnodeTask {
    /// The id of the fault.
    pub fault: String,
    /// The number of the firing, from 1.
    pub n: u32,
    /// The least value that `/controller_epoch` must have afterwards.
    pub controller_epoch: Option<u32>,
    /// The znodes that are deleted if they exist.
    pub delete: Vec<DeletedZnode>,
}

impl ZnodeTask {
    /// Encodes the task as an input for the operator's machine.
    pub fn to_input(&self) -> Input {
        let text = serde_json::to_vec(self).expect("a task has only string keys");
        Input::FrameReceived { connection: task_connection(), frame: Bytes::from(text) }
    }

    /// Returns the request with which the first of the remaining edits begins.
    fn next_request(&self) -> Option<Request> {
        if self.controller_epoch.is_some() {
            return Some(Request::GetData { path: CONTROLLER_EPOCH.to_owned(), watch: false });
        }
        let path = match self.delete.first()? {
            DeletedZnode::Controller => CONTROLLER,
            DeletedZnode::Migration => MIGRATION,
        };
        Some(Request::Write(Op::Delete { path: path.to_owned(), version: ANY_VERSION }))
    }

    /// Handles the result of a request, and returns the next request. A failed edit begins again.
    fn on_result(&mut self, result: Result<Response, KeeperError>) -> Option<Request> {
        match (result, self.controller_epoch) {
            (Ok(Response::Data(data, stat)), Some(wanted)) if parse_epoch(&data) < Some(wanted) => {
                let path = CONTROLLER_EPOCH.to_owned();
                let data = Bytes::from(wanted.to_string());
                return Some(Request::Write(Op::SetData { path, data, version: stat.version }));
            }
            (Ok(_) | Err(KeeperError::NoNode), Some(_)) => self.controller_epoch = None,
            (Ok(_) | Err(KeeperError::NoNode), None) => _ = self.delete.remove(0),
            (Err(_), _) => {}
        }
        self.next_request()
    }
}

fn parse_epoch(data: &[u8]) -> Option<u32> {
    std::str::from_utf8(data).ok()?.parse().ok()
}

/// The ZooKeeper shell. It runs its tasks in order, retries each until it succeeds, and then reports
/// [`HistoryEvent::Operated`].
#[derive(Debug)]
pub struct ZooKeeperShell {
    servers: Vec<Address>,
    /// The seed of the next session.
    seed: u64,
    tasks: VecDeque<ZnodeTask>,
    client: Option<Client>,
}

impl ZooKeeperShell {
    /// Creates a shell without a session.
    pub fn new(servers: Vec<Address>, seed: u64) -> ZooKeeperShell {
        ZooKeeperShell { servers, seed, tasks: VecDeque::new(), client: None }
    }

    /// Returns whether an input is a task for the shell, or concerns its connection.
    pub fn owns(input: &Input) -> bool {
        match input {
            Input::FrameReceived { connection, .. }
            | Input::ConnectionOpened { connection }
            | Input::ConnectionClosed { connection } => {
                *connection == task_connection() || connection.is_outgoing() && Client::owns(*connection)
            }
            _ => false,
        }
    }

    /// Handles [`Input::TimerDue`], or an input that the shell [owns](Self::owns).
    pub fn step(&mut self, now: Instant, input: Input, out: &mut Outputs) {
        match (input, &mut self.client) {
            (Input::FrameReceived { connection, frame }, _) if connection == task_connection() => {
                self.tasks.extend(serde_json::from_slice::<ZnodeTask>(&frame).ok());
            }
            (input, Some(client)) => client.step(now, input, &mut out.effects),
            (_, None) => {}
        }
        while let Some(event) = self.client.as_mut().and_then(Client::next_event) {
            self.on_event(event, now, out);
        }
        if self.client.is_none()
            && let Some(request) = self.tasks.front().and_then(ZnodeTask::next_request)
        {
            self.seed = self.seed.wrapping_add(1);
            let client = Client::new(self.servers.clone(), SESSION_TIMEOUT, self.seed, now);
            self.client.insert(client).submit(request, now, &mut out.effects);
        }
    }

    fn on_event(&mut self, event: ClientEvent, now: Instant, out: &mut Outputs) {
        let (Some(client), task) = (&mut self.client, self.tasks.front_mut()) else { return };
        match (event, task) {
            (ClientEvent::Expired | ClientEvent::Closed, _) => self.client = None,
            (ClientEvent::Completed(_, result), Some(task)) => match task.on_result(result) {
                Some(request) => _ = client.submit(request, now, &mut out.effects),
                None => {
                    let fault = task.fault.clone();
                    let n = task.n;
                    out.history.push(HistoryEvent::Operated { fault, n, refused: None, message: None });
                    self.tasks.pop_front();
                    client.close(now, &mut out.effects);
                }
            },
            _ => {}
        }
    }

    /// Returns when the shell next needs [`Input::TimerDue`].
    pub fn next_deadline(&self) -> Option<Instant> {
        self.client.as_ref()?.next_deadline()
    }
}

#[cfg(test)]
mod tests {
    use broker::zookeeper_client::{OpResult, Stat};

    use super::*;

    #[test]
    fn the_controller_epoch_is_raised_but_never_lowered() {
        let task =
            |epoch| ZnodeTask { fault: "cure".into(), n: 1, controller_epoch: Some(epoch), delete: vec![] };
        let read = || Ok(Response::Data(Bytes::from_static(b"7"), Stat { version: 6, ..Stat::default() }));
        assert_eq!(task(7).on_result(read()), None);
        let mut raise = task(12);
        let write = Op::SetData { path: CONTROLLER_EPOCH.to_owned(), data: "12".into(), version: 6 };
        assert_eq!(raise.on_result(read()), Some(Request::Write(write)));
        assert_eq!(raise.on_result(Err(KeeperError::BadVersion)), task(12).next_request());
        assert_eq!(raise.on_result(Ok(Response::Written(OpResult::DataSet(Stat::default())))), None);
    }
}
