"""Simulates the situations that were measured on Kafka 3.9 in ZooKeeper mode, and prints both as a table.

Fails if a text differs in any seed, or if a median is outside the measured range, unless measured.toml explains the difference.
"""

import argparse
import collections
import functools
import itertools
import json
import re
import statistics
import subprocess
import sys
import tempfile
import tomllib
from pathlib import Path

from measures import MEASURES, Run

HERE = Path(__file__).resolve().parent
PAGE = HERE.parents[2] / "docs/reference/zookeeper-comparison.md"
TABLE = re.compile(r"(?<=<!-- situations -->\n).*(?=\n<!-- end of situations -->)", re.DOTALL)
SEEDS = 9
MARGIN = 5
"""The largest difference that a reason explains, in seconds or records, unless a tenth of the real value is more."""


class Simulator:
    def __init__(self, kafkasim, seeds, out):
        self.kafkasim, self.seeds, self.out = kafkasim, seeds, out

    def call(self, command, variant, seed, *arguments):
        run = f"{HERE / 'situations.toml'}@{variant}:{seed}"
        done = subprocess.run([self.kafkasim, command, run, *arguments], capture_output=True, text=True)
        if not done.stdout:
            sys.exit(f"kafkasim {command} {run}: {done.stderr}")
        return done.stdout

    def first_controller(self, variant, seed):
        return int(re.search(r"broker-(\d+) +controller active", self.call("replay", variant, seed, "--until=3s"))[1])

    @functools.lru_cache(maxsize=2)
    def runs(self, variant, controller):
        """The first seeds that elect this controller."""
        seeds = (seed for seed in range(1, 20 * self.seeds) if self.first_controller(variant, seed) == controller)
        return [self.run(variant, seed) for seed in itertools.islice(seeds, self.seeds)]

    def run(self, variant, seed):
        report = self.call("run", variant, seed, "--format=json", "--reruns=0", "--out", self.out)
        return Run(self.call("replay", variant, seed, "--trace=debug"), json.loads(report))


def number(value):
    return f"{value:.3f}" if 0 < value < 0.05 else f"{value:.1f}" if isinstance(value, float) else str(value)


def distance_from(value, others):
    """Returns how far a value lies outside the range of the others; at most 0 if it lies within."""
    return max(min(others) - value, value - max(others))


def compare(measured, simulated):
    """Returns the two cells of a row, whether they agree, and whether they are close enough for a reason to explain the rest."""
    if isinstance(measured, str):
        counts = collections.Counter(simulated).most_common()
        cell = "; ".join(text if len(counts) == 1 else f"{text} ({count} of {len(simulated)})" for text, count in counts)
        return measured, cell, cell == measured, 2 * simulated.count(measured) > len(simulated)
    median, least, most = statistics.median_low(simulated), min(simulated), max(simulated)
    spread = f" ({number(least)} to {number(most)})" * (number(least) != number(most))
    real = " to ".join(dict.fromkeys(map(str, (min(measured), max(measured)))))
    distance = min(distance_from(float(number(median)), measured), distance_from(statistics.median(measured), simulated))
    return real, number(median) + spread, distance <= 0, distance <= max(MARGIN, max(measured) / 10)


def check_verdicts(situation, topic, runs):
    for run in runs:
        subject = f"{situation['name']}, seed {run.report['run']['seed']}"
        if run.report["outcome"] != "as-expected":
            yield f"{subject}: expected a pass, saw {run.report['verdict']}"
        if topic != "acks-1" and not situation.get("may_lose") and (count := run.anomalies(topic, "lost", "duplicated")):
            yield f"{subject}: expected no lost or duplicated acks=all record, saw {count}"


def tabulate(situations, reasons, simulator):
    """Returns the table with its notes, and the failures."""
    rows, notes, failures = ["| situation | measure | Kafka | kafkasim | note |", "|---|---|---|---|---|"], [], []
    for situation in situations:
        name, topic = situation["name"], situation.get("topic", "led")
        runs = simulator.runs(situation["variant"], situation.get("controller", 2))
        failures += check_verdicts(situation, topic, runs)
        for place, (key, measured) in enumerate(situation["measured"].items()):
            label, function = MEASURES[key]
            real, simulated, agrees, is_close = compare(measured, [function(run, topic) for run in runs])
            reason = situation.get("explained", {}).get(key)
            if not agrees and not (reason and is_close):
                failures.append(f"{name}: {label}: expected {real}, saw {simulated}")
            if reason and reason not in notes:
                notes.append(reason)
            rows.append(f"| {name * (place == 0)} | {label} | {real} | {simulated} | {notes.index(reason) + 1 if reason else ''} |")
    return "\n".join([*rows, "", *(f"{place + 1}. {reasons[note]}" for place, note in enumerate(notes))]), failures


def without_simulated_cells(table):
    """The simulated figures move a little with every change to the simulator, which does not make the page outdated."""
    return re.sub(r"\|[^|\n]*(\|[^|\n]*\|)$", r"\1", table, flags=re.MULTILINE)


def main():
    parser = argparse.ArgumentParser("sim/interop/run zookeeper", description=__doc__)
    parser.add_argument("--only", default="", metavar="REGEX", help="the situations whose name matches")
    parser.add_argument("--seeds", type=int, default=SEEDS, help="runs of each situation")
    parser.add_argument("--update", action="store_true", help=f"rewrite the table in {PAGE.name}")
    parser.add_argument("--kafkasim", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.seeds < 1 or options.update and (options.only or options.seeds != SEEDS):
        parser.error("--seeds must be at least 1, and --update excludes --only and --seeds")
    measured = tomllib.loads((HERE / "measured.toml").read_text())
    situations = [one for one in measured["situation"] if re.search(options.only, one["name"])]
    with tempfile.TemporaryDirectory() as out:
        table, failures = tabulate(situations, measured["reasons"], Simulator(options.kafkasim, options.seeds, out))
    print(table)
    page = PAGE.read_text()
    if options.update:
        PAGE.write_text(TABLE.sub(lambda _: table, page))
    elif not options.only and without_simulated_cells(TABLE.search(page)[0]) != without_simulated_cells(table):
        failures.append(f"{PAGE.name} differs from measured.toml: run with --update")
    sys.exit("\n".join(failures) or None)


if __name__ == "__main__":
    main()
