//! The interface between a node and its control plane: KRaft or ZooKeeper.

use super::broker_role::BrokerRole;
use super::channels::CompletedCall;
use crate::config::NodeConfig;
use crate::idle::IdleTimers;
use crate::ids::NodeId;
use crate::io::{Address, Disk, DiskError, ExitReason, Input, SyncToken};
use crate::metrics::Scrape;
use crate::rpc::{Outbox, ReplyTo};
use crate::time::Instant;
use crate::wire::{Component, Request};

/// What a control plane may use during one call.
pub(super) struct Context<'a> {
    pub config: &'a NodeConfig,
    /// The broker role, which a dedicated KRaft controller lacks.
    pub broker: Option<&'a mut BrokerRole>,
    pub now: Instant,
    pub disk: &'a mut dyn Disk,
    pub out: &'a mut Outbox,
}

/// The part of a node that registers its broker, delivers metadata to it, shuts it down, and may be the
/// controller. The broker's data path does not know which control plane it has.
pub(super) trait ControlPlane: Send {
    /// Handles an input of one of the control plane's own connections. Returns any other input.
    fn take_input(&mut self, input: Input, _now: Instant) -> Option<Input> {
        Some(input)
    }

    /// Handles a request to the quorum, to the controller or from the controller.
    fn handle_request(&mut self, component: Component, to: ReplyTo, request: Request, cx: &mut Context<'_>);

    /// Handles the result of a call that the control plane has made.
    fn handle_result(&mut self, call: CompletedCall, cx: &mut Context<'_>);

    /// Runs the timers that are due, those of the broker included.
    fn handle_timer(&mut self, cx: &mut Context<'_>);

    /// Handles a completed sync. Returns `false` if the control plane did not request it.
    fn handle_synced(
        &mut self,
        token: SyncToken,
        result: &Result<(), DiskError>,
        cx: &mut Context<'_>,
    ) -> bool;

    /// Tells the controller that one of the broker's log directories has failed.
    fn report_failed_log_dir(&mut self, cx: &mut Context<'_>);

    /// Starts a controlled shutdown.
    fn shut_down(&mut self, cx: &mut Context<'_>);

    /// Continues a shutdown, and halts the node once it is complete. Called once after every input.
    fn halt_if_stopped(&mut self, cx: &mut Context<'_>);

    /// Processes the control plane's pending events. Returns `false` if it had none. `is_quiet` says that the
    /// node has had no output since the last call.
    fn poll(&mut self, is_quiet: bool, cx: &mut Context<'_>) -> bool;

    /// Returns when [`ControlPlane::handle_timer`] must next be called, apart from the broker's timers.
    fn next_deadline(&self) -> Option<Instant>;

    /// Lists the timers that only run in steady state.
    fn idle_timers(&mut self, idle: &mut IdleTimers);

    /// Adds the metrics of the controller and of the broker's lifecycle.
    fn scrape(&self, broker: Option<&BrokerRole>, now: Instant, scrape: &mut Scrape);

    /// Returns whether the broker has started, so that it accepts clients.
    fn has_started(&self, broker: &BrokerRole) -> bool;

    /// Returns the address of a node's controller listener, if the control plane knows it.
    fn controller_address(&self, node: NodeId, config: &NodeConfig) -> Option<Address>;
}

/// Returns the reason with which a node exits after a shutdown. A broker that is stopped while it is starting
/// has not closed its logs.
pub(super) fn exit_reason(broker: Option<&BrokerRole>) -> ExitReason {
    match broker.map(|broker| &broker.replica) {
        Some(replica) if !replica.is_stopped() => ExitReason::ShutdownDuringStartup,
        Some(replica) if replica.has_failed_log_dir() => ExitReason::ShutdownWithFailedLogDir,
        _ => ExitReason::ControlledShutdown,
    }
}
