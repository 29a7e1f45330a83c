"""A client of a cluster with one broker, for topics with one partition."""

import logging
import time

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, NewTopic, OffsetSpec

TIMEOUT_S = 240
NOT_READY = -1
logging.disable()


def wait_until(what, condition):
    deadline = time.monotonic() + TIMEOUT_S
    while not condition():
        assert time.monotonic() < deadline, f"not within {TIMEOUT_S} s: {what}"
        time.sleep(0.3)


class Client:
    def __init__(self, port):
        self.address = f"127.0.0.1:{port}"
        self.config = {"bootstrap.servers": self.address, "reconnect.backoff.max.ms": 500, "logger": logging.getLogger()}
        self.admin = AdminClient(self.config)
        self.admin.list_topics(timeout=TIMEOUT_S)

    def create(self, topic, config):
        self.admin.create_topics([NewTopic(topic, 1, 1, config=config)])[topic].result()

    def alter(self, topic, config):
        """Sets topic configs, and returns the name of the error."""
        entries = [ConfigEntry(name, value, incremental_operation=AlterConfigOpType.SET) for name, value in config.items()]
        resource = ConfigResource("topic", topic, incremental_configs=entries)
        error = self.admin.incremental_alter_configs([resource])[resource].exception()
        return error.args[0].name() if error else "NONE"

    def write(self, topic, numbers, size=100, per_batch=100):
        """Writes records whose values are these numbers."""
        producer = Producer(self.config | {"enable.idempotence": True})
        for count, number in enumerate(numbers, 1):
            producer.produce(topic, str(number).ljust(size))
            if count % per_batch == 0 or count == len(numbers):
                assert producer.flush(TIMEOUT_S) == 0

    def end(self, topic):
        """Returns a topic's end offset, which is 0 until the topic exists."""
        if topic not in self.admin.list_topics(timeout=TIMEOUT_S).topics:
            return 0
        (result,) = self.admin.list_offsets({TopicPartition(topic, 0): OffsetSpec.latest()}).values()
        return 0 if result.exception() else result.result().offset

    def consumer(self, group, config={}):
        return Consumer(self.config | {"group.id": group, "enable.auto.commit": False} | config)

    def read(self, topic, offset, decode=int):
        """Returns the numbers from an offset to the end, or None if the offset is out of range."""
        with self.consumer("reader", {"enable.partition.eof": True, "auto.offset.reset": "error"}) as consumer:
            consumer.assign([TopicPartition(topic, 0, offset)])
            numbers = []
            while not (message := consumer.poll(TIMEOUT_S)).error():
                numbers.append(decode(message.value()))
        if message.error().name() not in ("_PARTITION_EOF", "_AUTO_OFFSET_RESET"):
            raise KafkaException(message.error())
        return numbers if message.error().name() == "_PARTITION_EOF" else None

    def commit(self, group, topic, offset):
        wait_until("the coordinator", lambda: self.committed(group, topic) != NOT_READY)
        with self.consumer(group) as consumer:
            consumer.commit(offsets=[TopicPartition(topic, 0, offset)], asynchronous=False)

    def committed(self, group, topic):
        """Returns a group's offset, which is negative if it has none or its coordinator is not ready."""
        with self.consumer(group) as consumer:
            try:
                return consumer.committed([TopicPartition(topic, 0)], timeout=TIMEOUT_S)[0].offset
            except KafkaException:
                return NOT_READY
