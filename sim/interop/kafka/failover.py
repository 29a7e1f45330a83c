"""Injects faults into a partition leader in a real cluster of three combined nodes and in a simulated one.

Prints both as a table, and fails if the time without writes differs. A round takes five minutes.
"""

import argparse
import collections
import contextlib
import json
import random
import re
import signal
import socket
import statistics
import struct
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from clusters import java

HERE = Path(__file__).resolve().parent
NODES = range(3)
TOLERANCE_S = 4
"""How far the real median may lie outside the simulated range: two heartbeat intervals."""
LEADER = "random(brokers - active_controller)"

Case = collections.namedtuple("Case", "name seconds real simulated")
"""`real`: a signal, or what nftables drops on the victim's machine."""
PEERS = "ip saddr 10.121.0.1-10.121.0.3 ip daddr 10.121.0.1-10.121.0.3"
CASES = [
    Case("leader killed", 17, signal.SIGKILL, f'crash = "{LEADER}"'),
    Case("leader killed that is the controller", 17, signal.SIGKILL, 'crash = "active_controller"'),
    Case("leader shut down", 8, signal.SIGTERM, f'shutdown = "{LEADER}"'),
    Case("leader frozen for 15 s", 15, signal.SIGSTOP, f'pause = "{LEADER}"'),
    Case("leader cut off for 20 s", 20, "ip protocol tcp", f'partition = {{ isolate = "{LEADER}", from = "brokers + clients" }}'),
    Case("leader cut off from the other nodes for 45 s", 45, PEERS, f'partition = {{ isolate = "{LEADER}", from = "brokers" }}'),
]
SCENARIO = """format = 1
name = "failover"
allow = ["partition_shorter_than_lag"]
topic = [{{ name = "t", assignment = [[0, 1, 2], [1, 2, 0], [2, 0, 1]], config = {{ min.insync.replicas = 2 }} }}]
producer = [{{ topic = "t", rate = "90/s", keys = {{ dist = "uniform", n = 300 }} }}]
fault = [{{ every = "8s", jitter = "2s", count = 1, for = "{0.seconds}s", {0.simulated} }}]
"""


def shell(command, **more):
    subprocess.run(command, shell=True, check=True, text=True, **more)


def address(node):
    return f"10.121.0.{node + 1}"


def wait(is_so, seconds=180):
    """When it became true."""
    end = time.time() + seconds
    while time.time() < end:
        with contextlib.suppress(OSError, struct.error):
            if is_so():
                return time.time()
        time.sleep(0.05)
    sys.exit("the cluster did not get there: is the machine overloaded?")


def partitions(node):
    """Leader and size of the ISR of each partition of t, as a node tells them in Metadata version 0."""
    with socket.create_connection((address(node), 9092), timeout=2) as connection, connection.makefile("rb") as answer:
        connection.sendall(struct.pack(">ihhihihc", 17, 3, 0, 1, 0, 1, 1, b"t"))

        def take(layout):
            return struct.unpack(">" + layout, answer.read(struct.calcsize(">" + layout)))

        for _ in range(take("iii")[-1]):
            take(f"{take('ih')[-1]}si")
        told = {}
        for _ in range(take("ihhci")[-1]):
            _, number, leader, replicas = take("hiii")
            told[number] = (leader, len(take(f"{take(f'{replicas}ii')[-1]}i")))
        return told


class Cluster:
    """Each node in a network namespace of its own. Node n leads partition n."""

    def __init__(self, jars, home, cleanup):
        self.java, self.home, self.cleanup, self.processes = java(jars), home, cleanup, {}
        shell("ip link add failover up type bridge && ip addr add 10.121.0.100/24 dev failover")
        cleanup.callback(shell, "ip link del failover")
        for node in NODES:
            self.set_up(node)
        for node in NODES:
            self.start(node)
        wait(lambda: all(partitions(node) == {} for node in NODES))
        bootstrap = ",".join(f"{address(node)}:9092" for node in NODES)
        create = f"--bootstrap-server {bootstrap} --create --topic t --replica-assignment 0:1:2,1:2:0,2:0:1 --config min.insync.replicas=2"
        subprocess.run([*self.java, "org.apache.kafka.tools.TopicCommand", *create.split()], check=True, capture_output=True)
        cleanup.callback(subprocess.Popen([*self.java, HERE / "Writer.java", bootstrap], stdout=(home / "acks").open("w")).kill)
        wait((home / "acks").read_text)

    def set_up(self, node):
        space, own = f"failover{node}", address(node)
        shell(f"ip netns add {space}")
        self.cleanup.callback(shell, f"ip link del {space}; ip netns del {space}")
        shell(f"ip link add {space} master failover up type veth peer name eth0 netns {space}")
        shell(f"ip -n {space} -batch -", input=f"addr add {own}/24 dev eth0\nlink set eth0 up\nlink set lo up\n")
        config = {
            "process.roles": "broker,controller", "node.id": node, "log.dirs": self.home / str(node), "controller.listener.names": "CONTROLLER",
            "listeners": f"PLAINTEXT://{own}:9092,CONTROLLER://{own}:9093", "auto.create.topics.enable": "false",
            "controller.quorum.voters": ",".join(f"{one}@{address(one)}:9093" for one in NODES), "leader.imbalance.check.interval.seconds": 5,
        }
        file = self.home / f"{node}.properties"
        file.write_text("".join(f"{name}={value}\n" for name, value in config.items()))
        subprocess.run([*self.java, "kafka.tools.StorageTool", "format", "-t", "failover", "-c", file], check=True, capture_output=True)

    def start(self, node):
        process = subprocess.Popen(["ip", "netns", "exec", f"failover{node}", *self.java, "kafka.Kafka", self.home / f"{node}.properties"])
        self.processes[node] = self.cleanup.enter_context(process)
        self.cleanup.callback(process.kill)

    def inject(self, node, fault):
        if isinstance(fault, str):
            chains = [f"chain c{way} {{ type filter hook {way}put priority 0; {way[0]}ifname eth0 {fault} drop; }}" for way in ("in", "out")]
            shell(f"ip netns exec failover{node} nft -f -", input="\n".join(["table inet cut {", *chains, "}\n"]))
        else:
            self.processes[node].send_signal(fault)

    def repair(self, node, fault):
        if isinstance(fault, str):
            shell(f"ip netns exec failover{node} nft flush ruleset")
        elif fault == signal.SIGSTOP:
            self.processes[node].send_signal(signal.SIGCONT)
        else:
            self.processes[node].wait()
            self.start(node)

    def acks(self, partition):
        lines = (line.split() for line in (self.home / "acks").read_text().split("\n")[:-1])
        return [int(ms) / 1000 for number, ms in lines if int(number) == partition]

    def measure(self, case):
        """Seconds from the fault to a new leader, without an acknowledgement, and from the repair to a full ISR."""
        wait(lambda: all(partitions(node) == {one: (one, 3) for one in NODES} for node in NODES))
        time.sleep(random.uniform(3, 5))  # any phase of the heartbeats
        controller = json.loads((self.home / "0/__cluster_metadata-0/quorum-state").read_text())["leaderId"]
        victim = random.choice([node for node in NODES if (node != controller) == (LEADER in case.simulated)])
        witness = (victim + 1) % 3
        self.inject(victim, case.real)
        injected = time.time()
        elected = wait(lambda: partitions(witness)[victim][0] not in (victim, -1))
        time.sleep(max(0, injected + case.seconds - time.time()))
        self.repair(victim, case.real)
        repaired = time.time()
        whole = wait(lambda: partitions(witness)[victim][1] == 3)
        wait(lambda: self.acks(victim)[-1] > repaired)
        acks = self.acks(victim)
        pause = max(later - earlier for earlier, later in zip(acks, acks[1:]) if later > injected and earlier < repaired)
        return elected - injected, pause, whole - repaired


def simulate(kafkasim, home, case, seed):
    """The same three figures."""
    file = home / "failover.toml"
    file.write_text(SCENARIO.format(case))
    run = subprocess.run([kafkasim, "run", file, f"--seed={seed}", "--format=json", "--out", home], check=True, stdout=subprocess.PIPE)
    report = json.loads(run.stdout)
    fault, failover = report["faults"][0], report["failovers"][0]
    whole = max(change["t_us"] for change in report["isr_changes"] if change["partition"] == failover["partition"])
    pause = max((window["to_us"] - window["from_us"] for window in report["availability"][failover["partition"]]["windows"]), default=0)
    return [us / 1e6 for us in (failover["elected_us"] - fault["fired_at_us"], pause, whole - fault["healed_at_us"])]


def cells(runs):
    return " | ".join(f"{statistics.median(column):.1f} ({min(column):.1f} to {max(column):.1f})" for column in zip(*runs))


def difference(case, real, simulated):
    """A message if the real time without writes is not what the simulation predicts, else None."""
    seen, predicted = statistics.median(run[1] for run in real), [run[1] for run in simulated]
    if min(predicted) - TOLERANCE_S <= seen <= max(predicted) + TOLERANCE_S:
        return None
    return f"{case.name}: Kafka took no writes for {seen:.1f} s, the simulation for {min(predicted):.1f} to {max(predicted):.1f} s"


def main():
    parser = argparse.ArgumentParser("sim/interop/run failover", description=__doc__)
    parser.add_argument("--only", default="", metavar="REGEX", help="runs only the cases with a matching name")
    parser.add_argument("--rounds", type=int, default=1, help="runs of each case on the real cluster")
    parser.add_argument("--seeds", type=int, default=20, help="runs of each case in the simulation")
    parser.add_argument("--jars", help=argparse.SUPPRESS)
    parser.add_argument("--kafkasim", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if min(options.rounds, options.seeds) < 1:
        parser.error("--rounds and --seeds must be at least 1")
    cases = [case for case in CASES if re.search(options.only, case.name)]
    if not cases:
        parser.error(f"--only matches no case; the cases are: {', '.join(case.name for case in CASES)}")
    differences = []
    with contextlib.ExitStack() as cleanup:
        home = Path(cleanup.enter_context(tempfile.TemporaryDirectory()))
        cluster = Cluster(options.jars, home, cleanup)
        print("| seconds | | until a new leader | without writes | from the repair to a full ISR |\n|---|---|---|---|---|")
        for case in cases:
            real = [cluster.measure(case) for _ in range(options.rounds)]
            simulated = [simulate(options.kafkasim, home, case, seed + 1) for seed in range(options.seeds)]
            print(f"| {case.name} | real | {cells(real)} |\n| | simulated | {cells(simulated)} |", flush=True)
            differences.append(difference(case, real, simulated))
    sys.exit("\n".join(filter(None, differences)) or None)


if __name__ == "__main__":
    main()
