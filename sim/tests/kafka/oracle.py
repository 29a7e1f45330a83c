"""Starts one broker, Kafka's or ours, and records or compares its answers. Usage: oracle.py record JARS | compare KAFKASIM"""

import contextlib
import fnmatch
import json
import socket
import subprocess
import sys
import tempfile
from pathlib import Path

from conversations import CONVERSATIONS
from peer import Peer

ANSWERS, DIFFERENCES = (Path(__file__).with_name(name) for name in ("answers.tsv", "differences.tsv"))

CONFIG = {
    "offsets.topic.num.partitions": 1,
    "offsets.topic.replication.factor": 1,
    "transaction.state.log.num.partitions": 1,
    "transaction.state.log.replication.factor": 1,
    "transaction.state.log.min.isr": 1,
    "transaction.abort.timed.out.transaction.cleanup.interval.ms": 200,
    "default.replication.factor": 1,
    "group.initial.rebalance.delay.ms": 0,
}
"""Of both."""


@contextlib.contextmanager
def running(command, **streams):
    with subprocess.Popen(command, text=True, **streams) as process:
        try:
            yield process
        finally:
            process.kill()


def record(jars):
    with socket.create_server(("127.0.0.1", 0)) as one, socket.create_server(("127.0.0.1", 0)) as other:
        port, quorum = one.getsockname()[1], other.getsockname()[1]
    with tempfile.TemporaryDirectory() as home:
        config = CONFIG | {
            "process.roles": "broker,controller", "node.id": 0, "log.dirs": f"{home}/logs",
            "listeners": f"PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{quorum}",
            "controller.listener.names": "CONTROLLER", "controller.quorum.voters": f"0@127.0.0.1:{quorum}",
        }
        file = Path(home, "server.properties")
        file.write_text("".join(f"{name}={value}\n" for name, value in config.items()))
        java = ["java", "-Xmx512m", "-XX:TieredStopAtLevel=1", "-cp", f"{jars}/*"]
        subprocess.run([*java, "kafka.tools.StorageTool", "format", "-t", "oracle", "-c", file], check=True, capture_output=True)
        with running([*java, "kafka.Kafka", file], stderr=subprocess.DEVNULL):
            answers = converse(port)
    ANSWERS.write_text("".join(f"{question}\t{json.dumps(answer)}\n" for question, answer in answers.items()))
    print(f"{len(answers)} answers recorded")


def compare(kafkasim):
    config = [f"--set=broker.config.{name}={value}" for name, value in CONFIG.items()]
    with running([kafkasim, "serve", "--brokers=1", "--port=0", *config], stdout=subprocess.PIPE) as server:
        ours = converse(int(server.stdout.readline().rsplit(":", 1)[1]))
    real = {question: json.loads(answer) for question, answer in rows(ANSWERS)}
    if list(real) != list(ours):
        sys.exit("these are other questions than Kafka was asked: run --record")
    found = [(question, *one) for question in real for one in differences(real[question], ours[question])]
    complaints, unexplained = [], found
    for questions, fields, _reason in rows(DIFFERENCES):
        meant = [one for one in found if fnmatch.fnmatch(one[0], questions) and fnmatch.fnmatch(one[1], fields)]
        unexplained = [one for one in unexplained if one not in meant]
        complaints += [] if meant else [f"{questions}: {fields} differs no more: take it out of {DIFFERENCES.name}"]
    complaints += [f"{question}: {field}: Kafka {real!r:.80}, ours {ours!r:.80}" for question, field, real, ours in unexplained]
    print(f"{len(real) - len({one[0] for one in found})} of {len(real)} answers are Kafka's in every field")
    sys.exit("\n".join(complaints) or None)


def converse(port):
    peer = Peer(port)
    for conversation in CONVERSATIONS:
        conversation(peer)
    return peer.answers


def rows(file):
    return [line.split("\t") for line in file.read_text().splitlines() if not line.startswith("#")]


def differences(real, ours, path=""):
    """Each field that differs, with both values."""
    if isinstance(real, dict) and isinstance(ours, dict):
        for name in real | ours:
            yield from differences(real.get(name), ours.get(name), f"{path}.{name}")
    elif isinstance(real, list) and isinstance(ours, list) and len(real) == len(ours):
        for one, other in zip(real, ours):
            yield from differences(one, other, path)
    elif real != ours:
        yield path[1:], real, ours


if __name__ == "__main__":
    {"record": record, "compare": compare}[sys.argv[1]](sys.argv[2])
