"""Measures how long Kafka holds Produce requests while a broker becomes the leader or a follower of some partitions."""

import argparse
import itertools
import statistics
import sys
import threading
import time
from pathlib import Path

import clusters
import steps
from codec import Codec
from pair import TIMEOUT_S, Broker
from records import batch

WINDOW_S = 0.7
"""The time after an election in which the slowest response counts."""

PARTITIONS = list(range(50))

MEDIAN_MS = (3, 54)
"""The first and the last decile of `role_change` in sim/engine/src/world/spec.rs. Those were measured on a busy machine,
shortly after a restart. An idle one with a warm JVM is near the lower end."""


def ask(codec, broker, api, version, **fields):
    broker.send(codec.request(api, version, fields))
    return codec.response(api, version, broker.receive(TIMEOUT_S))


def wait_for_brokers(codec, broker):
    while True:
        try:
            if len(ask(codec, broker, "Metadata", 12, topics=[])["brokers"]) == 2:
                return
        except (OSError, TypeError):
            broker.wire = None
        time.sleep(0.2)


def slowest_produce_ms(codec, broker):
    """Sends a record every 5 ms during one window."""
    slowest, end = 0, time.monotonic() + WINDOW_S
    while time.monotonic() < end:
        frame = codec.request("Produce", 9, steps.writing("t", batch(), acks=1))
        start = time.monotonic()
        broker.send(frame)
        broker.receive(TIMEOUT_S)
        slowest = max(slowest, time.monotonic() - start)
        time.sleep(0.005)
    return slowest * 1000


def measure(codec, port, count):
    """Yields the slowest response of broker 0 for each move of the leadership, alternately away from it and back."""
    admin, producer = Broker(port), Broker(port)
    wait_for_brokers(codec, admin)
    assignments = [dict(partition_index=index, broker_ids=[0, 1]) for index in PARTITIONS]
    topic = dict(name="t", num_partitions=-1, replication_factor=-1, assignments=assignments)
    ask(codec, admin, "CreateTopics", 4, topics=[topic], timeout_ms=30_000)
    for replicas in itertools.islice(itertools.cycle([[1, 0], [0, 1]]), count):
        moves = [dict(partition_index=index, replicas=replicas) for index in PARTITIONS]
        ask(codec, admin, "AlterPartitionReassignments", 0, topics=[dict(name="t", partitions=moves)])
        slowest_produce_ms(codec, producer)
        election = dict(topic_partitions=[dict(topic="t", partitions=PARTITIONS)])
        electing = threading.Thread(target=ask, args=(codec, admin, "ElectLeaders", 2), kwargs=election)
        electing.start()
        yield slowest_produce_ms(codec, producer)
        electing.join()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--jars", type=Path, required=True)
    parser.add_argument("--elections", type=int, default=12)
    options = parser.parse_args()
    codec = Codec(next(options.jars.glob("kafka-clients-*.jar")))
    with clusters.kafka(options.jars) as (port, _):
        times = list(measure(codec, port, options.elections))
    deciles = [min(times), *statistics.quantiles(times, n=10, method="inclusive"), max(times)]
    print("minimum, deciles and maximum in ms:", [round(value) for value in deciles])
    if not MEDIAN_MS[0] <= statistics.median(times) <= MEDIAN_MS[1]:
        sys.exit(f"expected a median from {MEDIAN_MS[0]} to {MEDIAN_MS[1]} ms")


if __name__ == "__main__":
    main()
