"""Runs scenarios for the suites that compare real clients with simulated ones."""

import json
import os
import re
import subprocess
import threading
from contextlib import contextmanager
from subprocess import DEVNULL, PIPE, Popen

LOG = {"RUST_LOG": "requests=debug", "NO_COLOR": "1"}


def toml(value):
    if isinstance(value, dict):
        return "{ " + ", ".join(f"{key} = {toml(one)}" for key, one in value.items()) + " }"
    return "[" + ", ".join(map(toml, value)) + "]" if isinstance(value, list) else json.dumps(value)


def write_toml(path, table):
    path.write_text("".join(f"{key} = {toml(value)}\n" for key, value in table.items()))


def follow(stream, handle):
    """Passes each line of a stream to `handle`, in a thread of its own."""
    threading.Thread(target=lambda: [handle(line) for line in stream], daemon=True).start()


@contextmanager
def serve(kafkasim, scenario, on_log_line):
    """Serves a scenario on free ports, and yields `bootstrap.servers=...`."""
    command = [kafkasim, "serve", scenario, "--port", "0", "--speed-limit", "none"]
    server = Popen(command, stdin=DEVNULL, stdout=PIPE, stderr=PIPE, text=True, env=os.environ | LOG)
    try:
        bootstrap = server.stdout.readline().strip()
        assert bootstrap.startswith("bootstrap.servers="), server.stderr.read()
        follow(server.stderr, on_log_line)
        yield bootstrap
    finally:
        server.kill()
        server.wait()


def replay(kafkasim, scenario, seed=1):
    """Simulates a scenario. Returns its trace, its request log, and its summary if a check failed."""
    command = [kafkasim, "replay", f"{scenario}:{seed}", "--trace", "debug"]
    done = subprocess.run(command, capture_output=True, text=True, env=os.environ | LOG)
    assert done.stdout, done.stderr[-2000:]
    failure = re.search(r"^\W*FAIL.*(\n.*){0,8}", done.stdout, re.MULTILINE)
    return done.stdout, done.stderr, failure and failure[0]
