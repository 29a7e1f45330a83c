"""Compares mirroring and tiered storage with the real MirrorMaker 2 and the real broker."""

import argparse
import sys
import tempfile
from pathlib import Path

import mirroring
import tiering

PARTS = {"translations": mirroring.translations, "failover": mirroring.failover, "tiering": tiering.compare}

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("--jars", type=Path, required=True)
parser.add_argument("--kafkasim", required=True)
parser.add_argument("--only", choices=PARTS)
parser.add_argument("--update", action="store_true")
options = parser.parse_args()

differences = 0
for part in [options.only] if options.only else PARTS:
    with tempfile.TemporaryDirectory() as home:
        real, ours = PARTS[part](options, Path(home))
    for name, value in real.items():
        is_equal = value == ours[name]
        differences += not is_equal
        print(f"{part}, {name}: " + (f"both {value}" if is_equal else f"DIFFERENT: Kafka {value}, ours {ours[name]}"), flush=True)
sys.exit(differences > 0)
