"""Takes a tiered topic through uploads, local retention, DeleteRecords, and turning tiering off and on."""

import re

import clusters
from client import TIMEOUT_S, Client, wait_until
from codec import Codec
from confluent_kafka import TopicPartition
from pair import Broker

BROKER = {
    "remote.log.storage.system.enable": "true",
    "remote.log.manager.task.interval.ms": 500,
    "log.retention.check.interval.ms": 500,
    "log.initial.task.delay.ms": 500,
    "rlmm.config.remote.log.metadata.topic.num.partitions": 1,
    "rlmm.config.remote.log.metadata.topic.replication.factor": 1,
    "rlmm.config.remote.log.metadata.topic.min.isr": 1,
}
PLUGIN = {
    "remote.log.storage.manager.class.name": "org.apache.kafka.server.log.remote.storage.LocalTieredStorage",
    "remote.log.metadata.manager.listener.name": "PLAINTEXT",
}
TOPIC = {"remote.storage.enable": "true", "segment.bytes": 1 << 20, "local.retention.bytes": 1_000_000}
RECORD_BYTES = 100_000  # Ten records fill a segment.
TIMESTAMPS = {"start": -2, "local start": -4, "last tiered": -5, "end": -1, "time 0": 0}


def observe(port, store, codec):
    """Yields what a broker shows after each step. `store` is the directory with its objects."""
    client = Client(port)
    broker = Broker(port)

    def offset(name):
        partition = dict(partition_index=0, timestamp=TIMESTAMPS[name])
        broker.send(codec.request("ListOffsets", 9, dict(replica_id=-1, topics=[dict(name="t", partitions=[partition])])))
        return codec.response("ListOffsets", 9, broker.receive(TIMEOUT_S))["topics"][0]["partitions"][0]["offset"]

    def objects():
        return sorted(int(re.match(r"\d+", file.name)[0]) for file in store.rglob("*.log"))

    def state(step, *reads):
        yield f"{step}, offsets", {name: offset(name) for name in TIMESTAMPS}
        yield f"{step}, objects", objects()
        for first in reads:
            numbers = client.read("t", first)
            is_run = numbers and numbers == list(range(numbers[0], numbers[-1] + 1))
            yield f"{step}, read from {first}", f"{numbers[0]}..{numbers[-1]}" if is_run else numbers

    client.create("t", TOPIC)
    client.write("t", range(55), RECORD_BYTES, per_batch=1)
    wait_until("uploads and local retention", lambda: offset("local start") >= 40 and offset("last tiered") >= 49)
    yield from state("55 records", 0, 17)

    for result in client.admin.delete_records([TopicPartition("t", 0, 25)]).values():
        result.result()
    wait_until("the deletion of objects", lambda: 10 not in objects())
    yield from state("deleted before 25", 24, 25)

    for name, value in [("cleanup.policy", "compact"), ("remote.storage.enable", "false"), ("remote.log.copy.disable", "true")]:
        yield f"{name}={value}", client.alter("t", {name: value})
    yield "turning off", client.alter("t", {"remote.storage.enable": "false", "remote.log.delete.on.disable": "true"})
    wait_until("the deletion of all objects", lambda: not objects() and offset("start") > 25)
    yield from state("off", 39, 40)

    client.write("t", range(55, 75), RECORD_BYTES, per_batch=1)
    yield "turning on", client.alter("t", {"remote.storage.enable": "true"})
    wait_until("uploads and local retention", lambda: offset("local start") >= 60 and offset("last tiered") >= 69)
    yield from state("on again", 40, 50)


def compare(options, home):
    codec = Codec(next(options.jars.glob("kafka/kafka-clients-*.jar")))
    with clusters.ours(options.kafkasim, "--brokers=1", f"--data-dir={home}/ours", config=BROKER) as port:
        ours = dict(observe(port, home / "ours/remote", codec))
    class_path = f"{options.jars}/kafka/*:{options.jars}/offsite/store"
    with clusters.single_kafka(class_path, BROKER | PLUGIN | {"rsm.config.dir": home / "store"}) as port:
        return dict(observe(port, home / "store", codec)), ours
