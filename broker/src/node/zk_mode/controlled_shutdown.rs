//! A broker's side of a controlled shutdown in ZooKeeper mode (`KafkaServer.controlledShutdown`). It makes
//! `controlled.shutdown.max.retries` attempts, and then stops even if it still leads partitions.

use crate::config::BrokerConfig;
use crate::io::Listener;
use crate::node::broker_role::BrokerRole;
use crate::node::control_plane::Context;
use crate::rpc::{Call, CallResult, Caller};
use crate::time::{Duration, Instant};
use crate::wire::control::ControlledShutdownRequest;
use crate::wire::{NO_ERROR, Response};

/// The attempts of one controlled shutdown.
pub(super) struct ControlledShutdown {
    attempts_left: i32,
    backoff: Duration,
    /// When to take the next step; `None` while the broker waits for the controller.
    next_at: Option<Instant>,
    /// Whether the attempts are over, and the broker's other components are stopping.
    is_closing: bool,
}

impl ControlledShutdown {
    pub fn new(config: &BrokerConfig, now: Instant) -> ControlledShutdown {
        ControlledShutdown {
            attempts_left: if config.controlled_shutdown {
                config.controlled_shutdown_max_retries
            } else {
                0
            },
            backoff: config.controlled_shutdown_retry_backoff,
            next_at: Some(now),
            is_closing: false,
        }
    }

    /// Creates a shutdown that makes no attempts, because the broker asks a KRaft controller in its heartbeats.
    pub fn awaiting_approval() -> ControlledShutdown {
        ControlledShutdown { attempts_left: 0, backoff: Duration::ZERO, next_at: None, is_closing: false }
    }

    /// Ends the wait for the KRaft controller.
    pub fn approve(&mut self, now: Instant) {
        self.next_at.get_or_insert(now);
    }

    /// Takes the steps that are due. Returns whether the broker must now close its logs.
    pub fn poll(&mut self, broker: &BrokerRole, cx: &mut Context<'_>) -> bool {
        while self.next_at.take_if(|at| *at <= cx.now).is_some() {
            if self.is_closing {
                return true;
            }
            if self.attempts_left <= 0 {
                self.is_closing = true;
                self.next_at = Some(cx.now + broker.shutdown_time);
                continue;
            }
            self.attempts_left -= 1;
            // A KRaft controller that has taken over meanwhile does not serve ControlledShutdown.
            let Some(to) = broker.controller.filter(|node| !cx.config.voters.contains_key(node)) else {
                self.retry(cx.now);
                continue;
            };
            let request =
                ControlledShutdownRequest { broker_id: cx.config.node_id, broker_epoch: broker.broker_epoch };
            cx.out.call(Call {
                caller: Caller::ControlledShutdown,
                id: 0,
                to,
                listener: Listener::Controller,
                request: request.into(),
                timeout: cx.config.broker.controller_socket_timeout,
            });
        }
        false
    }

    pub fn handle_result(&mut self, result: CallResult, now: Instant) {
        if let Ok(Response::ControlledShutdown(response)) = result
            && response.error_code == NO_ERROR
            && response.remaining_partitions.is_empty()
        {
            self.attempts_left = 0;
        }
        self.retry(now);
    }

    fn retry(&mut self, now: Instant) {
        self.next_at = Some(if self.attempts_left > 0 { now + self.backoff } else { now });
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        self.next_at
    }
}
