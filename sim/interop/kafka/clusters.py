"""Two clusters of equal configuration, Kafka's and ours: brokers 0 and 1, of which the first is asked and is the controller too."""

import contextlib
import socket
import subprocess
import tempfile
from pathlib import Path

CONFIG = {
    "auto.create.topics.enable": "false",
    "auto.leader.rebalance.enable": "false",
    "broker.session.timeout.ms": 120_000,
    "controller.quorum.append.linger.ms": 0,
    "default.replication.factor": 1,
    "group.consumer.assignment.interval.ms": 0,
    "group.initial.rebalance.delay.ms": 0,
    "group.share.assignment.interval.ms": 0,
    "group.share.max.session.timeout.ms": 600_000,
    "group.share.session.timeout.ms": 600_000,
    "group.streams.assignment.interval.ms": 0,
    "group.streams.initial.rebalance.delay.ms": 0,
    "log.retention.check.interval.ms": 86_400_000,
    "offsets.retention.check.interval.ms": 86_400_000,
    "offsets.topic.num.partitions": 1,
    "offsets.topic.replication.factor": 1,
    "share.coordinator.state.topic.min.isr": 1,
    "share.coordinator.state.topic.num.partitions": 1,
    "share.coordinator.state.topic.replication.factor": 1,
    "transaction.abort.timed.out.transaction.cleanup.interval.ms": 200,
    "transaction.state.log.min.isr": 1,
    "transaction.state.log.num.partitions": 1,
    "transaction.state.log.replication.factor": 1,
}
"""As little as possible happens unasked."""


def java(jars):
    return ["java", "-Xmx768m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Dorg.slf4j.simpleLogger.defaultLogLevel=off", "-cp", f"{jars}/*"]


@contextlib.contextmanager
def running(command, **streams):
    with subprocess.Popen(command, text=True, **streams) as process:
        try:
            yield process
        finally:
            process.kill()


def properties(config):
    return "".join(f"{name}={value}\n" for name, value in config.items())


def _free_ports(count=3):
    with contextlib.ExitStack() as stack:
        return [stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1] for _ in range(count)]


@contextlib.contextmanager
def _node(jars, node, quorum, config):
    """A function that stops the node with a signal and starts it again."""
    with tempfile.TemporaryDirectory() as home:
        file = Path(home, "server.properties")
        own = {"node.id": node, "log.dirs": f"{home}/logs", "controller.listener.names": "CONTROLLER", "controller.quorum.voters": f"0@127.0.0.1:{quorum}"}
        file.write_text(properties(CONFIG | own | config))
        subprocess.run([*java(jars), "kafka.tools.StorageTool", "format", "-t", "oracle", "-c", file], check=True, capture_output=True)
        with contextlib.ExitStack() as stack:
            start = lambda: stack.enter_context(running([*java(jars), "kafka.Kafka", file]))
            process = start()

            def restart(signal):
                nonlocal process
                process.send_signal(signal)
                process.wait()
                process = start()

            yield restart


@contextlib.contextmanager
def kafka(jars, config={}):
    """The port of broker 0, and a function that restarts it after a signal."""
    *ports, quorum = _free_ports()
    with contextlib.ExitStack() as stack:
        restarts = []
        for node, (roles, more) in enumerate([("broker,controller", f",CONTROLLER://127.0.0.1:{quorum}"), ("broker", "")]):
            own = {"process.roles": roles, "listeners": f"PLAINTEXT://127.0.0.1:{ports[node]}{more}"}
            restarts.append(stack.enter_context(_node(jars, node, quorum, own | config)))
        yield ports[0], restarts[0]


@contextlib.contextmanager
def single_kafka(jars, config):
    """The port of a single node. The node is killed at the end."""
    port, quorum, _ = _free_ports()
    own = {"process.roles": "broker,controller", "listeners": f"PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{quorum}"}
    with _node(jars, 0, quorum, own | config):
        yield port


@contextlib.contextmanager
def secured_kafka(jars, security):
    """The client port of a single node with these security configs, whose listeners have the names of ours."""
    ports = dict(zip(["CLIENT", "REPLICATION", "CONTROLLER"], _free_ports()))
    listeners = ",".join(f"{name}://127.0.0.1:{port}" for name, port in ports.items())
    config = {"process.roles": "broker,controller", "listeners": listeners, "inter.broker.listener.name": "REPLICATION"}
    with _node(jars, 0, ports["CONTROLLER"], config | security | {"connection.failed.authentication.delay.ms": 0}):
        yield ports["CLIENT"]


@contextlib.contextmanager
def kafka_with_listeners(jars, protocols, config):
    """The port of each listener of a single node, by its security protocol."""
    names = {protocol: protocol for protocol in protocols} | {"CONTROLLER": "PLAINTEXT"}
    ports = dict(zip(names, _free_ports(len(names))))
    own = {
        "process.roles": "broker,controller",
        "listeners": ",".join(f"{name}://localhost:{port}" for name, port in ports.items()),
        "listener.security.protocol.map": ",".join(f"{name}:{protocol}" for name, protocol in names.items()),
    }
    with _node(jars, 0, ports["CONTROLLER"], own | config):
        yield ports


@contextlib.contextmanager
def ours(kafkasim, brokers="--brokers=2", *options, config={}):
    """The port of broker 0. With regular timing, ties are broken by name and not by the seed."""
    config = [f"--set=broker.config.{name}={value}" for name, value in (CONFIG | config).items()]
    command = [kafkasim, "serve", brokers, "--set=cluster.mode=combined", "--set=timing=regular", "--port=0", *options, *config]
    with running(command, stdout=subprocess.PIPE) as server:
        yield int(server.stdout.readline().split(",")[0].rsplit(":", 1)[1])
