"""The same keyed, transactional load through Apache Kafka and through `kafkasim serve`, cleaned again and again. After each pass
the segments on both disks must be equal, batch by batch and record by record, and so must searches by time. Then Kafka's
DumpLogSegments reads our segments, and each broker starts on the partitions that the other one wrote.

Usage: compare.py JARS KAFKASIM [SEEDS [FIRST_PORT]], with a JDK 25 and the packages of ../requirements.txt.
"""

import contextlib
import random
import socket
import struct
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from kafka.protocol import admin, consumer, metadata, producer
from kafka.record.default_records import DefaultRecordBatch, DefaultRecordBatchBuilder

MESSAGES = {name: getattr(room, name) for room in (admin, consumer, metadata, producer) for name in room.__all__}
CONFIG = {
    "log.cleaner.backoff.ms": 50,
    "transaction.state.log.num.partitions": 1,
    "transaction.state.log.replication.factor": 1,
    "transaction.state.log.min.isr": 1,
}
MINUTE = 60_000
T = int(time.time() * 1000) + 10_000 * MINUTE
"""Records are far ahead of markers, which have the broker's time."""
PASSES, RATIO = 5, "min.cleanable.dirty.ratio"


def until(look):
    end = time.monotonic() + 180
    while time.monotonic() < end:
        with contextlib.suppress(ConnectionError, FileNotFoundError):
            if found := look():
                return found
        time.sleep(0.01)
    raise TimeoutError


def built(values, layout):
    inner = {field.name: field.array_of for field in layout._fields if field.is_struct_array()}
    return {name: [inner[name].data_class(**built(one, inner[name])) for one in value] if name in inner and value else value for name, value in values.items()}


class Broker:
    def __init__(self, command, port, logs):
        self.command, self.port, self.logs, self.producers = command, port, logs, {}

    def __enter__(self):
        self.output = tempfile.TemporaryFile("w+")
        self.process = subprocess.Popen(self.command, stdout=self.output)
        return self

    def __exit__(self, *_):
        self.process.terminate()
        self.process.wait()

    def assert_passed(self):
        """Fails with the summary if the last process of kafkasim did not exit with 0."""
        self.output.seek(0)
        assert self.process.returncode == 0, f"expected exit code 0 of kafkasim, got {self.process.returncode}:\n{self.output.read()}"

    def call(self, api, version, **fields):
        request = MESSAGES[f"{api}Request"](version=version, **built(fields, MESSAGES[f"{api}Request"]._struct))
        request.with_header(correlation_id=1)
        with socket.create_connection(("127.0.0.1", self.port), 180) as wire, wire.makefile("rb") as reader:
            wire.sendall(request.encode(header=True, framed=True))
            size = reader.read(4)
            return MESSAGES[f"{api}Response"].decode(size + reader.read(int.from_bytes(size, "big")), version=version, header=True, framed=True)

    def done(self, api, version, part=lambda answer: answer, **fields):
        """Asks until this part of the answer has no error."""
        return until(lambda: [one for one in [part(self.call(api, version, **fields))] if one.error_code == 0])[0]

    def create(self, topic, config):
        configs = [dict(name=name, value=str(value)) for name, value in config.items()]
        self.done("CreateTopics", 7, lambda a: a.topics[0], topics=[dict(name=topic, num_partitions=1, replication_factor=1, configs=configs)], timeout_ms=MINUTE)
        self.done("FindCoordinator", 3, key=topic, key_type=1)
        for name in "XYIJ":
            made = self.done("InitProducerId", 4, transactional_id=topic + name if name in "XY" else None, transaction_timeout_ms=10 * MINUTE)
            self.producers[name] = [made.producer_id, made.producer_epoch, 0]

    def write(self, topic, who, codec, records):
        state = self.producers.get(who, [-1, -1, -1])
        batch = DefaultRecordBatchBuilder(2, codec, who in "XY", *state, 1 << 20)
        for offset, record in enumerate(records):
            batch.append(offset, *record)
        data = [dict(name=topic, partition_data=[dict(index=0, records=bytes(batch.build()))])]
        self.done("Produce", 12, lambda a: a.responses[0].partition_responses[0], transactional_id=topic + who if who in "XY" else None, acks=-1, timeout_ms=MINUTE, topic_data=data)
        state[2] += len(records)

    def end(self, topic, who, commits):
        before, (number, epoch, _) = self.offset(topic, -1), self.producers[who]
        ended = self.done("EndTxn", 5, transactional_id=topic + who, producer_id=number, producer_epoch=epoch, committed=commits)
        self.producers[who] = [number, ended.producer_epoch, 0]
        until(lambda: self.offset(topic, -1) != before)

    def offset(self, topic, timestamp, isolation=0):
        topics = [dict(name=topic, partitions=[dict(partition_index=0, timestamp=timestamp)])]
        return self.done("ListOffsets", 7, lambda a: a.topics[0].partitions[0], replica_id=-1, isolation_level=isolation, topics=topics).offset

    def clean(self, topic):
        """No log is dirtier than 1: the cleaner makes one pass while the ratio is 0."""
        stable = self.offset(topic, -1, isolation=1)
        if not (end := max(int(file.stem) for file in self.files(topic) if int(file.stem) <= stable)):
            return
        for ratio in ("0.0", "1.0"):
            resource = dict(resource_type=2, resource_name=topic)
            self.call("IncrementalAlterConfigs", 1, resources=[resource | dict(configs=[dict(name=RATIO, config_operation=0, value=ratio)])])
            until(lambda: f"\n{topic} 0 {end}\n" in (self.logs / "cleaner-offset-checkpoint").read_text())
        # A broker that leads a newer topic has applied the config before.
        barrier = f"{topic}-{self.offset(topic, -1)}"
        self.call("CreateTopics", 7, topics=[dict(name=barrier, num_partitions=1, replication_factor=1)], timeout_ms=MINUTE)
        self.offset(barrier, -1)

    def files(self, topic):
        return sorted((self.logs / f"{topic}-0").glob("*.log"))

    def on_disk(self, topic):
        return [line for file in self.files(topic) for line in [file.name, *batches(file.read_bytes())]]

    def read(self, topic):
        """What a reader of what is committed is sent, and which of it is aborted."""
        lines, offset = [], 0
        while True:
            topics = [dict(topic=topic, partitions=[dict(partition=0, fetch_offset=offset, partition_max_bytes=1)])]
            data = self.done("Fetch", 11, lambda a: a.responses[0].partitions[0], isolation_level=1, max_bytes=1, topics=topics)
            if not data.records:
                return lines
            batch, (writer,) = next(batches(bytes(data.records))), struct.unpack_from(">q", data.records, 43)
            is_aborted = any(one.producer_id == writer and one.first_offset <= batch[0] for one in data.aborted_transactions)
            lines.append((batch, is_aborted and not batch[3] & 0x20))
            offset = batch[1] + 1


def batches(data):
    """Everything but producer ids and the broker's own times."""
    while data:
        base, length, epoch, _, _, attributes, delta, _, newest, _, *writer = struct.unpack_from(">qiibIhiqqqhii", data)
        batch, data = DefaultRecordBatch(data[:12 + length]), data[12 + length:]
        assert batch.validate_crc()
        time_of = (lambda _: None) if batch.is_control_batch else (lambda timestamp: timestamp - T)
        yield base, base + delta, epoch, attributes, time_of(newest), writer, [(one.offset, time_of(one.timestamp), one.key, hash(one.value), one.headers) for one in batch]


def equal(what, real, ours):
    for one, other in zip([*real, None], [*ours, None]):
        assert one == other, f"{what}:\nKafka {one}\nours  {other}"
    return len(real)


def load(seed, brokers):
    """Segments roll by time, by their indexes or by size. Compressors differ in their sizes, so they are for the first."""
    rng, topic, open_ones, minute, compared = random.Random(seed), f"t{seed}", set(), 0, 0
    rolling, codecs, size = [
        ({"segment.ms": 10 * MINUTE}, range(5), 300),
        ({"segment.index.bytes": 72, "index.interval.bytes": 200, "segment.ms": 1 << 50}, [0], 100),
        ({"segment.bytes": 1 << 20, "segment.ms": 1 << 50}, [0], 100_000),
    ][seed % 3]

    def both(action, *arguments):
        return [action(broker, topic, *arguments) for broker in brokers]

    def record():
        value = None if rng.random() < 0.2 else b"v" * rng.randrange(size)
        return T + (minute - rng.randrange(5)) * MINUTE, b"k%d" % rng.randrange(12), value, [("h", b"x")] * rng.randrange(2)

    retention = rng.choice([0, 0, 1000 * MINUTE])
    both(Broker.create, rolling | {"cleanup.policy": "compact", RATIO: 1, "delete.retention.ms": retention, "message.timestamp.after.max.ms": 1 << 50})
    for number in range(PASSES):
        for minute in range(minute, minute + 25):
            who = rng.choice("WWIXX" + "JY" * (number < 2)) if rng.random() < 0.8 or not open_ones else min(open_ones)
            if who in open_ones and rng.random() < 0.6:
                open_ones.remove(who)
                both(Broker.end, who, rng.random() < 0.6)
            else:
                open_ones |= {who} & set("XY")
                both(Broker.write, who, rng.choice(codecs), [record() for _ in range(rng.randint(1, 4))])
        both(Broker.clean)
        compared += equal(f"{topic}, pass {number}, on disk", *both(Broker.on_disk))
        equal(f"{topic}, pass {number}, fetched", *both(Broker.read))
        times = [-3, *range(T, T + minute * MINUTE, 7 * MINUTE)]
        equal(f"{topic}, pass {number}, by time", *([(at, broker.offset(topic, at)) for at in times] for broker in brokers))
    for who in sorted(open_ones):
        both(Broker.end, who, True)
    return compared


def exchange(topic, brokers):
    """All files but the one with the topic's id."""
    homes = [broker.logs / f"{topic}-0" for broker in brokers]
    held = [{file: file.read_bytes() for file in home.iterdir() if file.name != "partition.metadata"} for home in homes]
    for home, own, others in zip(homes, held, reversed(held)):
        for file in own:
            file.unlink()
        for file, content in others.items():
            (home / file.name).write_bytes(content)


def pair(home, jars, kafkasim, port, config_of_both):
    """Kafka, ours, and the command that runs Kafka's classes."""
    java = ["java", "-Xmx512m", "-XX:TieredStopAtLevel=1", "-Dorg.slf4j.simpleLogger.defaultLogLevel=off", "-cp", f"{jars}/*"]
    config = {
        "process.roles": "broker,controller", "node.id": 0, "log.dirs": home / "kafka", "log.cleaner.dedupe.buffer.size": 1 << 22,
        "listeners": f"PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{port + 1}",
        "controller.listener.names": "CONTROLLER", "controller.quorum.voters": f"0@127.0.0.1:{port + 1}",
    } | config_of_both
    (home / "server.properties").write_text("".join(f"{name}={value}\n" for name, value in config.items()))
    subprocess.run([*java, "kafka.tools.StorageTool", "format", "-t", "storage", "-c", home / "server.properties"], check=True, capture_output=True)
    real = Broker([*java, "kafka.Kafka", home / "server.properties"], port, home / "kafka")
    settings = [f"--set=broker.config.{name}={value}" for name, value in config_of_both.items()]
    ours = Broker([kafkasim, "serve", "--brokers=1", f"--port={port + 2}", f"--data-dir={home}/ours", *settings], port + 2, home / "ours/broker-0")
    return real, ours, java


def compare(home, jars, kafkasim, seeds=12, port=22000):
    seeds, (real, ours, java) = range(int(seeds)), pair(home, jars, kafkasim, int(port), CONFIG)
    with real, ours:
        print(sum(load(seed, [real, ours]) for seed in seeds), f"segments and batches are equal over {len(seeds) * PASSES} passes")
        read = {f"t{seed}": real.read(f"t{seed}") for seed in seeds}
    ours.assert_passed()

    files = ",".join(str(file) for topic in read for file in ours.files(topic))
    dump = subprocess.run([*java, "org.apache.kafka.tools.DumpLogSegments", "--deep-iteration", "--files", files], check=True, capture_output=True, text=True)
    assert dump.stdout.count("isvalid: true") == sum(map(len, read.values()))
    for topic in read:
        exchange(topic, [real, ours])
    with real, ours:
        for topic, before in read.items():
            for broker in (real, ours):
                equal(f"{topic}, exchanged, in {broker.logs}", before, broker.read(topic))
    ours.assert_passed()
    print("DumpLogSegments reads our segments, and each broker serves the other one's")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as directory:
        compare(Path(directory), *sys.argv[1:])
