//! Runs code that Kafka runs on a thread which blocks on ZooKeeper.
//!
//! Such code is an `async fn` that awaits only [`Zk`](super::Zk) requests. There is no runtime: the owner of
//! a [`Task`] polls it within a step of the node, so the node stays a deterministic state machine.

use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, PoisonError};
use std::task::{Context, Poll, Waker};

/// A computation that pauses while it waits for ZooKeeper. Dropping it abandons its requests.
pub struct Task<T>(Option<Pin<Box<dyn Future<Output = T> + Send>>>);

impl<T> Default for Task<T> {
    fn default() -> Self {
        Task(None)
    }
}

impl<T> Task<T> {
    /// Creates a task, which first runs when it is polled.
    pub fn new(work: impl Future<Output = T> + Send + 'static) -> Task<T> {
        Task(Some(Box::pin(work)))
    }

    /// Returns whether the task has not finished.
    pub fn is_running(&self) -> bool {
        self.0.is_some()
    }

    /// Runs the task until it has to wait. Returns its result, once, if it has finished.
    pub fn poll(&mut self) -> Option<T> {
        let Poll::Ready(result) = self.0.as_mut()?.as_mut().poll(&mut Context::from_waker(Waker::noop()))
        else {
            return None;
        };
        self.0 = None;
        Some(result)
    }
}

#[expect(clippy::disallowed_types, reason = "a node may move between threads; the lock is never contended")]
type Lock<T> = std::sync::Mutex<T>;

/// State that a [`Task`] shares with its owner.
#[derive(Debug, Default)]
pub struct Shared<T>(Arc<Lock<T>>);

impl<T> Clone for Shared<T> {
    fn clone(&self) -> Self {
        Shared(self.0.clone())
    }
}

impl<T> Shared<T> {
    /// Runs `call` with the state. `call` must not use the same `Shared` again.
    pub fn with<R>(&self, call: impl FnOnce(&mut T) -> R) -> R {
        call(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}
