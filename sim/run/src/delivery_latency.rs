//! Measures end-to-end latency: the time from a record's send until a group or consumer first receives it.

use std::collections::BTreeMap;
use std::sync::Arc;

use broker::collections::VecMap;
use broker::ids::LogId;
use broker::time::Instant;
use plan::history::{HistoryEvent, ShareMemberEvent, Value};
use plan::{HostId, Plan};
use reports::stats::Quantiles;

use super::usual_latency::UsualLatency;

/// The most records that are measured. Beyond that, the sampling rate is halved.
const MAX_SAMPLES: usize = 2048;

/// The latencies of a uniform sample of the records.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct DeliveryLatency {
    /// The number of times that the sampling rate has been halved.
    halvings: u32,
    sent: VecMap<Value, Instant>,
    /// The latency of each record's first delivery to each client, in microseconds.
    received: VecMap<HostId, VecMap<Value, u64>>,
    usual: VecMap<HostId, UsualLatency>,
}

/// Returns whether a record is in the sample. Its id is hashed, so that the sample is not in step with batches.
#[inline(always)]
fn is_sampled(value: Value, halvings: u32) -> bool {
    value.0.wrapping_mul(0x9E37_79B9_7F4A_7C15).leading_zeros() >= halvings
}

impl DeliveryLatency {
    /// Processes an event of a client. `batched_until` has the time of each topic's last batch under steady load.
    pub fn observe(
        &mut self,
        host: HostId,
        at: Instant,
        event: &HistoryEvent,
        batched_until: &VecMap<Arc<str>, Instant>,
    ) {
        match event {
            HistoryEvent::Sent { values, .. } => {
                for value in values.iter() {
                    if is_sampled(value, self.halvings) {
                        self.sample(value, at);
                    }
                }
            }
            HistoryEvent::Polled { partition, records, .. }
            | HistoryEvent::Share(ShareMemberEvent::Polled {
                log: LogId { partition, .. }, records, ..
            }) => {
                let sampled = records.iter().filter(|(_, value)| is_sampled(*value, self.halvings));
                for (value, sent) in sampled.filter_map(|(_, value)| self.sent.get_key_value(value)) {
                    let is_batched = batched_until.get(&partition.topic).is_some_and(|until| sent <= until);
                    if let Some(us) = self.usual.entry(host).or_default().correct(*sent, at, is_batched) {
                        self.received.entry(host).or_default().entry(*value).or_insert(us);
                    }
                }
            }
            _ => {}
        }
    }

    fn sample(&mut self, value: Value, at: Instant) {
        self.sent.entry(value).or_insert(at);
        if self.sent.len() <= MAX_SAMPLES {
            return;
        }
        self.halvings += 1;
        self.sent.retain(|value, _| is_sampled(*value, self.halvings));
        for latencies in self.received.values_mut() {
            latencies.retain(|value, _| is_sampled(*value, self.halvings));
        }
    }

    /// Returns the quantiles of each group, and of each consumer of the scenario that has no group.
    pub fn quantiles(&self, plan: &Plan) -> BTreeMap<String, Quantiles> {
        let members = plan.members.iter().map(|member| (member.host, format!("group {}", member.group)));
        let members =
            members.chain(plan.share_members().map(|(id, member)| (member.host, format!("group {id}"))));
        let consumers = plan.consumers.iter().filter(|consumer| !consumer.is_verifier);
        let consumers = consumers.map(|consumer| (consumer.host, plan.host_name(consumer.host).to_owned()));
        let mut readers: BTreeMap<String, BTreeMap<Value, u64>> = BTreeMap::new();
        for (host, name) in members.chain(consumers) {
            let first = readers.entry(name).or_default();
            for (value, us) in self.received.get(&host).into_iter().flatten() {
                first.entry(*value).and_modify(|earliest| *earliest = *us.min(earliest)).or_insert(*us);
            }
        }
        let of =
            |latencies: BTreeMap<Value, u64>| Quantiles::of(&mut latencies.into_values().collect::<Vec<_>>());
        readers.into_iter().filter_map(|(name, latencies)| Some((name, of(latencies)?))).collect()
    }
}
