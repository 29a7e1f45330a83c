"""Interrupts the random request sequences of oracle.py with a restart or a move of the coordinators, to compare what is loaded from disk."""

import argparse
import collections
import contextlib
import itertools
import signal
import socket
import subprocess
import sys
import time
from pathlib import Path

import clusters
import drawn
import share
import steps
from oracle import connect, hold
from pair import TIMEOUT_S

CONFIG = {"broker.session.timeout.ms": 6_000, "broker.heartbeat.interval.ms": 500}
"""A killed broker cannot register before its session has expired."""
COORDINATOR_TOPICS = ["__consumer_offsets", "__transaction_state", "__share_group_state"]
CONVERSATIONS = [drawn.transaction, drawn.classic_group, drawn.consumer_group, drawn.fresh_log, *share.SHARE]
"""Those that place their topics on broker 0."""


def move_coordinators(pair, broker):
    moves = [dict(name=topic, partitions=[dict(replicas=[broker])]) for topic in COORDINATOR_TOPICS]
    pair.both("AlterPartitionReassignments", 0, dict(topics=moves, timeout_ms=30_000))
    has_moved = lambda answer: all(topic["partitions"][0]["replica_nodes"] == [broker] for topic in answer["topics"])
    pair.wait("Metadata", 12, has_moved, topics=[dict(name=topic) for topic in COORDINATOR_TOPICS])


def until_loaded(pair):
    """Until both brokers are unfenced, all partitions have a leader, and broker 0 has loaded the coordinators."""
    is_led = lambda answer: all(one["leader_id"] >= 0 for topic in answer["topics"] for one in topic["partitions"])
    pair.wait("Metadata", 12, lambda answer: len(answer["brokers"]) == 2 and is_led(answer), topics=None)
    pair.wait("OffsetFetch", 7, lambda answer: answer["error_code"] == 0, group_id="any", topics=None)
    not_found = lambda answer: answer["transaction_states"][0]["error_code"] == 105
    pair.wait("DescribeTransactions", 0, not_found, transactional_ids=["any"])
    pair.wait("InitProducerId", 4, lambda answer: answer["error_code"] == 0, transactional_id=None)
    topic_id = pair.both("Metadata", 12, dict(topics=[dict(name="probe")]))[0]["topics"][0]["topic_id"]
    has_state = lambda answer: answer["results"][0]["partitions"][0]["error_code"] == 0
    pair.wait("ReadShareGroupStateSummary", 1, has_state, group_id="any", topics=[dict(topic_id=topic_id, partitions=[{}])])


def until_listening(pair):
    end = time.monotonic() + TIMEOUT_S
    while True:
        with contextlib.suppress(ConnectionError):
            if all(isinstance(answer, dict) for answer in pair.both("ApiVersions", 0, {})):
                return
        assert time.monotonic() < end, "broker 0 has not restarted"
        disconnect(pair)
        time.sleep(0.1)


def disconnect(pair):
    for broker in pair.brokers:
        broker.wire = None


def reloads(pair, restart_kafka, control):
    """The ways to make broker 0 load its state again, by name."""

    def move():
        move_coordinators(pair, 1)
        move_coordinators(pair, 0)

    def restart(stop_signal, fault):
        control("fault", f"{fault}=broker(0)")
        control("wait", "state(broker(0)) == down")
        control("fault", "restart=broker(0)")
        restart_kafka(stop_signal)
        disconnect(pair)
        until_listening(pair)

    return dict(move=move, shutdown=lambda: restart(signal.SIGTERM, "shutdown"), crash=lambda: restart(signal.SIGKILL, "crash"))


def interrupted(conversation, name, reload):
    """The conversation, with a reload before one of its requests."""

    def with_reload(pair, random):
        remaining = itertools.count(random.randrange(15, 45), -1)

        def before_request():
            if next(remaining) == 0:
                time.sleep(pair.quiet_s)  # Kafka completes some writes after it has responded.
                reload()
                until_loaded(pair)
                pair.situation = f" after a {name}"

        pair.before_request = before_request
        conversation(pair, random)

    with_reload.__name__ = f"{conversation.__name__} with a {name}"
    return with_reload


def main():
    parser = argparse.ArgumentParser("sim/interop/run reloads", description=__doc__)
    parser.add_argument("--jars", type=Path, help=argparse.SUPPRESS)
    parser.add_argument("--kafkasim", help=argparse.SUPPRESS)
    parser.add_argument("--conversations", type=int, default=21, help="21 have each kind of reload in each kind of sequence")
    parser.add_argument("--seed", type=int, default=0, help="of the first conversation")
    options = parser.parse_args()
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    control = lambda *words: subprocess.run([options.kafkasim, "ctl", f"--url=http://127.0.0.1:{port}", *words], check=True, stdout=subprocess.DEVNULL)
    served = clusters.ours(options.kafkasim, "--brokers=2", f"--control={port}", config=CONFIG)
    with clusters.kafka(options.jars, CONFIG) as (real, restart_kafka), served as ours:
        pair = connect(options.jars, (real, ours))
        pair.wait("Metadata", 12, lambda answer: len(answer["brokers"]) == 2, topics=[])
        steps.create(pair, "probe")
        # Placed at random, it would need a move on only one side, and the coordinator epochs would differ.
        steps.create(pair, "__transaction_state", configs=[("cleanup.policy", "compact")])
        steps.until_coordinators(pair)
        move_coordinators(pair, 0)
        until_loaded(pair)
        kinds, results = list(reloads(pair, restart_kafka, control).items()), collections.Counter()
        for seed in range(options.seed, options.seed + options.conversations):
            name, reload = kinds[seed % len(kinds)]
            conversation = interrupted(CONVERSATIONS[seed % len(CONVERSATIONS)], name, reload)
            difference = hold(pair, conversation, seed)
            # A known difference can end a sequence early.
            result = "different" if difference else "equal" if pair.situation else "ended before the reload"
            print(difference or f"{conversation.__name__}, seed {seed}: {result}", flush=True)
            results[result] += 1
    print(", ".join(f"{count} {result}" for result, count in results.items()))
    sys.exit(bool(results["different"] or not results["equal"]))


if __name__ == "__main__":
    main()
