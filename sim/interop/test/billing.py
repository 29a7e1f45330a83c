"""A consumer that writes an invoice for each order. With the argument `commit-first` it has a bug."""

import json
import os
import signal
import sys
import time
import urllib.request

from confluent_kafka import Consumer, KafkaException, Producer

servers = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], "client.id": os.environ["KAFKASIM_INSTANCE"]}
consumer = Consumer({**servers, "group.id": "billing", "auto.offset.reset": "earliest", "enable.auto.commit": False})
producer = Producer({**servers, "enable.idempotence": True})
commits_first = "commit-first" in sys.argv
stop = []


def commit(order):
    try:
        consumer.commit(order, asynchronous=False)
    except KafkaException as error:
        print("the commit failed:", error, flush=True)


def report_processed(order):
    records = [{"topic": order.topic(), "partition": order.partition(), "offset": order.offset()}]
    body = json.dumps({"group": "billing", "records": records}).encode()
    urllib.request.urlopen(os.environ["KAFKASIM_URL"] + "/processed", body).close()


signal.signal(signal.SIGTERM, lambda *_: stop.append(True))
consumer.subscribe(["orders"])
while not stop:
    order = consumer.poll(1)
    if order is None or order.error():
        continue
    if commits_first:
        commit(order)
    time.sleep(0.3)  # Stands for the work.
    producer.produce("invoices", order.value(), order.key())
    producer.flush()
    report_processed(order)
    if not commits_first:
        commit(order)
consumer.close()
