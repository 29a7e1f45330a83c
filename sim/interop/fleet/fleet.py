"""Runs many shards of a suite, each in its own directory, and measures their merge.

Usage: fleet.py KAFKASIM [SHARDS [RUNS_PER_SHARD]]
"""
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import time

SCENARIO = """
format   = 1
name     = "least"
cluster  = { brokers = 1 }
topic    = [{ name = "t" }]
producer = [{ topic = "t", records = 1 }]
phase    = [{ name = "run", for = "1s" }]
"""


def measure(kafkasim, shards=1000, each=10):
    pathlib.Path("scenarios").mkdir()
    pathlib.Path("scenarios/least.toml").write_text(SCENARIO)
    for n in range(1, shards + 1):
        suite = f"suite --seeds 1..{shards * each} --shard {n}/{shards} --out parts/{n}"
        subprocess.run([kafkasim, *suite.split()], check=True, capture_output=True)
    began = time.monotonic()
    merge = subprocess.Popen([kafkasim, "merge", "parts", "--junit", "junit.xml"])
    _, status, usage = os.wait4(merge.pid, 0)
    print(f"{shards} shards merged in {time.monotonic() - began:.2f} s and {usage.ru_maxrss / 1000:.0f} MB")
    counts = json.loads(pathlib.Path("kafkasim-out/suite.json").read_text())["counts"]
    assert (status, counts["as_expected"]) == (0, shards * each)


if len(sys.argv) < 2:
    sys.exit(__doc__)
binary = os.path.abspath(sys.argv[1])
with tempfile.TemporaryDirectory() as work:
    os.chdir(work)
    measure(binary, *map(int, sys.argv[2:]))
