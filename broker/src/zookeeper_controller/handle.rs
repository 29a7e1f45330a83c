//! The ZooKeeper requests of a broker's tasks (`KafkaZkClient`).

use std::collections::VecDeque;
use std::future::poll_fn;
use std::task::Poll;

use bytes::Bytes;

use super::Shared;
use crate::collections::VecMap;
use crate::zookeeper_client::{CreateMode, KeeperError, Op, Request, Response, SessionId, Stat};

/// The result of a request. `ConnectionLoss` never appears, because such a request is sent again without
/// limit (`retryRequestsUntilConnected`). A write that is sent again may already have been applied.
pub type ZkResult<T = Response> = Result<T, KeeperError>;

#[derive(Debug, Default)]
struct Requests {
    next_id: u64,
    unsent: VecDeque<(u64, Request)>,
    /// The requests that a task waits for, with their results once they have arrived.
    awaited: VecMap<u64, Option<ZkResult>>,
    session: SessionId,
}

/// A handle through which tasks make requests in the broker's current session. Requests are applied in the
/// order in which they are made.
#[derive(Debug, Clone, Default)]
pub struct Zk(Shared<Requests>);

/// A request whose result is discarded if its task is dropped.
struct Awaited<'a>(&'a Zk, u64);

impl Drop for Awaited<'_> {
    fn drop(&mut self) {
        self.0.0.with(|all| all.awaited.remove(&self.1));
    }
}

impl Awaited<'_> {
    async fn result(self) -> ZkResult {
        let take = || self.0.0.with(|all| all.awaited.get_mut(&self.1)?.take());
        poll_fn(|_| take().map_or(Poll::Pending, Poll::Ready)).await
    }
}

impl Zk {
    fn submit(&self, request: Request) -> Awaited<'_> {
        let id = self.0.with(|all| {
            all.next_id += 1;
            all.unsent.push_back((all.next_id, request));
            all.awaited.insert(all.next_id, None);
            all.next_id
        });
        Awaited(self, id)
    }

    /// Makes a request and waits for its result.
    pub async fn call(&self, request: Request) -> ZkResult {
        self.submit(request).result().await
    }

    /// Makes all requests without waiting in between, and returns their results in the same order.
    pub async fn call_all(&self, requests: Vec<Request>) -> Vec<ZkResult> {
        let awaited: Vec<_> = requests.into_iter().map(|request| self.submit(request)).collect();
        let mut results = Vec::with_capacity(awaited.len());
        for call in awaited {
            results.push(call.result().await);
        }
        results
    }

    /// Returns a znode's metadata, or `None` if it does not exist. The watch is set in either case.
    pub async fn exists(&self, path: &str, watch: bool) -> ZkResult<Option<Stat>> {
        match self.call(Request::Exists { path: path.to_owned(), watch }).await {
            Ok(Response::Exists(stat)) => Ok(Some(stat)),
            other => absent(other),
        }
    }

    /// Returns a znode's data, or `None` if it does not exist, in which case no watch is set.
    pub async fn data(&self, path: &str, watch: bool) -> ZkResult<Option<(Bytes, Stat)>> {
        data_of(self.call(Request::GetData { path: path.to_owned(), watch }).await)
    }

    /// Like [`Zk::data`] for many znodes at once.
    pub async fn all_data(&self, paths: Vec<String>, watch: bool) -> ZkResult<Vec<Option<(Bytes, Stat)>>> {
        let requests = paths.into_iter().map(|path| Request::GetData { path, watch }).collect();
        self.call_all(requests).await.into_iter().map(data_of).collect()
    }

    /// Returns the sorted names of a znode's children; none if it does not exist.
    pub async fn children(&self, path: &str, watch: bool) -> ZkResult<Vec<String>> {
        match self.call(Request::GetChildren { path: path.to_owned(), watch }).await {
            Ok(Response::Children(names)) => Ok(names),
            other => absent(other),
        }
    }

    /// Creates a znode, and any of its ancestors that are missing (`createRecursive`).
    pub async fn create(&self, path: &str, data: Bytes, mode: CreateMode) -> ZkResult<()> {
        let create =
            |path: &str, data, mode| Request::Write(Op::Create { path: path.to_owned(), data, mode });
        let result = self.call(create(path, data.clone(), mode)).await;
        if result != Err(KeeperError::NoNode) {
            return result.map(drop);
        }
        let ancestors = path.match_indices('/').skip(1).map(|(end, _)| &path[..end]);
        let mut requests: Vec<_> =
            ancestors.map(|ancestor| create(ancestor, Bytes::new(), CreateMode::Persistent)).collect();
        requests.push(create(path, data, mode));
        self.call_all(requests).await.pop().map_or(Ok(()), |last| last.map(drop))
    }

    /// Returns the id of the current session, or 0 while it is being opened.
    pub fn session(&self) -> SessionId {
        self.0.with(|all| all.session)
    }

    /// Sets the id of the current session.
    pub fn set_session(&self, session: SessionId) {
        self.0.with(|all| all.session = session);
    }

    /// Removes the next request that has to be sent, with the id for [`Zk::complete`].
    pub fn next_request(&self) -> Option<(u64, Request)> {
        self.0.with(|all| all.unsent.pop_front())
    }

    /// Delivers the result of a request to its task, which continues when it is next polled.
    pub fn complete(&self, id: u64, result: ZkResult) {
        self.0.with(|all| all.awaited.get_mut(&id).map(|slot| *slot = Some(result)));
    }
}

fn data_of(result: ZkResult) -> ZkResult<Option<(Bytes, Stat)>> {
    match result {
        Ok(Response::Data(data, stat)) => Ok(Some((data, stat))),
        other => absent(other),
    }
}

/// Converts the result of a read that has returned nothing. A missing znode is not an error.
fn absent<T: Default>(result: ZkResult) -> ZkResult<T> {
    match result {
        Ok(_) | Err(KeeperError::NoNode) => Ok(T::default()),
        Err(error) => Err(error),
    }
}
