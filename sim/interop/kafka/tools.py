"""Kafka's own command line tools, with the calls of tools.txt, against both clusters."""

import re
import subprocess
import tempfile
from pathlib import Path

import clusters
from pair import Differs
from records import batch
from steps import LONG_MS, create, until_applied, writing

HERE = Path(__file__).parent
OWN = r"127\.0\.0\.1:\d+|(?<=TopicId: )\S+|(?<=Cluster ID: )\S+|(?<=Epoch: )\d+|(?<=127\.0\.0\.1)\s+\d+|\b\d{13}\b|/tmp/[\w/-]+"
"""Addresses, ids, times and paths."""


def compare(pair, jars):
    """What differs."""
    _stage(pair)
    calls = [line for line in (HERE / "tools.txt").read_text().splitlines() if line and not line.startswith("#")]
    complaints, same = [], 0
    command = [*clusters.java(jars), HERE / "Tools.java"]
    with tempfile.TemporaryDirectory() as home, subprocess.Popen(command, text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as java:
        for call in calls:
            real, ours = (_general(call, _run(java, call, broker.port, Path(home, "argument.json"))) for broker in pair.brokers)
            until_applied(pair)
            same += real == ours
            try:
                pair.check_differences(call, [f"{line} / absent" for line in sorted(real - ours)] + [f"absent / {line}" for line in sorted(ours - real)])
            except Differs:
                complaints.append(f"{call}\n    Kafka: {sorted(real - ours)!s:.500}\n    ours:  {sorted(ours - real)!s:.500}")
    print(f"{same} of {len(calls)} calls of Kafka's tools print the same")
    return complaints


def _stage(pair):
    """What no tool leaves behind: an open transaction."""
    create(pair, "busy", partitions=2)
    producer = pair.ask("InitProducerId", 4, transactional_id="open", transaction_timeout_ms=LONG_MS)["producer_id"]
    pair.ask("Produce", 12, **writing("busy", batch(producer=(producer, 0), sequence=0, transactional=True), transactional_id="open"))


def _run(java, call, port, file):
    """An argument in braces is the content of a file."""
    tool, *words = call.split()
    file.write_text(next((word for word in words if word.startswith("{")), ""))
    words = [str(file) if word.startswith("{") else word for word in words]
    at = 1 if tool == "ClusterTool" else 0
    print(tool, *words[:at], "--bootstrap-server", f"127.0.0.1:{port}", *words[at:], sep="\t", file=java.stdin, flush=True)
    lines = []
    for line in java.stdout:
        lines.append(line)
        if line.startswith("exit code"):
            return lines
    raise EOFError("".join(lines))


def _general(call, lines):
    """In any order. Of an error only the exceptions count, not their wording; of transactions not the numbers."""
    own = OWN + r"|\b\d+\b" * call.startswith("Transactions")
    lines = [line for line in lines if not line.startswith(("\tat ", "\t...")) and "Exited" not in line]
    if any(re.search("Exception|^Error", line) for line in lines):
        return {"error", lines[-1], *re.findall(r"errors\.\w+Exception", "".join(lines))}
    return {" ".join(sorted(re.split(r"[\s,\[\]{}]+|(?<=Configs:)", re.sub(own, "_", line)))).strip() for line in lines}
