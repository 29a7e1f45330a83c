//! Pull queries that an instance answers from its state stores (KIP-67, KIP-535), and their messages.
//!
//! Differs from ksqlDB: a message is JSON in a frame, not HTTP. The rows are in the history, not in the response.

use broker::defects::Defect;
use broker::ids::{Offset, TopicPartition};
use broker::io::{Effect, Input};
use bytes::Bytes;
use plan::HostId;
use plan::history::{HistoryEvent, ServedQuery, StoreRole, StreamEvent};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::tasks::TaskManager;
use super::{Application, QueryAccess};
use crate::host::Outputs;

/// What a frame has in the place of a Kafka API key.
const NO_API_KEY: [u8; 2] = (-1_i16).to_be_bytes();

#[derive(Serialize, Deserialize)]
pub(super) struct Request {
    pub id: u64,
    /// The index among the script's pull queries.
    pub query: usize,
    pub partitions: Vec<u32>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Response {
    pub id: u64,
    /// The partitions that were read, each with the role and the changelog offset of its store.
    pub stores: Vec<(u32, StoreRole, Offset)>,
    /// The partitions of active tasks that were not read, because their thread is not in the state `RUNNING`.
    pub not_running: Vec<u32>,
}

pub(super) fn encode(message: &impl Serialize) -> Bytes {
    let body = serde_json::to_vec(message).unwrap_or_default();
    [&((NO_API_KEY.len() + body.len()) as u32).to_be_bytes()[..], &NO_API_KEY, &body].concat().into()
}

pub(super) fn decode<T: DeserializeOwned>(frame: &[u8]) -> Option<T> {
    serde_json::from_slice(frame.get(4..)?.strip_prefix(&NO_API_KEY)?).ok()
}

/// Responds to a pull query, if the input is one. `threads` are the tasks of each running thread.
///
/// A thread is in the state `RUNNING` only while all its active tasks are. One task that is restoring therefore makes
/// all stores of its thread unavailable (`StreamThreadStateStoreProvider`).
pub(super) fn respond<'a>(
    application: &Application,
    threads: impl Iterator<Item = (HostId, &'a TaskManager)>,
    input: &Input,
    out: &mut Outputs,
) -> Option<()> {
    let Input::FrameReceived { connection, frame } = input else { return None };
    let Request { id, query, partitions } = decode(frame)?;
    let topology = &application.topology;
    let pull = topology.script.pulls.get(query)?;
    let store = topology.queried_store(pull).ok()?;
    let key = pull.key(&topology.script);
    let part = topology.subtopology_of(store)? as u32;
    let mut response = Response { id, stores: Vec::new(), not_running: Vec::new() };
    let ignores_state = application.defects.has(Defect::RestoringStoreQueried);
    for (host, tasks) in threads {
        for (partition, local) in partitions.iter().filter_map(|n| Some((*n, tasks.get((part, *n))?))) {
            let role = match (local.store_role(), application.queries?) {
                (Some(StoreRole::Active | StoreRole::Restoring), _) if ignores_state => StoreRole::Active,
                (Some(role), QueryAccess::AllStores) => role,
                (Some(StoreRole::Active), _) if tasks.are_all_running() => StoreRole::Active,
                _ => {
                    if local.is_active() {
                        response.not_running.push(partition);
                    }
                    continue;
                }
            };
            let served = ServedQuery {
                id,
                query,
                task: (part, partition),
                changelog: TopicPartition::new(topology.topics[store].name.clone(), partition as i32),
                role,
                offset: local.committed_offset(store),
                rows: local.state.task.query(topology, pull),
                buffered: local.buffered().collect(),
                is_uncommitted: local
                    .uncommitted_keys(store)
                    .any(|uncommitted| key.as_ref().is_none_or(|key| key == uncommitted)),
            };
            response.stores.push((partition, role, served.offset));
            out.thread_history.push((host, HistoryEvent::Stream(StreamEvent::PullServed(served.into()))));
        }
    }
    out.effects.push(Effect::Send { connection: *connection, frame: encode(&response) });
    Some(())
}
