"""An application on kafka-python. README.md describes its arguments and output."""

import json
import os
import signal
import sys
import threading
import time

from kafka import KafkaConsumer, KafkaProducer

role, settings = sys.argv[2], json.loads(sys.argv[3])
common = {"bootstrap_servers": settings["bootstrap"], "client_id": settings["client_id"]}


def log(line):
    os.write(1, f"{line}\n".encode())


def produce():
    producer = KafkaProducer(**common)
    log("ready")
    for n in range(settings["records"]):
        log(f"sent {n}")
        result = producer.send("t", str(n).encode())
        result.add_callback(lambda _, n=n: log(f"acked {n}"))
        result.add_errback(lambda error, n=n: log(f"failed {n} {error!r}"))
        time.sleep(settings["interval_ms"] / 1000)
    producer.flush()
    producer.close()


def consume():
    isolation = settings["config"].get("isolation.level", "read_uncommitted")
    consumer = KafkaConsumer("t", group_id="g", auto_offset_reset="earliest", isolation_level=isolation, **common)
    stopping, slow_ms = threading.Event(), settings["slow_ms"]
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    log("ready")
    for record in consumer:
        value, ms = record.value.decode(), settings["processing_ms"]
        if slow_ms > 0 and value == settings["slow_value"]:
            ms, slow_ms = slow_ms, 0
        time.sleep(ms / 1000)
        log(f'processed {record.offset} "{value}"')
        if stopping.is_set():
            break
    consumer.close()


{"produce": produce, "consume": consume}[role]()
