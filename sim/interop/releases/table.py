"""Prints the table of release facts from the output of Facts.java. Arguments: one file per release, named after it."""

import sys
from pathlib import Path

HEADER = """\
# What differs between Kafka's releases, written by `sim/interop/run releases --update` from their jars.
# `-`: the release lacks it. An API or config that is the same in all releases is left out.
# default-levels: `22:1` is level 1 from metadata.version 22 on. format-changes: the levels that changed the metadata."""

releases = {}
for path in map(Path, sys.argv[1:]):
    lines = [line.split("\t") for line in path.read_text().splitlines()]
    releases[path.name] = {(kind, name): value for kind, name, value in lines}

print(HEADER)
print("kind", "name", *releases, sep="\t")
for fact in sorted({fact for facts in releases.values() for fact in facts}):
    values = [facts.get(fact, "-") for facts in releases.values()]
    if len(set(values)) > 1 or fact[0] not in ("api", "broker", "topic"):
        print(*fact, *values, sep="\t")
