//! Runs a tokio runtime until all its tasks wait.
//!
//! The runtime follows simulated time, because the simulator replaces the system's clock on its thread. It
//! must never block that thread, so each run ends just before the runtime would park.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Wake, Waker};

use tokio::runtime::{Builder, Runtime};

use crate::process::{Process, lock};

/// The future of an application's function. Its output is the error with which the process exits, if any.
pub(crate) type Main = Pin<Box<dyn Future<Output = Option<String>> + Send>>;

/// A flag that wakes the current run of the runtime when it is set.
#[derive(Default)]
struct Signal {
    is_set: AtomicBool,
    run: Mutex<Option<Waker>>,
}

impl Wake for Signal {
    fn wake(self: Arc<Self>) {
        self.is_set.store(true, Ordering::Relaxed);
        if let Some(run) = &*lock(&self.run) {
            run.wake_by_ref();
        }
    }
}

impl Signal {
    fn forward_to(&self, run: Option<&Waker>) {
        *lock(&self.run) = run.cloned();
    }

    /// Clears the flag and returns whether it was set.
    fn take(&self) -> bool {
        self.is_set.swap(false, Ordering::Relaxed)
    }
}

/// The runtime of one process, and its main future.
pub(crate) struct Executor {
    runtime: Runtime,
    main: Main,
    /// The waker of the main future.
    woken: Arc<Signal>,
    /// Set when no task is ready.
    idle: Arc<Signal>,
}

impl Executor {
    /// Creates a runtime for `main`. The seed decides among the ready branches of `select!`, if tokio is
    /// built with `--cfg tokio_unstable`.
    pub fn new(main: Main, #[cfg_attr(not(tokio_unstable), expect(unused_variables))] seed: u64) -> Executor {
        let idle = Arc::<Signal>::default();
        let on_idle = Waker::from(idle.clone());
        let mut builder = Builder::new_current_thread();
        builder.enable_time().on_thread_park(move || on_idle.wake_by_ref());
        #[cfg(tokio_unstable)]
        builder.rng_seed(tokio::runtime::RngSeed::from_bytes(&seed.to_le_bytes()));
        let runtime = builder.build().expect("a runtime without I/O and threads needs no resources");
        let woken = Arc::new(Signal { is_set: AtomicBool::new(true), run: Mutex::default() });
        Executor { runtime, main, woken, idle }
    }

    /// Fires the timers that are due and runs the tasks until all wait, or the main future has finished.
    pub fn run(&mut self, process: &Process) -> Poll<Option<String>> {
        let Executor { runtime, main, woken, idle } = self;
        let waker = Waker::from(woken.clone());
        // A wake-up before the run comes from an input, which need not concern the application.
        let mut is_woken_by_input = woken.take();
        let result = runtime.block_on(async {
            // The runtime fires its timers when a task yields.
            tokio::task::yield_now().await;
            poll_fn(|run| {
                woken.forward_to(Some(run.waker()));
                idle.forward_to(Some(run.waker()));
                let is_woken_by_task = woken.take();
                if is_woken_by_task {
                    process.state().note_call();
                }
                if std::mem::take(&mut is_woken_by_input) || is_woken_by_task {
                    idle.take();
                    return main.as_mut().poll(&mut Context::from_waker(&waker)).map(Poll::Ready);
                }
                if idle.take() { Poll::Ready(Poll::Pending) } else { Poll::Pending }
            })
            .await
        });
        woken.forward_to(None);
        result
    }

    /// Returns whether a task may be waiting for a tokio timer. That is ruled out if the main future is the
    /// only task, and the process holds all copies of its waker.
    pub fn may_have_timers(&self, process: &Process) -> bool {
        let is_main = |waker: &&Waker| waker.data() == Arc::as_ptr(&self.woken).cast();
        let waiters_before = process.state().waiters().iter().filter(is_main).count();
        Arc::strong_count(&self.woken) > 1 + waiters_before || self.runtime.metrics().num_alive_tasks() > 0
    }
}

impl Drop for Executor {
    fn drop(&mut self) {
        // Values that the main future holds may use the runtime when they are dropped.
        let _context = self.runtime.enter();
        self.main = Box::pin(std::future::pending());
        // The runtime holds this signal, so the signal must not keep the runtime.
        self.idle.forward_to(None);
    }
}
