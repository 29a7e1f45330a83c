"""Holds the same conversations with Apache Kafka and with ours. See suite.sh."""

import argparse
import collections
import contextlib
import itertools
import random
import socket
import sys
import time
from pathlib import Path

import clusters
import steps
import tools
from codec import Codec
from drawn import DRAWN
from pair import TIMEOUT_S, Differs, Pair, Parted
from scripted import SCRIPTED

TABLE = Path(__file__).with_name("accepted.tsv")
Row = collections.namedtuple("Row", "quote questions answers parts", defaults=[""])

QUIET_S = (0.03, 0.3, 2)
"""A conversation that differs is retried with longer waits: Kafka does some things a moment after it has answered."""


def connect(jars, ports, log_in=lambda pair: None):
    end = time.monotonic() + TIMEOUT_S
    while not _listens(ports[0]):
        assert time.monotonic() < end, "Kafka has not started"
        time.sleep(0.1)
    table = [Row(*line.split("\t")) for line in TABLE.read_text().splitlines() if not line.startswith("#")]
    pair = Pair(Codec(next(jars.glob("kafka-clients-*.jar"))), ports, table)
    log_in(pair)
    real, ours = ({api["api_key"]: range(api["min_version"], api["max_version"] + 1) for api in answer["api_keys"]} for answer in pair.both("ApiVersions", 0, {}))
    pair.versions = {key: [one for one in ours[key] if one in real.get(key, ()) and (key, one) >= (0, 3)] for key in ours}
    return pair


def _listens(port):
    with contextlib.suppress(ConnectionError), socket.create_connection(("127.0.0.1", port)):
        return True


def hold(pair, conversation, seed):
    """What differs each time that it is held, if anything does."""
    before = pair.asked.copy()
    for quiet_s in QUIET_S:
        pair.begin(quiet_s)
        steps.reset_broker(pair)
        pair.asked, pair.is_repeated = before.copy(), quiet_s != QUIET_S[0]
        try:
            with contextlib.suppress(Parted):
                conversation(pair, random.Random(seed))
            return None
        except Differs as difference:
            complaint = "\n    ".join([f"{conversation.__name__}, seed {seed}: {difference}", *pair.said[-3:]])
    return complaint


def main():
    parser = argparse.ArgumentParser("sim/interop/run kafka")
    parser.add_argument("--jars", type=Path, help=argparse.SUPPRESS)
    parser.add_argument("--kafkasim", help=argparse.SUPPRESS)
    parser.add_argument("--exchanges", type=int, default=4_000, help="how many answers are compared")
    parser.add_argument("--seed", type=int, default=0, help="of the first conversation that is drawn")
    parser.add_argument("--only", default="", metavar="PREFIX", help="of the names of the drawn conversations; skips the scripted ones and the tools")
    asked = parser.parse_args()
    drawn = [one for one in DRAWN if one.__name__.startswith(asked.only)]
    with clusters.kafka(asked.jars) as (real, _), clusters.ours(asked.kafkasim) as ours:
        pair = connect(asked.jars, (real, ours))
        steps.prepare(pair)
        of_tools = [] if asked.only else tools.compare(pair, asked.jars)
        began = time.monotonic()
        complaints = [hold(pair, conversation, 0) for conversation in SCRIPTED if not asked.only]
        for seed in itertools.takewhile(lambda _: pair.asked.total() < asked.exchanges, itertools.count(asked.seed)):
            complaints.append(hold(pair, drawn[seed % len(drawn)], seed))
        rate = pair.asked.total() / (time.monotonic() - began)
    print(f"{pair.asked.total()} exchanges in {len(pair.asked)} APIs, {rate:.0f} a second")
    print(f"{len(complaints)} conversations, {pair.conversations - len(complaints) - 1} repetitions; fields that differ as {TABLE.name} says:")
    for row in pair.table:
        print(f"{pair.explained[row]:8}  {row.quote}")
    sys.exit("\n".join(filter(None, of_tools + complaints)) or None)


if __name__ == "__main__":
    main()
