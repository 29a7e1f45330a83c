//! The rules for connections that `[network] idle_timeout` drops.

use broker::time::Duration;
use reports::model::CauseKind::{ClientSetting, SendFailed, WeakAck};
use reports::model::FailureMode::ProducerRetry;
use scenarios::model::Micros;

use super::rules::{Rule, Setting, with_remedy};
use super::settings::Log;
use crate::history::Acks;
use crate::plan::{HostId, Plan, PlannedProducer};
use crate::run::idle_spec;

/// The rules for a producer whose connections can be dropped.
pub(super) const LOGS: &[Rule<Log>] = &[
    Rule {
        modes: &[ProducerRetry],
        effect: "may be lost on an idle connection that the network has dropped, even without a fault",
        setting: |log| {
            let dropped = log.writer.dropped_connections.as_ref()?;
            if log.writer.config.acks != Acks::None {
                return None;
            }
            Some(dropped.setting(""))
        },
        causes: &[WeakAck],
        source: "deployments/idle-connection-dropped",
    },
    Rule {
        modes: &[ProducerRetry],
        effect: "may expire while the producer waits on dropped idle connections, even without a fault",
        setting: |log| {
            let (dropped, config) = (log.writer.dropped_connections.as_ref()?, &log.writer.config);
            let limit = format!(
                "{}={} with ",
                log.writer.delivery_timeout_key(),
                config.delivery_timeout.as_millis()
            );
            if config.acks == Acks::None || config.delivery_timeout > dropped.wait {
                return None;
            }
            Some(dropped.setting(&limit))
        },
        causes: &[SendFailed],
        source: "deployments/idle-connection-dropped",
    },
    Rule {
        modes: &[ProducerRetry],
        effect: "may fail when a request on a dropped idle connection times out, even without a fault",
        setting: |log| {
            let (dropped, config) = (log.writer.dropped_connections.as_ref()?, &log.writer.config);
            if config.acks == Acks::None || config.retries != 0 {
                return None;
            }
            Some(dropped.setting("retries=0 with "))
        },
        causes: &[SendFailed],
        source: "deployments/idle-connection-dropped",
    },
    Rule {
        modes: &[ProducerRetry],
        effect: "may be aborted while the producer waits on dropped idle connections, even without a fault",
        setting: |log| {
            let (dropped, timeout) =
                (log.writer.dropped_connections.as_ref()?, log.writer.config.transaction_timeout);
            let limit = format!("transaction.timeout.ms={} with ", timeout.as_millis());
            if timeout > dropped.transaction_length? + dropped.wait {
                return None;
            }
            Some(dropped.setting(&limit))
        },
        causes: &[ClientSetting],
        source: "deployments/idle-connection-dropped",
    },
];

/// What dropped connections can cost a producer.
#[derive(Debug, Clone)]
pub(super) struct DroppedConnections {
    /// `[network] idle_timeout`.
    idle_timeout: Micros,
    /// The number of its connections, on each of which a request can time out in turn.
    pub connections: u32,
    /// The time that this takes.
    wait: Duration,
    /// The usual length of its transactions, if it has any.
    transaction_length: Option<Duration>,
}

impl DroppedConnections {
    /// Returns `None` if no connection that the producer needs for its records can be dropped.
    pub fn of(plan: &Plan, producer: &PlannedProducer) -> Option<DroppedConnections> {
        let (spec, brokers, config) = (idle_spec(plan), plan.brokers(), producer.config.typed());
        let timeout_us = spec.drop_after_us?;
        let prevents = |host: &HostId| {
            let limits = spec.hosts.get(host).copied().unwrap_or_default();
            limits.close_after_us.into_iter().chain(limits.keepalive_us).any(|us| us < timeout_us)
        };
        let transaction_us = producer.transactions.map(|transactions| transactions.commit_interval_us);
        let pause = Duration::from_micros(producer.interval_us.max(transaction_us.unwrap_or(0)));
        // With several brokers, any producer can leave one of them without requests.
        let is_busy =
            brokers.len() == 1 && pause.min(config.metadata_max_age) < Duration::from_micros(timeout_us);
        if is_busy || prevents(&producer.host) || brokers.iter().all(prevents) {
            return None;
        }
        let partitions = plan.topics.iter().find(|topic| topic.name == producer.topic)?.partitions;
        // Those to its leaders and its coordinator, and one to a bootstrap server.
        let connections =
            partitions.saturating_add(transaction_us.is_some().into()).min(brokers.len() as u32) + 1;
        Some(DroppedConnections {
            idle_timeout: Micros(timeout_us),
            connections,
            wait: config.response_timeout().saturating_mul(connections),
            transaction_length: transaction_us.map(Duration::from_micros),
        })
    }

    /// Returns the idle timeout after this prefix, and the remedy that a run would name.
    fn setting(&self, prefix: &str) -> Setting {
        let remedy = match self.idle_timeout.0 / 1_000 * 3 / 4 {
            ..1_000 => "TCP keepalive, with a tcp_keepalive_time below that".to_owned(),
            ms => format!("connections.max.idle.ms={ms}"),
        };
        with_remedy(format!("{prefix}idle_timeout={}", self.idle_timeout), remedy)
    }
}
