"""Measures when Linux delivers a request that was sent into a network partition. Run it in its own network namespace."""

import socket
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

PARTITION_S = 16
"""The seventh retransmission is the first after the partition. It comes after 127 first timeouts."""

FIRST_TIMEOUT_MS = (201, 250)
"""A margin around `first_rto` in sim/engine/src/world/spec.rs."""

RESPONSE_DELAYS_S = (0, 0.005, 0.02, 0.05, 0.1)
"""A response that takes longer makes the kernel delay its acknowledgement, which counts as round-trip time."""


def respond(connection, delay_s):
    while connection.recv(1):
        time.sleep(delay_s)
        connection.send(b"r")


def exchange(connection):
    start = time.monotonic()
    connection.send(b"q")
    connection.recv(1)
    return time.monotonic() - start


def connect(server, delay_s):
    """Returns a connection that has been in use."""
    connection = socket.create_connection(server.getsockname())
    threading.Thread(target=respond, args=(server.accept()[0], delay_s), daemon=True).start()
    for _ in range(20):
        exchange(connection)
    return connection


def main():
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    server = socket.create_server(("127.0.0.1", 0))
    connections = [connect(server, delay_s) for delay_s in RESPONSE_DELAYS_S]
    subprocess.run(["nft", "add table ip cut; add chain ip cut in { type filter hook input priority 0; policy drop; }"], check=True)
    threading.Timer(PARTITION_S, subprocess.run, [["nft", "delete table ip cut"]]).start()
    with ThreadPoolExecutor(len(connections)) as pool:
        times = list(pool.map(exchange, connections))
    timeouts = [round(seconds * 1000 / 127) for seconds in times]
    print("responses after", [round(seconds, 1) for seconds in times], "s; first timeouts of", timeouts, "ms")
    if min(timeouts) < FIRST_TIMEOUT_MS[0] or max(timeouts) > FIRST_TIMEOUT_MS[1]:
        sys.exit(f"expected first timeouts from {FIRST_TIMEOUT_MS[0]} to {FIRST_TIMEOUT_MS[1]} ms")


if __name__ == "__main__":
    main()
