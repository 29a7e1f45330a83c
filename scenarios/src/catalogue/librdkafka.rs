//! The config names of librdkafka and the clients built on it (confluent-kafka, kcat) that differ from
//! Java's.

/// Each librdkafka name with its Java equivalent and any other difference. Sorted by librdkafka's name.
pub const NAMES: &[(&str, &str)] = &[
    ("auto.commit.enable", "`enable.auto.commit`"),
    ("batch.num.messages", "`batch.size`, in bytes"),
    ("compression.codec", "`compression.type`"),
    (
        "enable.auto.offset.store",
        "`enable.auto.commit`: it has no offset store, so an application that tracks its own progress commits manually",
    ),
    ("fetch.message.max.bytes", "`max.partition.fetch.bytes`"),
    ("fetch.wait.max.ms", "`fetch.max.wait.ms`"),
    ("max.in.flight", "`max.in.flight.requests.per.connection`"),
    ("message.max.bytes", "`max.request.size`"),
    ("message.send.max.retries", "`retries`"),
    ("message.timeout.ms", "`delivery.timeout.ms`"),
    ("metadata.broker.list", "`bootstrap.servers`"),
    ("queue.buffering.max.kbytes", "`buffer.memory`, in bytes"),
    ("queue.buffering.max.messages", "`buffer.memory`, in bytes"),
    ("queue.buffering.max.ms", "`linger.ms`"),
    ("request.required.acks", "`acks`"),
    ("socket.timeout.ms", "`request.timeout.ms`"),
    ("topic.metadata.refresh.interval.ms", "`metadata.max.age.ms`"),
];

/// Returns help text if `name` is librdkafka's name for a client config.
pub(super) fn help(name: &str) -> Option<String> {
    let (_, java) = NAMES.iter().find(|(other, _)| *other == name)?;
    Some(format!("that is librdkafka's name; the simulated Java client uses {java}"))
}
