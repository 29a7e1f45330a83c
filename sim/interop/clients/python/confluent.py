"""confluent-kafka, which is librdkafka."""

import time
from functools import partial

import confluent_kafka
from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition, admin
from confluent_kafka.admin import AlterConfigOpType, ConfigEntry, ConfigResource, NewPartitions, NewTopic

from common import (
    A_MOMENT,
    COMPRESSIONS,
    LARGEST_VALUE,
    TIMEOUT,
    SERVERS,
    STORM,
    converse,
    expect,
    refused,
    transactions,
    until,
    weather,
)

COMMON = {"bootstrap.servers": SERVERS, "log_level": 2}
SILENCE = 15
"""Seconds without a record; the storm keeps a partition from its readers for ten at most."""
operator = admin.AdminClient({**COMMON})


def error_name(error):
    return error.args[0].name()


def created(topic, partitions=1, **config):
    """Makes a topic and returns its name."""
    names = {name.replace("_", "."): value for name, value in config.items()}
    operator.create_topics([NewTopic(topic, partitions, 3, config=names)])[topic].result(TIMEOUT)
    return topic


def write(topic, records, **config):
    """Writes records (keyword arguments of `produce`) to partition 0 in one batch, if they fit, and returns what was delivered."""
    delivered = []

    def told(error, message):
        if error:
            raise KafkaException(error)
        delivered.append(message)

    names = {name.replace("_", "."): value for name, value in config.items()}
    producer = Producer({**COMMON, "linger.ms": 20, "message.max.bytes": 10_000_000, **names})
    for record in records:
        producer.produce(topic, **{"partition": 0, "on_delivery": told, **record})
    expect("records left in the queue", 0, producer.flush(TIMEOUT))
    return delivered


def reader(group, **config):
    names = {name.replace("_", "."): value for name, value in config.items()}
    base = {**COMMON, "group.id": group, "auto.offset.reset": "earliest"}
    return Consumer({**base, "enable.auto.commit": False, "fetch.wait.max.ms": 50, **names})


def read(topic, count, offset=confluent_kafka.OFFSET_BEGINNING, **config):
    """The next records of partition 0 from an offset on."""
    consumer = reader("nobody", **config)
    consumer.assign([TopicPartition(topic, 0, offset)])
    messages = consumer.consume(count, TIMEOUT)
    consumer.close()
    for message in messages:
        expect("error of a message", None, message.error())
    return messages


def values(messages):
    return [message.value() for message in messages]


def topics():
    topic = created("confluent-topics", 2)
    again = operator.create_topics([NewTopic(topic, 2, 3)])[topic]
    refused("a second topic of that name", "TOPIC_ALREADY_EXISTS", lambda: again.result(TIMEOUT), error_name)
    resource = ConfigResource(ConfigResource.Type.TOPIC, topic)
    change = ConfigEntry("retention.ms", "7000", incremental_operation=AlterConfigOpType.SET)
    resource.add_incremental_config(change)
    operator.incremental_alter_configs([resource])[resource].result(TIMEOUT)
    retention = lambda: operator.describe_configs([resource])[resource].result(TIMEOUT)["retention.ms"].value
    until("retention.ms", "7000", retention)
    operator.create_partitions([NewPartitions(topic, 5)])[topic].result(TIMEOUT)
    described = lambda: operator.list_topics(topic, TIMEOUT).topics[topic].partitions
    until("replicas", [3] * 5, lambda: [len(partition.isrs) for partition in described().values()])
    operator.delete_topics([topic])[topic].result(TIMEOUT)
    until("is there", False, lambda: topic in operator.list_topics(timeout=TIMEOUT).topics)


def acks():
    topic = created("confluent-acks")
    numbers = [b"%d" % number for number in range(400)]
    records = [{"value": number} for number in numbers]
    # acks=0 comes second: a leader that does not know its new topic yet drops such records silently.
    write(topic, records[:100], acks=1)
    write(topic, records[100:200], acks=0)
    until("end after acks=0", 200, lambda: end(topic))
    write(topic, records[200:300], acks="all")
    last = write(topic, records[300:], enable_idempotence=True)
    expect("offsets returned to the idempotent producer", list(range(300, 400)), [m.offset() for m in last])
    expect("values", numbers, values(read(topic, 400)))


def end(topic):
    return reader("nobody").get_watermark_offsets(TopicPartition(topic, 0), TIMEOUT)[1]


def compressions():
    topic = created("confluent-compressions")
    expected = [f"{codec} {number}".encode() * 20 for codec in COMPRESSIONS for number in range(50)]
    for place, codec in enumerate(COMPRESSIONS):
        write(topic, [{"value": value} for value in expected[place * 50 :][:50]], compression_type=codec)
    expect("values", expected, values(read(topic, 250)))


def contents():
    topic = created("confluent-contents")
    headers = [("same", b"1"), ("same", b"2"), ("none", None), ("empty", b"")]
    write(
        topic,
        [
            {"key": b"k", "value": b"v", "headers": headers, "timestamp": A_MOMENT},
            {"key": b"k", "value": None, "timestamp": A_MOMENT + 1},
            {"key": None, "value": b"", "timestamp": A_MOMENT + 2},
        ],
    )
    came = [(m.key(), m.value(), m.headers(), m.timestamp()[1]) for m in read(topic, 3)]
    expected = [(b"k", b"v", headers, A_MOMENT), (b"k", None, None, A_MOMENT + 1), (None, b"", None, A_MOMENT + 2)]
    expect("records", expected, came)


def places():
    """One batch of 100 records, a second apart."""
    topic = created("confluent-places")
    write(topic, [{"value": b"%d" % n, "timestamp": A_MOMENT + n * 1000} for n in range(100)])
    expect("from the middle of the batch", [b"57", b"58"], values(read(topic, 2, 57)))
    consumer = reader("nobody")
    at = lambda ms: consumer.offsets_for_times([TopicPartition(topic, 0, ms)], TIMEOUT)[0].offset
    expect("offset of a moment", 42, at(A_MOMENT + 41_001))
    expect("offset of the future", confluent_kafka.OFFSET_END, at(A_MOMENT + 1_000_000))
    consumer.assign([TopicPartition(topic, 0, 99)])
    for offset, value in [(99, b"99"), (confluent_kafka.OFFSET_BEGINNING, b"0"), (42, b"42")]:
        consumer.seek(TopicPartition(topic, 0, offset))
        expect(f"after seeking {offset}", value, consumer.poll(TIMEOUT).value())
    consumer.seek(TopicPartition(topic, 0, confluent_kafka.OFFSET_END))
    while (message := consumer.poll(0.1)) is None:  # polls find the end, without any notification
        write(topic, [{"value": b"new"}])
    expect("after seeking the end", b"new", message.value())
    consumer.close()


def times():
    """One batch of 100 records, a second apart, for each codec."""
    for codec in COMPRESSIONS:
        topic = created(f"confluent-times-{codec}")
        records = [{"value": b"%d" % n, "timestamp": A_MOMENT + n * 1000} for n in range(100)]
        write(topic, records, compression_type=codec)
        place = TopicPartition(topic, 0)
        at = lambda spec: operator.list_offsets({place: spec})[place].result(TIMEOUT)
        found = at(admin.OffsetSpec.for_timestamp(A_MOMENT + 41_001))
        expect(f"place of a moment in {codec}", (42, A_MOMENT + 42_000), (found.offset, found.timestamp))
        expect(f"the latest moment in {codec}", 99, at(admin.OffsetSpec.max_timestamp()).offset)


def sizes():
    topic = created("confluent-sizes")
    write(topic, [{"value": b"x" * LARGEST_VALUE}])
    larger = lambda: write(topic, [{"value": b"x" * (LARGEST_VALUE + 1)}])
    refused("one byte more", "MSG_SIZE_TOO_LARGE", larger, error_name)
    expect("sizes", [LARGEST_VALUE], [len(value) for value in values(read(topic, 1))])


def share(topic, **config):
    """Two members share four partitions; when one leaves the other has them all."""
    created(topic, 4)
    members = [reader(topic, **config) for _ in range(2)]
    for member in members:
        member.subscribe([topic])
    shares = lambda: [len(member.assignment()) for member in members if member.poll(0.01) or True]
    until("partitions of the two members", [2, 2], shares)
    members.pop().close()
    until("partitions of the one that is left", [4], shares)
    members.pop().close()


def static_member():
    topic = created("confluent-static", 4)
    rebalances = []
    join = lambda name: reader(topic, group_instance_id=name)
    one, two = join("one"), join("two")
    one.subscribe([topic], on_assign=lambda _, partitions: rebalances.append(len(partitions)))
    two.subscribe([topic])
    sizes = lambda: [len(member.assignment()) for member in (one, two) if member.poll(0.01) or True]
    until("partitions", [2, 2], sizes)
    before, seen = two.assignment(), len(rebalances)
    two.close()
    two = join("two")
    two.subscribe([topic])
    until("partitions after the restart", [2, 2], sizes)
    expect("partitions of the one that came back", before, two.assignment())
    expect("rebalances that the other saw meanwhile", seen, len(rebalances))
    one.close()
    two.close()


def offsets():
    topic = created("confluent-offsets")
    write(topic, [{"value": b"%d" % number} for number in range(10)])
    consumer = reader(topic)
    consumer.subscribe([topic])
    consumer.consume(4, TIMEOUT)
    place = TopicPartition(topic, 0, 4, metadata="four are done")
    consumer.commit(offsets=[place], asynchronous=False)
    committed = consumer.committed([TopicPartition(topic, 0)], TIMEOUT)[0]
    expect("committed", (4, "four are done"), (committed.offset, committed.metadata))
    expect("lag", 6, consumer.get_watermark_offsets(place)[1] - committed.offset)
    listed = lambda: [g.group_id for g in operator.list_consumer_groups().result().valid if g.group_id == topic]
    expect("listed", [topic], listed())
    describe = lambda: operator.describe_consumer_groups([topic])[topic].result(TIMEOUT)
    members = [member.assignment.topic_partitions for member in describe().members]
    expect("assignments described", [[TopicPartition(topic, 0)]], members)
    delete = lambda: operator.delete_consumer_groups([topic])[topic].result(TIMEOUT)
    refused("deletion of a group with members", "NON_EMPTY_GROUP", delete, error_name)
    consumer.close()
    resumed = reader(topic)
    resumed.subscribe([topic])
    expect("first value after the commit", b"4", resumed.poll(TIMEOUT).value())
    resumed.close()
    expect("state", confluent_kafka.ConsumerGroupState.EMPTY, describe().state)
    delete()
    expect("listed after deletion", [], listed())


def deleted_records():
    topic = created("confluent-deleted")
    write(topic, [{"value": b"%d" % number} for number in range(10)])
    place = TopicPartition(topic, 0, 7)
    expect("low watermark", 7, operator.delete_records([place])[place].result(TIMEOUT).low_watermark)
    expect("what is left", [b"7", b"8", b"9"], values(read(topic, 3)))


def compacted():
    """Where the policy is to compact each record has a key, and stays."""
    topic = created("confluent-compacted", cleanup_policy="compact")
    refused("a record without a key", "INVALID_RECORD", lambda: write(topic, [{"value": b"v"}]), error_name)
    write(topic, [{"key": b"k", "value": b"v"}])
    place = TopicPartition(topic, 0, 1)
    delete = lambda: operator.delete_records([place])[place].result(TIMEOUT)
    refused("deletion of records", "POLICY_VIOLATION", delete, error_name)
    expect("what is there", [b"v"], values(read(topic, 1)))


class Copier:
    """See `common.transactions`."""

    def __init__(self, source, sink):
        self.sink = sink
        self.producer = Producer({**COMMON, "transactional.id": source})
        self.producer.init_transactions(TIMEOUT)
        self.consumer = reader(source, isolation_level="read_committed")
        self.consumer.subscribe([source])

    def copy(self, count, is_commit):
        self.producer.begin_transaction()
        for message in self.consumer.consume(count, TIMEOUT):
            self.producer.produce(self.sink, message.value(), partition=0)
        self.producer.flush(TIMEOUT)  # what is aborted before it is sent is never sent
        places = self.consumer.position(self.consumer.assignment())
        self.producer.send_offsets_to_transaction(places, self.consumer.consumer_group_metadata(), TIMEOUT)
        (self.producer.commit_transaction if is_commit else self.producer.abort_transaction)(TIMEOUT)

    def close(self):
        self.consumer.close()


def transact():
    source, sink = created("confluent-transactions"), created("confluent-copies")
    all_of = lambda count, level: values(read(sink, count, isolation_level=level))
    transactions(
        lambda records: write(source, records),
        lambda: Copier(source, sink),
        lambda count: all_of(count, "read_committed"),
        lambda count: all_of(count, "read_uncommitted"),
    )
    first, second = Copier(source, sink), Copier(source, sink)
    first.producer.begin_transaction()
    first.producer.produce(sink, b"late")
    refused("a transaction of the one before", "_FENCED", lambda: first.producer.commit_transaction(TIMEOUT), error_name)
    first.close()
    second.close()


class Member:
    """See `common.weather`.

    librdkafka 2.16 can stand still until it is restarted: if the coordinator moves while it asks where to go on
    (its issue 5586), and if the broker that it asks about topics leaves the cluster. So a consumer that receives nothing restarts."""

    def __init__(self, topic, protocol):
        own = {"heartbeat_interval_ms": 500, "session_timeout_ms": 6000} if protocol == "classic" else {}
        self.config = {"group_protocol": protocol, **own}
        self.topic = topic
        self.begin()

    def begin(self):
        self.consumer = reader(f"{self.topic}-{self.config['group_protocol']}", **self.config)
        self.consumer.subscribe([self.topic])
        self.heard = time.monotonic()

    def poll(self):
        messages = [m for m in self.consumer.consume(500, 0.2) if not m.error()]
        if messages:
            self.heard = time.monotonic()
        elif time.monotonic() - self.heard > SILENCE:
            self.close()
            self.begin()
        return [(m.partition(), m.offset(), m.value()) for m in messages]

    def commit(self):
        places = self.consumer.position(self.consumer.assignment())
        places = [place for place in places if place.offset >= 0]
        if places:
            self.consumer.commit(offsets=places, asynchronous=False)
        return {place.partition: place.offset for place in places}

    def close(self):
        self.consumer.close()


def storm(protocols=("classic", "consumer")):
    topic = created("confluent-storm", 3)
    write(STORM, [{"value": b"confluent-kafka is here"}])
    failed = []
    told = lambda error, _: failed.append(str(error)) if error else None
    producer = Producer({**COMMON, "enable.idempotence": True})

    def send(key, value):
        producer.produce(topic, value, key, on_delivery=told)
        producer.poll(0)

    def flush():
        expect("records left in the queue", 0, producer.flush(TIMEOUT))
        expect("deliveries that failed", [], failed)

    partitions = lambda: len(operator.list_topics(STORM, TIMEOUT).topics[STORM].partitions)
    weather(partitions, send, flush, *(partial(Member, topic, protocol) for protocol in protocols))


FAULT_FREE = [
    ("topics are created, altered, extended, deleted", topics),
    ("acks=0, 1, all and idempotent", acks),
    ("none, gzip, snappy, lz4, zstd", compressions),
    ("keys, nulls, repeated headers, timestamps", contents),
    ("middle of a batch, begin, end, time", places),
    ("times within compressed batches", times),
    ("the largest record, and one that is larger", sizes),
    ("range", lambda: share("confluent-range", partition_assignment_strategy="range")),
    ("roundrobin", lambda: share("confluent-roundrobin", partition_assignment_strategy="roundrobin")),
    ("cooperative-sticky", lambda: share("confluent-sticky", partition_assignment_strategy="cooperative-sticky")),
    ("KIP-848, uniform", lambda: share("confluent-uniform", group_protocol="consumer")),
    ("KIP-848, range", lambda: share("confluent-848", group_protocol="consumer", group_remote_assignor="range")),
    ("a static member restarts", static_member),
    ("commits, lag, groups are described, deleted", offsets),
    ("records are deleted", deleted_records),
    ("a group copies records in transactions", transact),
    ("a compacted topic wants keys and keeps records", compacted),
]

if __name__ == "__main__":
    converse("confluent-kafka", FAULT_FREE, [("writes and reads through the storm", storm)])
