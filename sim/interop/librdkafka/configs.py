"""Measures librdkafka's configs, the combinations that it refuses, and its partitioners.

Usage: configs.py KAFKASIM [--update]. Fails if a measurement differs from its table. Unit tests compare
the simulator with the same tables.
"""

import ctypes
import difflib
import subprocess
import sys
import tempfile
from pathlib import Path

from confluent_kafka import Consumer, KafkaException, Producer

HERE = Path(__file__).resolve().parent
PARTITIONERS = ["consistent", "consistent_random", "murmur2", "murmur2_random", "fnv1a", "fnv1a_random"]


def properties():
    """Yields each config that can be set as text, as the loaded library describes it."""
    path = next(line.split()[-1] for line in open("/proc/self/maps") if "/librdkafka-" in line)
    libc = ctypes.CDLL(None)
    libc.fopen.restype = ctypes.c_void_p
    with tempfile.NamedTemporaryFile("r") as file:
        stream = ctypes.c_void_p(libc.fopen(file.name.encode(), b"w"))
        ctypes.CDLL(path).rd_kafka_conf_properties_show(stream)
        libc.fclose(stream)
        rows = [[cell.strip() for cell in line.split("|", 5)] for line in file]
    yield "# name", "minimum..maximum", "default"
    # A global config takes precedence over the topic config of the same name, which is listed later.
    named = {row[0]: row for row in reversed(rows) if len(row) == 6 and row[1] in ("C", "P", "*")}
    for name, _, values, default, _, about in sorted(named.values()):
        if "see dedicated API" not in about and not name.startswith(("ssl", "sasl.", "builtin.")):
            yield name, values.replace(" ", "") if ".." in values else "-", default or "-"


def starts():
    """Yields whether a client can be created with each of the listed configs."""
    yield "# client", "configs", "result"
    for line in (HERE / "starts.tsv").read_text().splitlines()[1:]:
        client, configs = line.split("\t")[:2]
        config = dict(pair.split("=") for pair in configs.split()) | {"log_level": 0}
        try:
            Producer(config) if client == "producer" else Consumer(config | {"group.id": "g"})
            yield client, configs, "starts"
        except KafkaException:
            yield client, configs, "refused"


def partitions(servers):
    """Yields the partitions to which each partitioner sends keys."""
    yield "# partitioner", "partition, of 12, of the keys k0 to k19", "of records without a key"
    for name in PARTITIONERS:
        producer = Producer({"bootstrap.servers": servers, "partitioner": name, "sticky.partitioning.linger.ms": 0})
        found = {}
        keys = [f"k{n}".encode() for n in range(20)]
        for key in keys + [None] * 50:
            producer.produce("t", b"", key, on_delivery=lambda _, m: found.setdefault(m.key(), set()).add(m.partition()))
        assert producer.flush(60) == 0
        text = {key: str(*seen) if len(seen) == 1 else "any" for key, seen in found.items()}
        yield name, " ".join(text[key] for key in keys), text[None]


def matches(path, rows):
    measured = ["\t".join(row) + "\n" for row in rows]
    if "--update" in sys.argv:
        path.write_text("".join(measured))
    difference = "".join(difflib.unified_diff(path.read_text().splitlines(True), measured, str(path), "measured"))
    print(difference or f"ok  {path.name}: {len(measured) - 1} rows")
    return not difference


command = [sys.argv[1], "serve", "--port", "0", "--set", "broker.config.num.partitions=12"]
with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as server:
    try:
        address = next(line for line in server.stdout if line.startswith("bootstrap.servers=")).strip().split("=")[1]
        results = [
            matches(HERE.parents[2] / "scenarios/src/catalogue/librdkafka.tsv", properties()),
            matches(HERE / "starts.tsv", starts()),
            matches(HERE / "partitions.tsv", partitions(address)),
        ]
    finally:
        server.terminate()
        server.communicate()
sys.exit(not all(results))
