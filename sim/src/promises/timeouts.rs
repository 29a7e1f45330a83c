//! The rules for producers that give up before a failover has ended or their transaction is committed.

use broker::time::Duration;
use reports::model::CauseKind::{Blocked, ClientSetting, SendFailed};
use reports::model::FailureMode::{
    BrokerCrash, BrokerPowerLoss, ClusterPowerLoss, DiskLoss, MultipleBrokerCrashes, NodeOutage,
    ProducerRetry, RackLoss, RackOutage,
};

use super::rules::{Rule, Setting, with_remedy};
use super::settings::Log;
use crate::client::{CONNECTION_SETUP_TIMEOUT, ProducerConfig};

const ABORTED: &str = "may be aborted when their transaction times out, which can end the producer's process";

/// The rules for `transaction.timeout.ms`, `delivery.timeout.ms` and `retries`.
pub(super) const LOGS: &[Rule<Log>] = &[
    Rule {
        modes: &[ProducerRetry],
        effect: "of the last transaction are aborted when the producer exits, even without a fault",
        setting: |log| {
            if log.writer.exits_without_flush && log.writer.transaction_length.is_some() {
                Some(with_remedy("flush_on_exit=false", "flush_on_exit=true"))
            } else {
                None
            }
        },
        causes: &[ClientSetting],
        source: "KIP-98",
    },
    Rule {
        modes: &[BrokerCrash, MultipleBrokerCrashes],
        effect: ABORTED,
        // The connections of a crashed process are closed, so no request has to time out.
        setting: |log| short_transaction_timeout(log, 0),
        causes: &[ClientSetting, Blocked],
        source: "KIP-98",
    },
    Rule {
        modes: &[BrokerPowerLoss, ClusterPowerLoss, DiskLoss, NodeOutage, RackOutage, RackLoss],
        effect: ABORTED,
        setting: |log| short_transaction_timeout(log, 1),
        causes: &[ClientSetting, Blocked],
        source: "KIP-98",
    },
    Rule {
        modes: &[NodeOutage, RackOutage],
        effect: "may expire before the producer has found the new leader",
        setting: |log| {
            if !log.writer.is_producer {
                return None;
            }
            let writer = &log.writer;
            short_timeout(
                log,
                (writer.delivery_timeout_key(), writer.config.delivery_timeout),
                writer.config.linger,
                1,
            )
        },
        causes: &[SendFailed],
        source: "KIP-91",
    },
    Rule {
        modes: &[NodeOutage, RackOutage],
        effect: "may fail before the producer has found the new leader",
        setting: |log| {
            let config = &log.writer.config;
            if config.retry_backoff_max.saturating_mul(config.retries) <= log.failover
                && config.retries < i32::MAX as u32
            {
                Some(with_remedy(format!("retries={}", config.retries), format!("retries={}", i32::MAX)))
            } else {
                None
            }
        },
        causes: &[SendFailed],
        source: "KIP-91",
    },
];

fn short_transaction_timeout(log: &Log, waits: u32) -> Option<Setting> {
    let writer = &log.writer;
    let waits = waits + writer.dropped_connections.as_ref().map_or(0, |dropped| dropped.connections);
    short_timeout(
        log,
        ("transaction.timeout.ms", writer.config.transaction_timeout),
        writer.transaction_length?,
        waits,
    )
}

/// Returns a timeout that can pass during a failover in which `waits` requests get no response. `used` is the
/// part of it that passes without a failure.
fn short_timeout(log: &Log, (key, own): (&str, Duration), used: Duration, waits: u32) -> Option<Setting> {
    let config = &log.writer.config;
    // After a request has timed out, the client can wait for a new connection to the same broker before it asks
    // another one for metadata (`NetworkClient.leastLoadedNode`).
    let failover = if waits > 0 { log.failover.max(CONNECTION_SETUP_TIMEOUT) } else { log.failover };
    let needed = |response: Duration| used + failover + response * waits;
    if own > needed(config.response_timeout()) {
        return None;
    }
    // librdkafka's default `socket.timeout.ms` grows with the transaction timeout, so the remedy has to set it.
    let socket = config.socket_timeout.map(|timeout| timeout.min(ProducerConfig::default().request_timeout));
    let needed = needed(socket.unwrap_or(config.request_timeout));
    let mut remedy = Vec::new();
    if own <= needed {
        remedy.push(
            format!("{key}={}", (needed * 2).max(ProducerConfig::default().delivery_timeout).as_millis())
                .into(),
        );
    }
    if let Some(timeout) = socket {
        remedy.push(format!("socket.timeout.ms={}", timeout.as_millis()).into());
    }
    Some(Setting::new(format!("{key}={}", own.as_millis()), remedy))
}
