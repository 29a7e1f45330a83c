"""Compares our series with those of Kafka under the JMX exporter, before and after a fault.

Every simulated metric of nodes must have the same series on both sides, and the same sum over the nodes,
unless its value depends on timing. A situation takes about two minutes. `prometheus` lets a real Prometheus scrape `serve`.
"""

import argparse
import collections
import contextlib
import json
import re
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request
from pathlib import Path

from clusters import java, properties, running
from confluent_kafka import Consumer, KafkaException, Producer
from confluent_kafka.admin import AdminClient, NewTopic

HERE = Path(__file__).resolve().parent
BROKERS = [0, 1, 2]
ASSIGNMENT = [[0, 1, 2], [1, 2, 0], [2, 0, 1]]
OFFSETS_ASSIGNMENT = [[1, 2, 0]]
"""That of `__consumer_offsets`, which would otherwise be random on each side."""
CONFIG = {"offsets.topic.num.partitions": 1, "min.insync.replicas": 2}
WARM_UP_S, AFTER_S = 15, 45
"""The times before and after the fault. The second covers a request timeout."""
SIGNALS = {"crash": signal.SIGKILL, "shutdown": signal.SIGTERM}

Situation = collections.namedtuple("Situation", "is_combined action nodes target")
"""Node 3 is the only controller, unless the brokers are also controllers."""
SITUATIONS = {
    "broker-killed": Situation(False, "crash", [0], "broker(0)"),
    "controlled-shutdown": Situation(False, "shutdown", [0], "broker(0)"),
    "two-brokers-killed": Situation(False, "crash", [0, 1], "broker(0) + broker(1)"),
    "broker-killed-without-controller": Situation(False, "crash", [3, 0], "controllers + broker(0)"),
    "combined-node-killed": Situation(True, "crash", [0], "broker(0)"),
}
SCENARIO = """format = 1
name = "metrics"
cluster = {{ brokers = 3, {cluster} }}
broker.config = {config}
{controller}
topic = [{{ name = "orders", assignment = {assignment} }}, {{ name = "__consumer_offsets", assignment = {offsets} }}]
producer = [{{ topic = "orders", client = "librdkafka", rate = "10/s", keys = {{ dist = "uniform", n = 100 }} }}]
group = [{{ id = "g", members = 1, topics = ["orders"], client = "librdkafka", config.auto.offset.reset = "earliest" }}]
fault = [{{ at = "{at}s", {action} = "{target}", for = "60s" }}]
"""
IS_ZERO_OR_NOT = re.compile("failedproducerequests|isrshrinks")
"""The metrics of which only that is compared. Kafka's dedicated controllers have the first too, always at 0."""
DEPENDS_ON_TIMING = re.compile("_lag|maxlag|lastheartbeat|errors_total|isrexpands")
"""The metrics whose series are compared, but not their values."""
LINE = re.compile(r"(\w+)(?:\{(.*)\})? (\S+)(?: (\S+))?$")


def samples(text):
    """Yields the name, the labels apart from those of the target, the value and the timestamp of each sample."""
    for match in filter(None, map(LINE.match, text.splitlines())):
        labels = {name: value for name, value in re.findall(r'(\w+)="(.*?)"', match[2] or "") if name not in ("job", "instance", "pod")}
        # Whether a producer meets a former leader is a matter of milliseconds.
        if labels.get("topic") != "__consumer_offsets" and labels.get("error") != "NOT_LEADER_OR_FOLLOWER":
            yield match[1], tuple(sorted(labels.items())), float(match[3]), match[4] and float(match[4])


def by_series(all_samples):
    values = collections.defaultdict(list)
    for name, labels, value, _ in all_samples:
        values[name, labels].append(value)
    return values


def get(url):
    with urllib.request.urlopen(url, timeout=20) as response:
        return response.read().decode()


def free_ports(count):
    with contextlib.ExitStack() as stack:
        return [stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1] for _ in range(count)]


def eventually(what, attempt, seconds=180):
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError, KafkaException):
            if result := attempt():
                return result
        time.sleep(0.5)
    sys.exit(f"expected {what} within {seconds} s")


def start_nodes(arguments, is_combined, stack):
    """Returns the process and the metrics port of each node, and `bootstrap.servers`."""
    controllers, ports = BROKERS if is_combined else [3], free_ports(12)
    address = lambda node, listener: f"127.0.0.1:{ports[3 * node + listener]}"
    home, nodes = stack.enter_context(tempfile.TemporaryDirectory()), {}
    for node in sorted({*BROKERS, *controllers}):
        listeners = {"broker": f"PLAINTEXT://{address(node, 0)}"} if node in BROKERS else {}
        listeners |= {"controller": f"CONTROLLER://{address(node, 1)}"} if node in controllers else {}
        own = {
            "node.id": node,
            "process.roles": ",".join(listeners),
            "listeners": ",".join(listeners.values()),
            "log.dirs": f"{home}/{node}",
            "controller.listener.names": "CONTROLLER",
            "controller.quorum.voters": ",".join(f"{voter}@{address(voter, 1)}" for voter in controllers),
        }
        file = Path(home, f"{node}.properties")
        file.write_text(properties(CONFIG | own))
        subprocess.run([*java(arguments.jars), "kafka.tools.StorageTool", "format", "-t", "metrics", "-c", file], check=True, capture_output=True)
        agent = f"-javaagent:{arguments.agent}={address(node, 2)}:{HERE / 'jmx.yml'}"
        nodes[node] = stack.enter_context(running([*java(arguments.jars), agent, "kafka.Kafka", file])), address(node, 2)
    return nodes, [address(node, 0) for node in BROKERS]


def run_clients(servers, stop):
    common = {"bootstrap.servers": ",".join(servers), "log_level": 0}
    producer, consumer = Producer(common), Consumer(common | {"group.id": "g", "auto.offset.reset": "earliest"})
    consumer.subscribe(["orders"])
    count = 0
    while not stop.wait(0.1):
        count += 1
        producer.produce("orders", b"value", partition=count % len(ASSIGNMENT))
        producer.poll(0)
        consumer.consume(100, 0)


def real(arguments, situation):
    """Returns the series of Kafka before and after the fault."""
    with contextlib.ExitStack() as stack:
        nodes, servers = start_nodes(arguments, situation.is_combined, stack)
        admin = AdminClient({"bootstrap.servers": ",".join(servers), "log_level": 0})
        eventually("three brokers", lambda: len(admin.list_topics(timeout=5).brokers) == len(BROKERS))
        for name, assignment in [("orders", ASSIGNMENT), ("__consumer_offsets", OFFSETS_ASSIGNMENT)]:
            admin.create_topics([NewTopic(name, len(assignment), replica_assignment=assignment)])[name].result()
        stop = threading.Event()
        threading.Thread(target=run_clients, args=(servers, stop), daemon=True).start()
        stack.callback(stop.set)
        before = scrape_after(WARM_UP_S, nodes)
        for node in situation.nodes:
            nodes.pop(node)[0].send_signal(SIGNALS[situation.action])
        return before, scrape_after(AFTER_S, nodes)


def scrape_after(seconds, nodes):
    time.sleep(seconds)
    return by_series(samples("".join(get(f"http://{target}/metrics") for _, target in nodes.values())))


def simulated(arguments, situation):
    """Returns our series before and after the fault."""
    cluster = "controllers = 3, mode = 'combined'" if situation.is_combined else "controllers = 1, mode = 'isolated'"
    config = "{ " + ", ".join(f"{name} = {value}" for name, value in CONFIG.items()) + " }"
    with tempfile.TemporaryDirectory() as home:
        controller = "" if situation.is_combined else f"controller.config.min.insync.replicas = {CONFIG['min.insync.replicas']}"
        text = SCENARIO.format(cluster=cluster, config=config, controller=controller, assignment=ASSIGNMENT, offsets=OFFSETS_ASSIGNMENT, at=WARM_UP_S, **situation._asdict())
        Path(home, "a.toml").write_text(text)
        command = [arguments.kafkasim, "run", "a.toml:1", "--metrics", "a.txt", "--scrape-interval", "1s", "--reruns", "0", "--format", "json"]
        report = json.loads(subprocess.run(command, cwd=home, capture_output=True).stdout)
        found = list(samples(Path(home, "a.txt").read_text()))
    fault = min(timestamp for *_, timestamp in found) + report["faults"][0]["fired_at_us"] // 10**6
    return [by_series(sample for sample in found if sample[3] == fault + offset) for offset in (-1, AFTER_S)]


def is_equal(name, theirs, ours):
    if IS_ZERO_OR_NOT.search(name):
        return bool(theirs and ours) and any(theirs) == any(ours)
    if len(theirs) != len(ours):
        return False
    return bool(DEPENDS_ON_TIMING.search(name)) or sum(theirs) == sum(ours)


def compare(arguments, title, names):
    """Prints the differences of one situation, and returns whether there are none."""
    differences = count = 0
    for moment, theirs, ours in zip(["before", "after"], real(arguments, SITUATIONS[title]), simulated(arguments, SITUATIONS[title])):
        for key in sorted(key for key in {*theirs, *ours} if key[0] in names):
            count += 1
            if not is_equal(key[0], theirs[key], ours[key]):
                differences += 1
                print(f"  {moment}: {key[0]}{dict(key[1])}: Kafka {theirs[key]}, simulated {ours[key]}")
    print(f"{title}: {count - differences} of {count} series agree", flush=True)
    return differences == 0


def prometheus_fires(arguments):
    """Lets Prometheus scrape `serve`, and returns whether it fires two alerts after a crash and none before."""
    topic = f"topic=[{{ name = 'orders', assignment = {ASSIGNMENT} }}]"
    command = [arguments.kafkasim, "serve", "--port", "0", "--control", "0", "--metrics", "0", "--set", topic]
    with tempfile.TemporaryDirectory() as home, running(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as served:
        printed = dict(served.stdout.readline().strip().split("=") for _ in range(3))
        targets, address = printed["metrics.targets"].split(","), f"127.0.0.1:{free_ports(1)[0]}"
        rules = {"Down": "up == 0", "UnderReplicated": "sum(kafka_server_replicamanager_underreplicatedpartitions) > 0"}
        group = {"name": "kafka", "rules": [{"alert": name, "expr": expr, "for": "2s"} for name, expr in rules.items()]}
        Path(home, "rules.yml").write_text(json.dumps({"groups": [group]}))
        scrapes = [{"job_name": "kafka", "static_configs": [{"targets": targets}]}]
        config = {"global": {"scrape_interval": "1s", "evaluation_interval": "1s"}, "rule_files": ["rules.yml"], "scrape_configs": scrapes}
        Path(home, "prometheus.yml").write_text(json.dumps(config))
        options = ["--config.file=prometheus.yml", "--storage.tsdb.path=data", f"--web.listen-address={address}"]
        with running(["prometheus", *options], cwd=home, stderr=subprocess.DEVNULL):
            api = lambda path: json.loads(get(f"http://{address}/api/v1/{path}"))["data"]
            firing = lambda: {alert["labels"]["alertname"] for alert in api("alerts")["alerts"] if alert["state"] == "firing"}
            eventually("all targets to be up", lambda: [one["value"][1] for one in api("query?query=up")["result"]] == ["1"] * len(targets))
            before = firing()
            subprocess.run([arguments.kafkasim, "ctl", "--url", printed["control.url"], "fault", "crash=broker(0)"], check=True, capture_output=True)
            eventually("both alerts", lambda: firing() == set(rules), 60)
    print(f"prometheus: {sorted(rules)} fired after the crash, and {sorted(before) or 'none'} before")
    return not before


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    for option in ("--jars", "--agent", "--kafkasim"):
        parser.add_argument(option, required=True)
    parser.add_argument("names", nargs="*", metavar="NAME", help=f"prometheus, {', '.join(SITUATIONS)}")
    arguments = parser.parse_args()
    table = (HERE.parents[2] / "docs/reference/metrics.md").read_text()
    names = set(re.findall(r"^\| `(kafka_(?:server|cluster|network|log|controller)_\w+)`", table, re.M))
    results = [prometheus_fires(arguments) if name == "prometheus" else compare(arguments, name, names) for name in arguments.names or ["prometheus", *SITUATIONS]]
    sys.exit(0 if all(results) else 1)


main()
