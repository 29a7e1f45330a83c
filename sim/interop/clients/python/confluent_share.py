"""confluent-kafka's share consumer against `kafkasim serve`."""

import time

from confluent_kafka import AcknowledgeType, Producer, ShareConsumer
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, NewTopic, ResourceType

from common import SERVERS, TIMEOUT, converse, expect

COMMON = {"bootstrap.servers": SERVERS, "log_level": 0}


def work(name, count, process, **config):
    """Writes `count` numbers, and polls until `process(consumer, message)` has accepted each."""
    admin = AdminClient(COMMON)
    admin.create_topics([NewTopic(name, 2, 3)])[name].result()
    reset = ConfigEntry("share.auto.offset.reset", "earliest", incremental_operation=AlterConfigOpType.SET)
    for change in admin.incremental_alter_configs([ConfigResource(ResourceType.GROUP, name, incremental_configs=[reset])]).values():
        change.result()
    producer, consumer = Producer(COMMON | {"enable.idempotence": True}), ShareConsumer(COMMON | config | {"group.id": name})
    consumer.subscribe([name])
    accepted, written, deadline = set(), 0, time.monotonic() + 2 * TIMEOUT
    while len(accepted) < count and time.monotonic() < deadline:
        for written in range(written + 1, min(written + 10, count) + 1):
            producer.produce(name, b"%d" % written)
        accepted |= {int(message.value()) for message in consumer.poll(0.1) if not message.error() and process(consumer, message)}
    consumer.commit_sync()
    consumer.close()
    expect("numbers that were not accepted", set(), set(range(1, count + 1)) - accepted)


def implicit(count=200):
    work("confluent-implicit", count, lambda consumer, message: True)


def explicit():
    def process(consumer, message):
        is_accepted = message.delivery_count() == 2
        consumer.acknowledge(message, AcknowledgeType.ACCEPT if is_accepted else AcknowledgeType.RELEASE)
        return is_accepted

    work("confluent-explicit", 100, process, **{"share.acknowledgement.mode": "explicit"})


if __name__ == "__main__":
    converse("confluent-share", [("implicit acknowledgement", implicit), ("release and redelivery", explicit)], [("broker crashes", lambda: implicit(12_000))])
