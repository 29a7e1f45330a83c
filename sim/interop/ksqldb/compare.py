"""Runs ksqlDB's query translation tests through `kafkasim sql`, and prints how many give the same output.

Exits with 1 if an output differs or a target is missed. No file of ksqlDB is copied.
"""

import argparse
import collections
import concurrent.futures
import csv
import dataclasses
import decimal
import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile

DIRECTORY = "ksqldb-functional-tests/src/test/resources/query-validation-tests"
RELATIONAL = "joins, windows, grouping, keys"
SCALAR = "functions and types"
REGISTRY = "AVRO, PROTOBUF, JSON_SR"
INVALID = "refused by ksqlDB"
RELATIONAL_FILES = re.compile(
    r".*join.*|.*window.*|.*group-by|having|suppress|count|sum|table|partition-by|key-schemas|multi-col-keys|project-filter|insert-into|as_value"
)
# The lowest fractions of the cases that must have the same output.
TARGETS = {(RELATIONAL,): 0.95, (RELATIONAL, SCALAR): 0.80}
# The properties that select an implementation within ksqlDB, or make its test driver emit at once.
NEUTRAL_PROPERTIES = re.compile(r"use\.exact\..*|.*(planner\.enabled|emit\.interval.*|legacy.*|topology\.optimization)")


class Number(decimal.Decimal):
    """A JSON number with a fraction or an exponent."""


def loads(text):
    """Parses JSON that may have comments, and keeps the digits of numbers."""
    text = re.sub(r'("(?:\\.|[^"\\])*")|//[^\n]*|/\*.*?\*/', lambda found: found[1] or "", text, flags=re.S)
    return json.loads(text, parse_float=Number, strict=False)


def dumps(value):
    if isinstance(value, dict):
        return "{" + ",".join(f"{json.dumps(name)}:{dumps(field)}" for name, field in value.items()) + "}"
    if isinstance(value, list):
        return "[" + ",".join(map(dumps, value)) + "]"
    return str(value) if isinstance(value, Number) else json.dumps(value)


def rounded(value):
    """Rounds all fractions to six places, for a test that asks for no exact comparison."""
    return json.loads(dumps(value), parse_float=lambda text: Number(f"{float(text):.6f}"))


@dataclasses.dataclass
class Case:
    name: str
    group: str
    sql: str
    test: dict


def cases(checkout):
    """Yields each test once for each of its formats."""
    for path in sorted((checkout / DIRECTORY).glob("*.json")):
        for test in loads(path.read_text())["tests"]:
            settings = [f"SET '{name}'='{value}';" for name, value in test.get("properties", {}).items() if not NEUTRAL_PROPERTIES.fullmatch(name)]
            for name in test.get("format") or [""]:
                sql = "\n".join(settings + test["statements"]).replace("{FORMAT}", name)
                if re.search(r"format\S*\s*=\s*'(avro|protobuf|json_sr)", sql, re.I):
                    group = None if "expectedException" in test else REGISTRY
                elif "expectedException" in test:
                    group = INVALID
                else:
                    group = RELATIONAL if RELATIONAL_FILES.fullmatch(path.stem) else SCALAR
                if group:
                    yield Case(f"{path.stem}: {test['name']} {name}".strip(), group, sql, test)


def input_line(record):
    line = {name: record.get(name) for name in ("topic", "key", "value")} | {"timestamp": record.get("timestamp", 0)}
    if "window" in record:
        line["window"] = [record["window"]["start"], record["window"]["end"]]
    return dumps(line) + "\n"


def is_same(expected, actual):
    """Compares values. As in ksqlDB's test driver, names ignore case and a missing field is null."""
    if isinstance(expected, dict) and isinstance(actual, dict):
        folded = {name.upper(): field for name, field in actual.items()}
        is_complete = {name.upper() for name in expected} >= {name for name, field in folded.items() if field is not None}
        return is_complete and all(is_same(field, actual.get(name, folded.get(name.upper()))) for name, field in expected.items())
    if isinstance(expected, list) and isinstance(actual, list):
        return len(expected) == len(actual) and all(map(is_same, expected, actual))
    if isinstance(actual, Number) and isinstance(expected, (int, Number, str)):
        return is_same_number(str(expected), actual)
    return expected == actual and isinstance(expected, bool) == isinstance(actual, bool)


def is_same_number(text, actual):
    try:
        return decimal.Decimal(text) == actual or len(actual.as_tuple().digits) <= 17 and float(text) == float(actual)
    except decimal.InvalidOperation:
        return False


def is_same_part(expected, actual, case):
    """Compares a key or a value. For the formats DELIMITED and KAFKA, `kafkasim sql` prints the columns and not their text."""
    fields = list(actual.values()) if isinstance(actual, dict) else [actual]
    if is_same(expected, actual) or not isinstance(expected, dict) and actual is not None and len(fields) == 1 and is_same(expected, fields[0]):
        return True
    if not isinstance(expected, str) or actual is None:
        return False
    delimiters = [{"TAB": "\t", "SPACE": " "}.get(one, one) for one in re.findall(r"delimiter\s*=\s*'([^']+)'", case.sql, re.I)]
    rows = [next(csv.reader([expected], delimiter=one), None) or [""] for one in [",", *delimiters]]
    return any(len(row) == len(fields) and all(map(is_same_field, row, fields)) for row in rows)


def is_same_field(text, actual):
    if isinstance(actual, Number):
        return is_same_number(text, actual)
    return text == ("" if actual is None else actual if isinstance(actual, str) else dumps(actual))


def is_same_record(expected, actual, case):
    window = expected.get("window") and [expected["window"]["start"], expected["window"]["end"]]
    return (
        all(is_same_part(expected.get(part), actual[part], case) for part in ("key", "value"))
        and expected.get("timestamp", actual["timestamp"]) == actual["timestamp"]
        and window == actual.get("window")
    )


def difference(case, written):
    """Returns the first difference on the topics whose records the test lists, apart from ksqlDB's internal ones."""
    expected = collections.defaultdict(list)
    for record in case.test.get("outputs", []):
        if not record["topic"].startswith("_confluent"):
            expected[record["topic"].upper()].append(record)
    for topic, records in expected.items():
        actual = [record for record in written if record["topic"].upper() == topic]
        for number, (one, other) in enumerate(zip(records, actual), 1):
            if not is_same_record(one, other, case):
                return f"record {number} of {topic}: expected {dumps(one)}, but it is {dumps(other)}"
        if len(records) != len(actual):
            return f"{topic}: expected {len(records)} records, but there are {len(actual)}"
    return None


def run(binary, case):
    """Returns `same`, `different` or `refused`, with the reason."""
    with tempfile.NamedTemporaryFile("w", suffix=".jsonl") as file:
        file.writelines(map(input_line, case.test.get("inputs", []) if case.group != INVALID else []))
        file.flush()
        result = subprocess.run([binary, "sql", "--topic-file", file.name, "--format", "json", "--", case.sql], capture_output=True, text=True)
    # Declarations without a query are valid in ksqlDB, so that error shows that all statements were accepted.
    if result.returncode != 0 and not (case.group == INVALID and "the script has no query" in result.stderr):
        is_diagnostic = "scn::sql" in result.stderr or "no statement reads" in result.stderr
        return "refused" if is_diagnostic else "different", " ".join(result.stderr.split())[:300]
    if case.group == INVALID:
        return "different", f"accepted, but ksqlDB says: {case.test['expectedException'].get('message')}"
    written = [loads(line) for line in result.stdout.split("\n") if line]
    if case.test.get("properties", {}).get("use.exact.numeric.comparison") is False:
        case, written = dataclasses.replace(case, test=rounded(case.test)), rounded(written)
    found = difference(case, written)
    return ("different", found) if found else ("same", "")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("checkout", type=pathlib.Path, help="a checkout of confluentinc/ksql")
    parser.add_argument("--kafkasim", required=True)
    parser.add_argument("--list", action="append", default=[], choices=["different", "refused"], help="print these cases")
    arguments = parser.parse_args()
    all_cases = list(cases(arguments.checkout))
    if not all_cases:
        sys.exit(f"{arguments.checkout}: expected a checkout of ksqlDB, but {DIRECTORY} has no tests")
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        results = list(pool.map(lambda case: run(arguments.kafkasim, case), all_cases))
    counts = collections.defaultdict(collections.Counter)
    for case, (outcome, reason) in zip(all_cases, results):
        counts[case.group][outcome] += 1
        if outcome in arguments.list and (case.group, outcome) != (INVALID, "refused"):
            print(f"{outcome} [{case.group}] {case.name}\n    {reason}")
    print("| cases | same output | different output | refused |\n|---|---|---|---|")
    for group in (RELATIONAL, SCALAR, REGISTRY):
        print(f"| {group} ({counts[group].total()}) | " + " | ".join(str(counts[group][one]) for one in ("same", "different", "refused")) + " |")
    print(f"\nOf {counts[INVALID].total()} statements that ksqlDB refuses, we accept {counts[INVALID]['different']}.")
    fractions = {groups: sum(counts[one]["same"] for one in groups) / sum(counts[one].total() for one in groups) for groups in TARGETS}
    for groups, fraction in fractions.items():
        print(f"{'; '.join(groups)}: {fraction:.1%}, at least {TARGETS[groups]:.0%}")
    has_difference = any(counts[group]["different"] for group in counts)
    sys.exit(has_difference or any(fractions[groups] < TARGETS[groups] for groups in TARGETS))


main()
