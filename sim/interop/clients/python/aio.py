"""aiokafka."""

import asyncio
import contextlib
import logging
import threading
from concurrent.futures import CancelledError

import aiokafka
from aiokafka import ConsumerRebalanceListener, TopicPartition
from aiokafka.admin import AIOKafkaAdminClient, NewPartitions, NewTopic, RecordsToDelete
from aiokafka.admin.config_resource import ConfigResource, ConfigResourceType
from aiokafka.coordinator.assignors.range import RangePartitionAssignor
from aiokafka.coordinator.assignors.roundrobin import RoundRobinPartitionAssignor
from aiokafka.coordinator.assignors.sticky.sticky_assignor import StickyPartitionAssignor

from common import (
    A_MOMENT,
    LARGEST_VALUE,
    TIMEOUT,
    SERVERS,
    STORM,
    compressions,
    contents,
    converse,
    expect,
    refused,
    transactions,
    until,
    weather,
)

logging.disable()  # it warns of each rebalance and each connection that ends
loop = asyncio.new_event_loop()
threading.Thread(target=loop.run_forever, daemon=True).start()


def run(work):
    """What a coroutine returns, for conversations that are not asynchronous."""
    return asyncio.run_coroutine_threadsafe(work, loop).result(TIMEOUT)


async def at_once(call, *args):
    """A call that does not wait, where the client runs."""
    return call(*args)


async def started(kind, *args, **config):
    """aiokafka's clients want to be made where they run."""
    client = kind(*args, bootstrap_servers=SERVERS, **config)
    await client.start()
    return client


operator = run(started(AIOKafkaAdminClient))


def created(topic, partitions=1):
    """Makes a topic and returns its name."""
    expect("error of CreateTopics", 0, run(operator.create_topics([NewTopic(topic, partitions, 3)])).topic_errors[0][1])
    return topic


def write(topic, records, **config):
    """Writes records (keyword arguments of `send`) to partition 0 in one batch, if they fit, and returns their offsets."""
    base = {"linger_ms": 20, "max_batch_size": 2_000_000, "max_request_size": 10_000_000, "acks": "all"}

    async def written():
        async with aiokafka.AIOKafkaProducer(bootstrap_servers=SERVERS, **{**base, **config}) as producer:
            sent = [await producer.send(topic, **{"partition": 0, **record}) for record in records]
            return await asyncio.gather(*sent)

    return [delivered and delivered.offset for delivered in run(written())]


def reader(*topics, **config):
    base = {"auto_offset_reset": "earliest", "enable_auto_commit": False}
    base.update(fetch_max_wait_ms=50, heartbeat_interval_ms=200)
    return run(started(aiokafka.AIOKafkaConsumer, *topics, **{**base, **config}))


def read(topic, count, offset=0, **config):
    """The next records of partition 0 from an offset on."""
    consumer, place = reader(**config), TopicPartition(topic, 0)
    run(at_once(consumer.assign, [place]))
    run(at_once(consumer.seek, place, offset))
    records = [run(consumer.getone()) for _ in range(count)]
    run(consumer.stop())
    return records


def values(records):
    return [record.value for record in records]


def topics():
    topic = created("aiokafka-topics", 2)
    second = run(operator.create_topics([NewTopic(topic, 2, 3)])).topic_errors[0]
    expect("error of a second topic of that name", 36, second[1])
    resource = lambda configs: [ConfigResource(ConfigResourceType.TOPIC, topic, configs)]
    run(operator.alter_configs(resource({"retention.ms": "7000"})))
    described = lambda: run(operator.describe_configs(resource({"retention.ms": None})))[0].resources[0][4][0]
    until("retention.ms", "7000", lambda: described()[1])
    run(operator.create_partitions({topic: NewPartitions(5)}))
    partitions = lambda: run(operator.describe_topics([topic]))[0]["partitions"]
    until("replicas", [3] * 5, lambda: [len(partition["isr"]) for partition in partitions()])
    run(operator.delete_topics([topic]))
    until("is there", False, lambda: topic in run(operator.list_topics()))


def acks():
    topic, place = created("aiokafka-acks"), TopicPartition("aiokafka-acks", 0)
    numbers = [b"%d" % number for number in range(400)]
    records = [{"value": number} for number in numbers]
    # acks=0 comes second: a leader that does not know its new topic yet drops such records silently.
    write(topic, records[:100], acks=1)
    write(topic, records[100:200], acks=0)
    consumer = reader()
    until("end after acks=0", 200, lambda: run(consumer.end_offsets([place]))[place])
    run(consumer.stop())
    write(topic, records[200:300], acks="all")
    offsets = write(topic, records[300:], enable_idempotence=True)
    expect("offsets returned to the idempotent producer", list(range(300, 400)), offsets)
    expect("values", numbers, values(read(topic, 400)))


def places():
    """One batch of 100 records, a second apart."""
    topic, place = created("aiokafka-places"), TopicPartition("aiokafka-places", 0)
    write(topic, [{"value": b"%d" % n, "timestamp_ms": A_MOMENT + n * 1000} for n in range(100)])
    expect("from the middle of the batch", [b"57", b"58"], values(read(topic, 2, 57)))
    consumer = reader()
    at = lambda ms: run(consumer.offsets_for_times({place: ms}))[place]
    found = at(A_MOMENT + 41_001)
    expect("place of a moment", (42, A_MOMENT + 42_000), (found.offset, found.timestamp))
    expect("place of the future", None, at(A_MOMENT + 1_000_000))
    run(at_once(consumer.assign, [place]))
    run(at_once(consumer.seek, place, 42))
    expect("after seeking 42", b"42", run(consumer.getone()).value)
    run(consumer.seek_to_beginning(place))
    expect("after seeking the beginning", b"0", run(consumer.getone()).value)
    run(consumer.seek_to_end(place))
    expect("position at the end", 100, run(consumer.position(place)))
    write(topic, [{"value": b"new"}])
    expect("after seeking the end", b"new", run(consumer.getone()).value)
    run(consumer.stop())


def sizes():
    topic = created("aiokafka-sizes")
    write(topic, [{"value": b"x" * LARGEST_VALUE}])
    larger = lambda: write(topic, [{"value": b"x" * (LARGEST_VALUE + 1)}])
    refused("one byte more", "MessageSizeTooLargeError", larger)
    expect("sizes", [LARGEST_VALUE], [len(value) for value in values(read(topic, 1))])


def share(topic, assignor):
    """Two members share four partitions; when one leaves the other has them all."""
    created(topic, 4)
    members = [reader(topic, group_id=topic, partition_assignment_strategy=[assignor]) for _ in range(2)]
    shares = lambda: [len(member.assignment()) for member in members]
    until("partitions of the two members", [2, 2], shares)
    run(members.pop().stop())
    until("partitions of the one that is left", [4], shares)
    run(members.pop().stop())


class Rebalances(ConsumerRebalanceListener):
    count = 0

    def on_partitions_revoked(self, revoked):
        self.count += 1

    def on_partitions_assigned(self, assigned):
        pass


def static_member():
    topic, seen = created("aiokafka-static", 4), Rebalances()
    one, two = [reader(group_id=topic, group_instance_id=name) for name in ("one", "two")]
    run(at_once(one.subscribe, [topic], None, seen))
    run(at_once(two.subscribe, [topic]))
    until("partitions", [2, 2], lambda: [len(member.assignment()) for member in (one, two)])
    before, count = two.assignment(), seen.count
    run(two.stop())
    two = reader(topic, group_id=topic, group_instance_id="two")
    until("partitions of the one that came back", before, two.assignment)
    expect("rebalances that the other saw meanwhile", count, seen.count)
    run(one.stop())
    run(two.stop())


def offsets():
    topic, place = created("aiokafka-offsets"), TopicPartition("aiokafka-offsets", 0)
    write(topic, [{"value": b"%d" % number} for number in range(10)])

    def described():
        _, _, state, _, _, members, *_ = run(operator.describe_consumer_groups([topic]))[0].groups[0]
        return state, len(members)

    consumer = reader(topic, group_id=topic)
    run(consumer.getone())
    run(consumer.commit({place: (4, "four are done")}))
    committed = run(operator.list_consumer_group_offsets(topic))[place]
    expect("committed", (4, "four are done"), (committed.offset, committed.metadata))
    expect("lag", 6, run(consumer.end_offsets([place]))[place] - run(consumer.committed(place)))
    expect("group", ("Stable", 1), described())
    expect("is listed", True, (topic, "consumer") in run(operator.list_consumer_groups()))
    run(consumer.stop())
    expect("group without members", ("Empty", 0), described())
    resumed = reader(topic, group_id=topic)
    expect("first value after the commit", b"4", run(resumed.getone()).value)
    run(resumed.stop())


def deleted_records():
    topic, place = created("aiokafka-deleted"), TopicPartition("aiokafka-deleted", 0)
    write(topic, [{"value": b"%d" % number} for number in range(10)])
    expect("low watermark", {place: 7}, run(operator.delete_records({place: RecordsToDelete(7)})))
    expect("what is left", [b"7", b"8", b"9"], values(read(topic, 3, 7)))


class Copier:
    """See `common.transactions`."""

    def __init__(self, source, sink):
        self.source, self.sink = source, sink
        self.producer = run(started(aiokafka.AIOKafkaProducer, transactional_id=source))
        self.consumer = reader(source, group_id=source, isolation_level="read_committed")

    def copy(self, count, is_commit):
        run(self.producer.begin_transaction())
        for record in [run(self.consumer.getone()) for _ in range(count)]:
            run(self.producer.send_and_wait(self.sink, record.value, partition=0))
        place = TopicPartition(self.source, 0)
        run(self.producer.send_offsets_to_transaction({place: run(self.consumer.position(place))}, self.source))
        run(self.producer.commit_transaction() if is_commit else self.producer.abort_transaction())

    def close(self):
        run(self.consumer.stop())
        run(self.producer.stop())


def transact():
    source, sink = created("aiokafka-transactions"), created("aiokafka-copies")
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
        self.consumer = reader(topic, group_id=topic, session_timeout_ms=6000)

    def poll(self):
        batches = run(self.consumer.getmany(timeout_ms=200)).values()
        return [(record.partition, record.offset, record.value) for batch in batches for record in batch]

    def commit(self):
        places = {place: run(self.consumer.position(place)) for place in self.consumer.assignment()}
        run(self.consumer.commit(places))
        return {place.partition: offset for place, offset in places.items()}

    def close(self):
        # It has left the group when aiokafka 0.14.0 trips over a fetch that failed a moment ago and waits to be sent again.
        with contextlib.suppress(CancelledError):
            run(self.consumer.stop())


def storm():
    topic = created("aiokafka-storm", 3)
    write(STORM, [{"value": b"aiokafka is here"}])
    producer = run(started(aiokafka.AIOKafkaProducer, enable_idempotence=True))
    sent = []

    def flush():
        for future in sent:
            run(asyncio.wait_for(future, TIMEOUT))

    send = lambda key, value: sent.append(run(producer.send(topic, value, key)))
    partitions = lambda: len(run(operator.describe_topics([STORM]))[0]["partitions"])
    weather(partitions, send, flush, lambda: Turn(topic))


FAULT_FREE = [
    ("topics are created, altered, extended, deleted", topics),
    ("acks=0, 1, all and idempotent", acks),
    ("none, gzip, snappy, lz4, zstd", lambda: compressions(created("aiokafka-compressions"), write, read)),
    ("keys, nulls, repeated headers, timestamps", lambda: contents(created("aiokafka-contents"), write, read)),
    ("middle of a batch, begin, end, time", places),
    ("the largest record, and one that is larger", sizes),
    ("range", lambda: share("aiokafka-range", RangePartitionAssignor)),
    ("roundrobin", lambda: share("aiokafka-roundrobin", RoundRobinPartitionAssignor)),
    ("sticky", lambda: share("aiokafka-sticky", StickyPartitionAssignor)),
    ("a static member restarts", static_member),
    ("commits, lag, groups are described", offsets),
    ("records are deleted", deleted_records),
    ("a group copies records in transactions", transact),
]

if __name__ == "__main__":
    converse("aiokafka", FAULT_FREE, [("writes and reads through the storm", storm)])
