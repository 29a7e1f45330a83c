//! Derives the checker's description of a plan's producers.

use broker::time::Duration;
use engine::client::ProducerConfig;
use plan::history::Acks;
use plan::{HostId, Plan, PlannedMember, PlannedProducer, clock_errors, max_timestamp_age};
use scenarios::model::{ClientLibrary, Keys};
use state::{NotIdempotent, ProducerSpec, SendLimits};

/// An upper bound, in bytes, on the batch header, the key and the framing around one value.
const RECORD_OVERHEAD: u64 = 256;
/// An upper bound, in bytes, on a generated JSON value or a row of a stream application.
const LARGEST_ROW: u64 = 64 << 10;

/// Returns the producers, and then each member that writes, once for each topic that it writes.
pub(super) fn producers(plan: &Plan) -> Vec<ProducerSpec> {
    let plain = plan.producers.iter().map(|producer| plain(plan, producer));
    let written = plan.members.iter().flat_map(|member| member.writes().map(move |topic| (member, topic)));
    plain.chain(written.filter_map(|(member, topic)| of_member(plan, member, topic))).collect()
}

fn plain(plan: &Plan, producer: &PlannedProducer) -> ProducerSpec {
    let has_keys = producer.keys != Keys::None;
    let mut spec = configured(
        plan,
        producer.number,
        producer.host,
        &producer.topic,
        producer.client,
        producer.config.typed(),
        has_keys,
    );
    spec.resends = producer.resends;
    if let Some(format) = &producer.key_format {
        // Each `{n}` becomes at most 7 digits.
        spec.limits.max_record_bytes += 3 * format.len() as u64;
    }
    spec.transactions = producer.transactions;
    spec.limits.max_record_bytes +=
        if producer.values.is_some() { LARGEST_ROW } else { producer.value_bytes.max.into() };
    shift_timestamps(&mut spec.limits, [producer]);
    spec
}

fn of_member(plan: &Plan, member: &PlannedMember, topic: &str) -> Option<ProducerSpec> {
    let keys = member.transform.as_ref().and_then(|transform| transform.keys.as_ref());
    let has_keys = keys.is_some_and(|keys| *keys != Keys::None);
    let mut spec = configured(
        plan,
        member.number()?,
        member.host,
        topic,
        member.client,
        &member.config.typed().producer,
        has_keys,
    );
    spec.transactional_id = member.transactional_id().map(str::to_owned);
    if member.stream.is_some() {
        // Its rows carry the timestamps of its input, however long ago that was written.
        spec.limits.max_record_bytes += LARGEST_ROW;
        spec.limits.timestamps_behind += Duration::from_micros(plan.time_limit_us);
        shift_timestamps(&mut spec.limits, &plan.producers);
    }
    Some(spec)
}

/// Adds the most by which these producers shift their timestamps.
fn shift_timestamps<'a>(
    limits: &mut SendLimits,
    producers: impl IntoIterator<Item = &'a PlannedProducer> + Copy,
) {
    let ahead =
        producers.into_iter().filter_map(|producer| Some(producer.timestamps.as_ref()?.ahead.0)).max();
    limits.timestamps_behind += producers.into_iter().map(max_timestamp_age).max().unwrap_or_default();
    limits.timestamps_ahead += Duration::from_micros(ahead.unwrap_or(0));
}

/// Returns what follows from a producer's configuration alone.
fn configured(
    plan: &Plan,
    number: u32,
    host: HostId,
    topic: &str,
    library: ClientLibrary,
    config: &ProducerConfig,
    has_keys: bool,
) -> ProducerSpec {
    let apart = clock_errors(plan).max_skew;
    ProducerSpec {
        number,
        host,
        topic: topic.to_owned(),
        acks: config.acks,
        not_idempotent: not_idempotent(library, config),
        retries_in_order: config.acks == Acks::All && config.max_in_flight_requests_per_connection == 1,
        resends: false,
        partitions_by_key: has_keys && config.key_hash().is_some(),
        key_hash: config.key_hash(),
        transactions: None,
        limits: SendLimits {
            delivery_timeout: config.delivery_timeout,
            max_block: config.max_block,
            linger: config.linger,
            request_timeout: config.response_timeout(),
            retries: config.retries,
            batch_size: config.batch_size.into(),
            max_request_size: config.max_request_size.into(),
            buffer_memory: config.buffer_memory,
            queue_max_messages: config.queue_max_messages,
            max_record_bytes: RECORD_OVERHEAD,
            splits_batches: library.is_java(),
            library,
            has_keys,
            timestamps_behind: apart,
            timestamps_ahead: apart,
        },
        transactional_id: config.transactional_id.clone(),
        transaction_timeout: config.transaction_timeout,
    }
}

/// Returns why a producer is not idempotent. Java's client turns idempotence off silently if another setting
/// rules it out.
fn not_idempotent(library: ClientLibrary, config: &ProducerConfig) -> Option<NotIdempotent> {
    if config.enable_idempotence {
        return if library.behaviour().reuses_sequences {
            Some(NotIdempotent::ReusedSequences(library))
        } else {
            None
        };
    }
    if library.row().is_some_and(|row| !row.covers(true, "enable.idempotence", "true")) {
        return Some(NotIdempotent::Unavailable(library));
    }
    let is_disabled = config.given.get("enable.idempotence").is_some_and(|value| value == "false");
    Some(if is_disabled {
        NotIdempotent::Disabled
    } else {
        match config.acks {
            Acks::None | Acks::Leader => NotIdempotent::Acks(config.acks),
            Acks::All if config.retries == 0 => NotIdempotent::NoRetries,
            Acks::All => NotIdempotent::InFlight(config.max_in_flight_requests_per_connection),
        }
    })
}
