"""Runs the workloads of cases.toml with librdkafka and in the simulator, and compares what the applications saw."""

import argparse
import re
import sys
import time
import tomllib
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import real
from harness import replay, write_toml
from outcome import Observer, is_alike

CASES = tomllib.loads(Path(__file__).with_name("cases.toml").read_text())
DEFAULTS = CASES.pop("defaults")
SEEDS = range(1, 6)


def flat(table, prefix=""):
    """Joins the keys of nested tables with dots, as in Kafka's config names."""
    parts = (flat(value, f"{prefix}{key}.") if isinstance(value, dict) else {prefix + key: value} for key, value in table.items())
    return {key: value for part in parts for key, value in part.items()}


def with_defaults(kind, table):
    config = flat(DEFAULTS[kind].get("config", {})) | flat(table.get("config", {}))
    if config.get("group.protocol") == "consumer":
        del config["session.timeout.ms"], config["heartbeat.interval.ms"]
    merged = DEFAULTS[kind] | table | {"config": config}
    if "assignment" in merged:
        del merged["replication_factor"]
    return merged


def scenario_of(name, case):
    scenario = {"format": 1, "name": name, "cluster": DEFAULTS["cluster"] | case.get("cluster", {}), "fault": case.get("fault", [])}
    scenario |= {f"{kind}.config": with_defaults(kind, case.get(kind, {}))["config"] for kind in ("broker", "controller")}
    for kind in ("topic", "producer", "group" if "group" in case else "consumer"):
        tables = case.get(kind, {})
        scenario[kind] = [with_defaults(kind, table) for table in (tables if isinstance(tables, list) else [tables])]
    return scenario | {"phase": [{"name": "run", "for": f"{case['seconds']}s"}]}


def mismatches(case, measured, simulated):
    """Returns the differences that the case does not list, and the listed ones that are gone."""
    listed = case.get("differs", {})
    keys = [key for key in measured if key not in case.get("varies", [])]
    wrong = [key for key in keys if is_alike(measured[key], simulated[key]) == (key in listed)]
    return [f"{key}{' (listed as different)' * (key in listed)}: librdkafka {measured[key]}, simulated {simulated[key]}" for key in wrong]


def compare(args, name):
    """Returns whether one of librdkafka's attempts has the outcome of one of the seeds. Both sides depend on timing."""
    case, path = CASES[name], args.logs / name
    scenario, end = scenario_of(name, case), float(case["seconds"])
    write_toml(path.with_suffix(".toml"), scenario)
    simulated, violations = [], []
    for seed in SEEDS:
        trace, _, failure = replay(args.kafkasim, path.with_suffix(".toml"), seed)
        path.with_suffix(f".simulated-{seed}").write_text(trace)
        simulated.append(Observer(trace, end).outcome())
        if failure:
            violations.append(f"seed {seed}: expected no violation, saw {failure}")
    for _ in range(max(args.attempts, 1)):
        if args.attempts:
            path.with_suffix(".real").write_text(real.run(args.kafkasim, path.with_suffix(".served.toml"), scenario, end))
        measured = Observer(path.with_suffix(".real").read_text(), end).outcome()
        wrong = min((mismatches(case, measured, outcome) for outcome in simulated), key=len)
        if not wrong:
            break
    wrong += violations
    seen = ", ".join(f"{key} {value}" for key, value in measured.items() if value)
    print("\n    ".join([f"{'FAIL' if wrong else 'ok  '} {name}: {seen}", *wrong]) + "\n", end="", flush=True)
    return not wrong


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--kafkasim", required=True)
    parser.add_argument("--logs", required=True, type=Path, help="the directory for each case's scenario and traces")
    parser.add_argument("--only", default="", help="a regular expression for the names of cases")
    parser.add_argument("--attempts", default=3, type=int, help="runs of librdkafka for each case at most; 0 uses the last traces")
    parser.add_argument("--jobs", default=16, type=int, help="cases at a time")
    args = parser.parse_args()
    args.logs.mkdir(parents=True, exist_ok=True)
    with ThreadPoolExecutor(args.jobs) as pool:
        results = []
        for name in filter(re.compile(args.only).search, CASES):
            results.append(pool.submit(compare, args, name))
            time.sleep(args.attempts and 1)  # Spreads the load of starting processes.
    failures = sum(not result.result() for result in results)
    print(f"{len(results)} cases, {failures} failures; the traces are in {args.logs}")
    return failures > 0 or not results


if __name__ == "__main__":
    sys.exit(main())
