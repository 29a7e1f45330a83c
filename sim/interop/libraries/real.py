"""Runs a real library against `kafkasim serve`, and derives the outcome from the application's own log."""

import json
import signal
import threading
import time
from collections import Counter
from contextlib import ExitStack
from subprocess import DEVNULL, PIPE, Popen, TimeoutExpired
from urllib.error import HTTPError
from urllib.request import ProxyHandler, Request, build_opener

from harness import write_toml

# The longest wait for a process or for the last record, in seconds. It exceeds every default session timeout.
TIMEOUT = 100
SLOW_VALUE = "40"
SIGNALS = {"crash": signal.SIGKILL, "shutdown": signal.SIGTERM, "pause": signal.SIGSTOP}


class Cluster:
    """One `kafkasim serve --control`, and the applications that use it."""

    def __init__(self, stack, commands, scenario, directory):
        self.stack, self.commands, self.directory = stack, commands, directory
        write_toml(directory / "served.toml", scenario)
        server = self.spawn([*commands["kafkasim"], "serve", "served.toml", "--port", "0", "--control", "0"], "serve")
        printed = dict(server.stdout.readline().strip().split("=", 1) for _ in range(2))
        self.bootstrap, self.url = printed["bootstrap.servers"].split(","), printed["control.url"]

    def spawn(self, command, name):
        errors = self.stack.enter_context(open(self.directory / f"{name}.err", "a"))
        process = Popen(command, stdin=DEVNULL, stdout=PIPE, stderr=errors, text=True, errors="replace", cwd=self.directory)
        self.stack.callback(process.wait)
        self.stack.callback(process.kill)
        return process

    def request(self, path, body=None):
        data = None if body is None else json.dumps(body).encode()
        request = Request(self.url + path, data, {"Content-Type": "application/json"})
        try:
            with build_opener(ProxyHandler({})).open(request, timeout=TIMEOUT) as response:
                return json.load(response)
        except HTTPError as error:
            raise RuntimeError(f"{path} {body}: {error.read().decode()}") from None


class Application:
    """A client program. Its log continues across restarts."""

    def __init__(self, cluster, library, role, settings, on_line=None):
        self.cluster, self.name, self.on_line, self.lines = cluster, settings["client_id"], on_line, []
        settings = {"bootstrap": cluster.bootstrap, "config": {}} | settings
        self.command = [*cluster.commands[library], library, role, json.dumps(settings)]
        self.start()

    def start(self):
        self.process, self.ready = self.cluster.spawn(self.command, self.name), threading.Event()
        self.reader = threading.Thread(target=self.read, args=(self.process, self.ready), daemon=True)
        self.reader.start()

    def read(self, process, ready):
        with open(self.cluster.directory / f"{self.name}.log", "a", buffering=1) as log:
            for line in process.stdout:
                log.write(f"{time.monotonic():.3f} {line}")
                words = line.strip().split(" ", 2)
                ready.set()
                if self.on_line:
                    self.on_line(words)
                self.lines.append(words)

    def await_ready(self):
        assert self.ready.wait(TIMEOUT), f"{self.name} printed nothing in {TIMEOUT} s, expected `ready`"

    def await_exit(self):
        try:
            self.process.wait(TIMEOUT)
        except TimeoutExpired:
            raise AssertionError(f"{self.name} still runs after {TIMEOUT} s, expected it to exit") from None
        self.reader.join()

    def values(self, event):
        """Returns the record values of the lines about this event."""
        return [words[2 if event == "processed" else 1].strip('"') for words in self.lines if words[0] == event]


def resume(cluster, application, condition):
    """Ends the pause of a client as soon as the condition holds, if there is one."""
    if condition:
        cluster.request("/wait", {"condition": condition})
    application.process.send_signal(signal.SIGCONT)


def inject(cluster, application, situation):
    """Injects each fault at its time. A fault on the client is a signal to its process."""
    start = time.monotonic()
    for fault in situation["faults"]:
        time.sleep(max(0, start + fault["at"] - time.monotonic()))
        action = next((key for key, target in fault.items() if target == "client(g-0)"), None)
        if action is None:
            cluster.request("/faults", {key: value for key, value in fault.items() if key != "at"})
        elif action == "restart":
            application.await_exit()
            application.start()
        else:
            application.process.send_signal(SIGNALS[action])
            if action == "pause":
                seconds = int(fault["for"].removesuffix("s"))
                threading.Timer(seconds, resume, [cluster, application, situation.get("resumes_when")]).start()


def read_log(cluster):
    """Returns the values that the partition has, without those of aborted transactions."""
    reader = Application(cluster, "franz-go", "read", {"client_id": "reader", "config": {"isolation.level": "read_committed"}})
    reader.await_exit()
    return reader.values("processed")


def produce(cluster, run):
    def report(words):
        if words[0] in ("acked", "failed"):
            record = {"topic": "t", "value": words[1], "sequence": int(words[1]), "error": words[2] if words[0] == "failed" else None}
            cluster.request("/sent", {"producer": "p-0", "records": [record]})

    settings = {"client_id": "p-0", "config": run.config, "records": run.situation["records"], "interval_ms": run.situation["interval_ms"]}
    producer = Application(cluster, run.library, "produce", settings, report)
    producer.await_ready()
    inject(cluster, producer, run.situation)
    producer.await_exit()
    acked, failed, log = producer.values("acked"), producer.values("failed"), read_log(cluster)
    assert len(acked + failed) == settings["records"], f"the producer logged {len(acked + failed)} results, expected {settings['records']}"
    order = [int(value) for value in dict.fromkeys(log)]
    return {
        "failed": len(failed),
        "lost": len(set(acked) - set(log)),
        "duplicated": len(log) - len(order),
        "reordered": sum(any(later < value for later in order[index:]) for index, value in enumerate(order)),
    }


def consume(cluster, run):
    def report(words):
        if words[0] == "processed":
            records = [{"topic": "t", "partition": 0, "offset": int(words[1])}]
            cluster.request("/processed", {"group": "g", "records": records})

    situation = run.situation
    settings = {"client_id": "g-0", "config": run.config, "slow_value": SLOW_VALUE}
    member = Application(cluster, run.library, "consume", settings | {key: situation[key] for key in ("processing_ms", "slow_ms")}, report)
    cluster.request("/wait", {"condition": "group_size(g) == 1"})
    settings = {"client_id": "p-0", "config": {"acks": "all", "retries": 1000}} | {key: situation[key] for key in ("records", "interval_ms")}
    writer = Application(cluster, *(("franz-go", "transact") if situation["is_transactional"] else ("sarama", "produce")), settings)
    writer.await_ready()
    inject(cluster, member, situation)
    writer.await_exit()
    log, deadline = read_log(cluster), time.monotonic() + TIMEOUT
    while log[-1] not in member.values("processed") and time.monotonic() < deadline:
        time.sleep(0.5)
    # A member that was evicted during its last record finds that out at its next commit.
    time.sleep(6)
    member.process.kill()
    member.await_exit()
    processed = Counter(member.values("processed"))
    return {
        "unread": len(set(log) - set(processed)),
        "aborted": processed["aborted"],
        "repeated": sum(count > log.count(value) for value, count in processed.items() if value in log),
    }


def outcome(commands, run, directory):
    """Returns the count of each kind of outcome in the application's log, and the report of `serve`."""
    with ExitStack() as stack:
        cluster = Cluster(stack, commands, run.cluster(), directory)
        counts = (produce if run.is_producer else consume)(cluster, run)
        report = cluster.request("/report")
    (directory / "served.json").write_text(json.dumps(report))
    return counts, report
