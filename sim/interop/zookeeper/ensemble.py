"""Injects faults into a real ensemble of three ZooKeeper servers and into a simulated one.

Three idle clients have sessions of 18 s. A fourth dies at the moment of the fault. Prints both sides as a table,
and fails if they differ. A round takes three minutes.
"""

import argparse
import collections
import contextlib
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

HERE = Path(__file__).resolve().parent
SERVERS = range(3)
CLIENT_PORT, QUORUM_PORT, ELECTION_PORT = 22181, 22281, 22381
TOLERANCE_S = 2
"""How far a real median may lie outside the simulated range: one tick."""
ROUNDS_IF_DIFFERENT = 3
"""One real run can be an outlier: the clients choose their servers at random, and their pings have the same phase."""

Case = collections.namedtuple("Case", "name hits_leader signal seconds")
CASES = [
    Case("leader killed", True, signal.SIGKILL, 25),
    Case("leader frozen", True, signal.SIGSTOP, 35),
    Case("both followers killed for 25 s", False, signal.SIGKILL, 25),
    Case("both followers frozen for 25 s", False, signal.SIGSTOP, 25),
]
COLUMNS = ["all clients disconnected", "a leader serves", "all clients served", "dead client expired", "live clients expired"]
"""The first is counted from the fault. So are the next three, or from the return of the followers."""
SCENARIO = """format = 1
name = "ensemble"
cluster = {{ coordination = "zookeeper", zookeepers = 3, brokers = 4, machine = "instant" }}
topic = [{{ name = "t", assignment = [[0, 1, 2]] }}]
producer = [{{ topic = "t", rate = "1/s", records = 80 }}]
fault = [{{ at = "{at}ms", {action} = "{target}", for = "{seconds}s" }}, {{ at = "{at}ms", crash = "broker(3)", for = "55s" }}]
"""
"""The brokers are the clients."""
STATES = {"connects session": "SyncConnected", "loses the connection of session": "Disconnected", "learns that session": "Expired"}


def figures(case, fault, repair, changes, leads, expiry):
    """Returns the columns. `changes` are the (time, client, state) of the live clients after the fault."""
    start = fault if case.hits_leader else repair
    first = {(client, state): at for at, client, state in reversed(changes)}
    last = {client: at for at, client, state in changes if state == "SyncConnected"}
    disconnected = max(at for (_, state), at in first.items() if state == "Disconnected")
    expired = sum(state == "Expired" for _, state in first)
    return disconnected - fault, leads - start, max(last.values()) - start, expiry - start, expired


def wait(condition, seconds=90):
    """Returns the time at which the condition became true."""
    end = time.time() + seconds
    while not condition():
        if time.time() > end:
            sys.exit("the ensemble did not reach the expected state: is the machine overloaded?")
        time.sleep(0.05)
    return time.time()


def command(server, word):
    """Returns the response to a four-letter word, or nothing."""
    with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", CLIENT_PORT + server), timeout=2) as connection:
        connection.sendall(word.encode())
        return connection.makefile().read()
    return ""


def mode(server):
    return "".join(re.findall(r"Mode: (\w+)", command(server, "srvr")))


def leader(servers):
    return next((server for server in servers if mode(server) == "leader"), None)


def leave_ephemeral(server):
    """Creates /dead in a new session, and closes the connection without closing the session."""
    def text(value):
        return struct.pack(">i", len(value)) + value

    handshake = struct.pack(">iqiq", 0, 0, 18000, 0) + text(bytes(16))
    acl = struct.pack(">ii", 1, 31) + text(b"world") + text(b"anyone")
    create = struct.pack(">ii", 1, 1) + text(b"/dead") + text(b"") + acl + struct.pack(">i", 1)
    with socket.create_connection(("127.0.0.1", CLIENT_PORT + server)) as connection, connection.makefile("rb") as replies:
        for request in (handshake, create):
            connection.sendall(text(request))
            replies.read(*struct.unpack(">i", replies.read(4)))


class Ensemble:
    def __init__(self, jars, home, cleanup):
        self.java = ["java", "-Xmx128m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", f"{jars}/*"]
        self.home, self.cleanup, self.processes = home, cleanup, {}
        peers = "".join(f"server.{one}=127.0.0.1:{QUORUM_PORT + one}:{ELECTION_PORT + one}\n" for one in SERVERS)
        for server in SERVERS:
            data = home / str(server)
            data.mkdir()
            (data / "myid").write_text(str(server))
            (data / "zoo.cfg").write_text(
                f"tickTime=2000\ninitLimit=10\nsyncLimit=5\ndataDir={data}\nclientPort={CLIENT_PORT + server}\n"
                f"admin.enableServer=false\n4lw.commands.whitelist=srvr,dump\n{peers}"
            )
            self.start(server)

    def spawn(self, *arguments, stdout=subprocess.DEVNULL):
        process = self.cleanup.enter_context(subprocess.Popen([*self.java, *arguments], stdout=stdout, stderr=subprocess.DEVNULL))
        self.cleanup.callback(process.kill)
        return process

    def start(self, server):
        self.processes[server] = self.spawn("org.apache.zookeeper.server.quorum.QuorumPeerMain", self.home / f"{server}/zoo.cfg")

    def repair(self, case, victims):
        """Returns the time at which the first victim runs again. The start of a JVM is not counted."""
        for victim in victims:
            if case.signal == signal.SIGSTOP:
                self.processes[victim].send_signal(signal.SIGCONT)
            else:
                self.start(victim)
        return wait(lambda: case.signal == signal.SIGSTOP or any(command(victim, "srvr") for victim in victims))

    def measure(self, case):
        wait(lambda: sorted(map(mode, SERVERS)) == ["follower", "follower", "leader"])
        old, log = leader(SERVERS), self.home / "sessions"
        known = command(old, "dump")
        with log.open("w") as output:
            clients = self.spawn(HERE / "Sessions.java", ",".join(f"127.0.0.1:{CLIENT_PORT + one}" for one in SERVERS), stdout=output)
        wait(lambda: len({*re.findall(r"/live\d+", command(old, "dump"))} - {*re.findall(r"/live\d+", known)}) == 3)
        time.sleep(random.uniform(0, 6))  # any phase of the pings
        leave_ephemeral(old)
        victims = [server for server in SERVERS if (server == old) == case.hits_leader]
        for victim in victims:
            self.processes[victim].send_signal(case.signal)
        fault = repair = time.time()
        if not case.hits_leader:
            time.sleep(case.seconds)
            repair = self.repair(case, victims)
        running = [server for server in SERVERS if server != old or not case.hits_leader]
        leads = wait(lambda: leader(running) is not None)
        new = leader(running)
        expiry = wait(lambda: re.fullmatch(r"(?s)(?!.*/dead).*Ephemerals.*", command(new, "dump")))
        clients.kill()
        changes = [(int(ms) / 1000, client, state) for ms, client, state in map(str.split, log.read_text().splitlines())]
        if case.hits_leader:
            self.repair(case, victims)
        return figures(case, fault, repair, [change for change in changes if change[0] >= fault - 0.1], leads, expiry)


def simulate(kafkasim, home, case, seed):
    at, file = random.Random(seed).randrange(10_000, 16_000), home / "ensemble.toml"
    target = "zookeeper_leader" if case.hits_leader else "zookeepers - zookeeper_leader"
    file.write_text(SCENARIO.format(at=at, action="crash" if case.signal == signal.SIGKILL else "pause", target=target, seconds=case.seconds))
    trace = subprocess.run([kafkasim, "replay", f"{file}:{seed}", "--trace", "debug"], check=True, capture_output=True, text=True).stdout
    fault = at / 1000
    events = [(float(time), host, text) for time, host, text in re.findall(r"(?m)^ *\d+ +([\d.]+)s +(\S+) +(.*)", trace) if float(time) >= fault]
    leads, expiry = (next(time for time, _, text in events if part in text) for part in ("leads the ensemble", "deletes [/brokers/ids/3"))
    live = [(time, host, text) for time, host, text in events if time <= expiry and host != "broker-3"]
    changes = [(time, host, state) for time, host, text in live for start, state in STATES.items() if text.startswith(start)]
    return figures(case, fault, fault + case.seconds, changes, leads, expiry)


def cells(runs):
    *times, expired = zip(*runs)
    ranges = [f"{statistics.median(column):.1f} ({min(column):.1f} to {max(column):.1f})" for column in times]
    return " | ".join([*ranges, f"{sum(expired)} of {3 * len(runs)}"])


def differences(case, real, simulated):
    for name, seen, predicted in zip(COLUMNS, zip(*real), zip(*simulated)):
        tolerance, median = 0 if name == COLUMNS[-1] else TOLERANCE_S, statistics.median(seen)
        if not min(predicted) - tolerance <= median <= max(predicted) + tolerance:
            yield f"{case.name}, {name}: {median:.1f} in ZooKeeper, {min(predicted):.1f} to {max(predicted):.1f} in the simulation"


def main():
    parser = argparse.ArgumentParser("sim/interop/run zookeeper-ensemble", description=__doc__)
    parser.add_argument("--rounds", type=int, default=1, help="runs of each case on the real ensemble; 0 for none")
    parser.add_argument("--seeds", type=int, default=20, help="runs of each case in the simulation; 0 for none")
    parser.add_argument("--jars", help=argparse.SUPPRESS)
    parser.add_argument("--kafkasim", help=argparse.SUPPRESS)
    options = parser.parse_args()
    failures = []
    with contextlib.ExitStack() as cleanup:
        home = Path(cleanup.enter_context(tempfile.TemporaryDirectory()))
        ensemble = options.rounds and Ensemble(options.jars, home, cleanup)
        print(f"| seconds until | | {' | '.join(COLUMNS)} |\n|---|---|{'---|' * len(COLUMNS)}")
        for case in CASES:
            real = [ensemble.measure(case) for _ in range(options.rounds)]
            simulated = [simulate(options.kafkasim, home, case, seed + 1) for seed in range(options.seeds)]
            while len(real) < ROUNDS_IF_DIFFERENT and any(differences(case, real, simulated)):
                real.append(ensemble.measure(case))
            for name, side, runs in [(case.name, "real", real), ("", "simulated", simulated)]:
                if runs:
                    print(f"| {name} | {side} | {cells(runs)} |", flush=True)
            failures.extend(differences(case, real, simulated))
    sys.exit("\n".join(failures) or None)


if __name__ == "__main__":
    main()
