"""kafka-python."""

import threading

import kafka
from kafka.admin import ConfigResource, KafkaAdminClient
from kafka.coordinator.assignors.cooperative_sticky import CooperativeStickyAssignor
from kafka.coordinator.assignors.range import RangePartitionAssignor
from kafka.coordinator.assignors.roundrobin import RoundRobinPartitionAssignor
from kafka.coordinator.assignors.sticky.sticky_assignor import StickyPartitionAssignor
from kafka.structs import OffsetAndMetadata, TopicPartition

from common import (
    A_MOMENT,
    LARGEST_VALUE,
    TIMEOUT,
    SERVERS,
    STORM,
    attempt,
    compressions,
    contents,
    converse,
    expect,
    refused,
    transactions,
    until,
    weather,
)

operator = KafkaAdminClient(bootstrap_servers=SERVERS)
PATIENT_POLL = 15_000
"""Milliseconds. kafka-python 3.0.12 forgets a rebalance that takes longer than a poll, and then never reads."""


def created(topic, partitions=1):
    """Makes a topic and returns its name."""
    made = {topic: {"num_partitions": partitions, "replication_factor": 3}}
    operator.create_topics(made, wait_for_metadata=True)
    return topic


def write(topic, records, **config):
    """Writes records (keyword arguments of `send`) to partition 0 in one batch, if they fit, and returns their offsets."""
    base = {"linger_ms": 20, "batch_size": 100_000, "max_request_size": 10_000_000}
    producer = kafka.KafkaProducer(bootstrap_servers=SERVERS, **{**base, **config})
    sent = [producer.send(topic, **{"partition": 0, **record}) for record in records]
    offsets = [future.get(TIMEOUT).offset for future in sent]
    producer.close()
    return offsets


def reader(group=None, **config):
    base = {"group_id": group, "auto_offset_reset": "earliest", "enable_auto_commit": False}
    base.update(fetch_max_wait_ms=50, heartbeat_interval_ms=200)
    return kafka.KafkaConsumer(bootstrap_servers=SERVERS, **{**base, **config})


def take(consumer, count):
    """The next records."""
    records = []
    until("records", True, lambda: records.extend(polled(consumer, count)) or len(records) >= count)
    return records


def polled(consumer, count=None):
    return [record for batch in consumer.poll(PATIENT_POLL, max_records=count).values() for record in batch]


def read(topic, count, offset=0, **config):
    """The next records of partition 0 from an offset on."""
    consumer = reader(**config)
    place = TopicPartition(topic, 0)
    consumer.assign([place])
    consumer.seek(place, offset)
    records = take(consumer, count)
    consumer.close()
    return records


def values(records):
    return [record.value for record in records]


def topics():
    topic = created("kafka-python-topics", 2)
    refused("a second topic of that name", "TopicAlreadyExistsError", lambda: created(topic))
    operator.alter_configs([ConfigResource("topic", topic, {"retention.ms": "7000"})])
    resource = ConfigResource("topic", topic, {"retention.ms": None})
    retention = lambda: operator.describe_configs([resource])["topic"][topic]["retention.ms"]["value"]
    until("retention.ms", "7000", retention)
    operator.create_partitions({topic: 5})
    described = lambda: operator.describe_topics([topic])[0]["partitions"]
    until("replicas", [3] * 5, lambda: [len(partition["isr_nodes"]) for partition in described()])
    operator.delete_topics([topic])
    until("is there", False, lambda: topic in operator.list_topics())


def acks():
    topic = created("kafka-python-acks")
    numbers = [b"%d" % number for number in range(400)]
    records = [{"value": number} for number in numbers]
    place = TopicPartition(topic, 0)
    # acks=0 comes second: a leader that does not know its new topic yet drops such records silently.
    write(topic, records[:100], acks=1, enable_idempotence=False)
    write(topic, records[100:200], acks=0, enable_idempotence=False)
    until("end after acks=0", 200, lambda: reader().end_offsets([place])[place])
    write(topic, records[200:300], acks="all", enable_idempotence=False)
    offsets = write(topic, records[300:], enable_idempotence=True)
    expect("offsets returned to the idempotent producer", list(range(300, 400)), offsets)
    expect("values", numbers, values(read(topic, 400)))


def places():
    """One batch of 100 records, a second apart."""
    topic = created("kafka-python-places")
    write(topic, [{"value": b"%d" % n, "timestamp_ms": A_MOMENT + n * 1000} for n in range(100)])
    expect("from the middle of the batch", [b"57", b"58"], values(read(topic, 2, 57))[:2])
    consumer, place = reader(), TopicPartition(topic, 0)
    at = lambda ms: consumer.offsets_for_times({place: ms})[place]
    found = at(A_MOMENT + 41_001)
    expect("place of a moment", (42, A_MOMENT + 42_000), (found.offset, found.timestamp))
    expect("place of the future", None, at(A_MOMENT + 1_000_000))
    consumer.assign([place])
    consumer.seek(place, 42)
    expect("after seeking 42", b"42", take(consumer, 1)[0].value)
    consumer.seek_to_beginning(place)
    expect("after seeking the beginning", b"0", take(consumer, 1)[0].value)
    consumer.seek_to_end(place)
    expect("position at the end", 100, consumer.position(place))
    write(topic, [{"value": b"new"}])
    expect("after seeking the end", b"new", take(consumer, 1)[0].value)
    consumer.close()


def sizes():
    topic = created("kafka-python-sizes")
    write(topic, [{"value": b"x" * LARGEST_VALUE}])
    larger = lambda: write(topic, [{"value": b"x" * (LARGEST_VALUE + 1)}])
    refused("one byte more", "MessageSizeTooLargeError", larger)
    expect("sizes", [LARGEST_VALUE], [len(value) for value in values(read(topic, 1))])


class Member(threading.Thread):
    """A member of a group that polls on and on, as applications do."""

    def __init__(self, topic, **config):
        super().__init__()
        self.consumer, self.leaves = reader(topic, **config), False
        self.consumer.subscribe([topic])
        self.start()

    def run(self):
        while not self.leaves:
            self.consumer.poll(2000)  # see PATIENT_POLL; nothing is there to read, so that a member leaves after this time
        self.consumer.close()

    def close(self):
        self.leaves = True
        self.join()


def share(topic, assignor):
    """Two members share four partitions; when one leaves the other has them all."""
    created(topic, 4)
    members = [Member(topic, partition_assignment_strategy=[assignor]) for _ in range(2)]
    shares = lambda: [len(member.consumer.assignment()) for member in members]
    until("partitions of the two members", [2, 2], shares)
    members.pop().close()
    until("partitions of the one that is left", [4], shares)
    members.pop().close()


def static_member():
    topic = created("kafka-python-static", 4)
    one, two = [Member(topic, group_instance_id=name) for name in ("one", "two")]
    sizes = lambda: [len(member.consumer.assignment()) for member in (one, two)]
    until("partitions", [2, 2], sizes)
    before, generation = two.consumer.assignment(), one.consumer.group_metadata().generation_id
    two.close()
    two = Member(topic, group_instance_id="two")
    until("partitions after the restart", [2, 2], sizes)
    expect("partitions of the one that came back", before, two.consumer.assignment())
    expect("generation", generation, one.consumer.group_metadata().generation_id)
    one.close()
    two.close()


def offsets():
    topic = created("kafka-python-offsets")
    write(topic, [{"value": b"%d" % number} for number in range(10)])
    place = TopicPartition(topic, 0)
    consumer = reader(topic)
    consumer.subscribe([topic])
    take(consumer, 1)
    consumer.commit({place: OffsetAndMetadata(4, "four are done", -1)})
    committed = operator.list_group_offsets({topic: [place]})[topic][place]
    expect("committed", (4, "four are done"), (committed.offset, committed.metadata))
    expect("lag", 6, consumer.end_offsets([place])[place] - consumer.committed(place))
    listed = lambda: [group["group_id"] for group in operator.list_groups() if group["group_id"] == topic]
    expect("listed", [topic], listed())
    describe = lambda: operator.describe_groups([topic])[topic]
    expect("group", ("Stable", 1), (describe()["group_state"], len(describe()["members"])))
    delete = lambda: operator.delete_groups([topic])
    expect("deletion of a group with members", {topic: "NonEmptyGroupError"}, delete())
    consumer.close()
    resumed = reader(topic)
    resumed.subscribe([topic])
    expect("first value after the commit", b"4", take(resumed, 1)[0].value)
    resumed.close()
    expect("state", "Empty", describe()["group_state"])
    expect("deletion", {topic: "OK"}, delete())
    expect("listed after deletion", [], listed())


def deleted_records():
    topic = created("kafka-python-deleted")
    write(topic, [{"value": b"%d" % number} for number in range(10)])
    place = TopicPartition(topic, 0)
    expect("low watermark", 7, operator.delete_records({place: 7})[place]["low_watermark"])
    expect("beginning", 7, reader().beginning_offsets([place])[place])
    expect("what is left", [b"7", b"8", b"9"], values(read(topic, 3, 7)))


class Copier:
    """See `common.transactions`."""

    def __init__(self, source, sink):
        self.source, self.sink = source, sink
        self.producer = kafka.KafkaProducer(bootstrap_servers=SERVERS, transactional_id=source)
        self.producer.init_transactions()
        self.consumer = reader(source, isolation_level="read_committed")
        self.consumer.subscribe([source])

    def copy(self, count, is_commit):
        self.producer.begin_transaction()
        for record in take(self.consumer, count):
            self.producer.send(self.sink, record.value, partition=0).get(TIMEOUT)
        place = TopicPartition(self.source, 0)
        offsets = {place: OffsetAndMetadata(self.consumer.position(place), "", -1)}
        self.producer.send_offsets_to_transaction(offsets, self.consumer.group_metadata())
        (self.producer.commit_transaction if is_commit else self.producer.abort_transaction)()

    def close(self):
        self.consumer.close()
        self.producer.close()


def transact():
    source, sink = created("kafka-python-transactions"), created("kafka-python-copies")
    all_of = lambda count, level: values(read(sink, count, isolation_level=level))
    transactions(
        lambda records: write(source, records),
        lambda: Copier(source, sink),
        lambda count: all_of(count, "read_committed"),
        lambda count: all_of(count, "read_uncommitted"),
    )


class Turn:
    """A member of a group: see `common.weather`."""

    def __init__(self, topic):
        self.consumer = reader(topic, session_timeout_ms=6000)
        self.consumer.subscribe([topic])

    def poll(self):
        batches = attempt(lambda: self.consumer.poll(PATIENT_POLL)) or {}  # it may say that a connection ended
        return [(record.partition, record.offset, record.value) for batch in batches.values() for record in batch]

    def commit(self):
        places = {place: self.consumer.position(place) for place in self.consumer.assignment()}
        self.consumer.commit({place: OffsetAndMetadata(offset, "", -1) for place, offset in places.items()})
        return {place.partition: offset for place, offset in places.items()}

    def close(self):
        self.consumer.close()


def storm():
    topic = created("kafka-python-storm", 3)
    write(STORM, [{"value": b"kafka-python is here"}])
    producer = kafka.KafkaProducer(bootstrap_servers=SERVERS, linger_ms=5)
    sent = []

    def flush():
        for future in sent:
            future.get(TIMEOUT)

    send = lambda key, value: sent.append(producer.send(topic, value, key))
    partitions = lambda: len(operator.describe_topics([STORM])[0]["partitions"])
    weather(partitions, send, flush, lambda: Turn(topic))


FAULT_FREE = [
    ("topics are created, altered, extended, deleted", topics),
    ("acks=0, 1, all and idempotent", acks),
    ("none, gzip, snappy, lz4, zstd", lambda: compressions(created("kafka-python-compressions"), write, read)),
    ("keys, nulls, repeated headers, timestamps", lambda: contents(created("kafka-python-contents"), write, read)),
    ("middle of a batch, begin, end, time", places),
    ("the largest record, and one that is larger", sizes),
    ("range", lambda: share("kafka-python-range", RangePartitionAssignor)),
    ("roundrobin", lambda: share("kafka-python-roundrobin", RoundRobinPartitionAssignor)),
    ("sticky", lambda: share("kafka-python-sticky", StickyPartitionAssignor)),
    ("cooperative-sticky", lambda: share("kafka-python-cooperative", CooperativeStickyAssignor)),
    ("a static member restarts", static_member),
    ("commits, lag, groups are described, deleted", offsets),
    ("records are deleted", deleted_records),
    ("a group copies records in transactions", transact),
]

if __name__ == "__main__":
    converse("kafka-python", FAULT_FREE, [("writes and reads through the storm", storm)])
