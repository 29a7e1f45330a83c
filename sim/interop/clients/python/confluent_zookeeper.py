"""The conversations of confluent.py that Kafka 3.9 supports, with transactions during faults and across restarts."""

import sys

from confluent_kafka import KafkaException, Producer

from common import STORM, TIMEOUT, attempt, converse, expect, until
from confluent import COMMON, FAULT_FREE, created, operator, read, reader, storm, values

STARTS = ["first-start", "second-start", "third-start"]


def transactional_producer(name):
    producer = Producer({**COMMON, "transactional.id": name})
    producer.init_transactions(TIMEOUT)
    return producer


def commit(producer, topic, number):
    """Writes a number in a transaction, and again whenever that has to be aborted."""
    while True:
        producer.begin_transaction()
        try:
            producer.produce(topic, b"%d" % number, partition=0)
            return producer.commit_transaction()
        except KafkaException as error:
            if not error.args[0].txn_requires_abort():
                raise
            producer.abort_transaction()


def transactions_in_storm():
    topic = created("confluent-storm-transactions")
    producer, count = transactional_producer(topic), 0
    while attempt(lambda: len(operator.list_topics(STORM, TIMEOUT).topics[STORM].partitions)) != 2:
        commit(producer, topic, count)
        count += 1
        producer.poll(0.1)
    expect("committed values", [b"%d" % number for number in range(count)], values(read(topic, count)))


def resume():
    """Each start of the cluster adds one record. The group must continue with that record."""
    topic, start = "confluent-restarts", STARTS.index(sys.argv[2])
    if start == 0:
        created(topic)
    commit(transactional_producer(topic), topic, start)
    expect("values", [b"%d" % number for number in range(start + 1)], values(read(topic, start + 1)))
    member = reader(topic)
    member.subscribe([topic])
    expect("first value of the group", [b"%d" % start], values(member.consume(1, TIMEOUT)))
    member.commit(asynchronous=False)
    member.close()


until("registered brokers", 3, lambda: attempt(lambda: len(operator.list_topics(timeout=5).brokers)))
converse(
    "confluent-kafka",
    [("records, offsets and transactions continue", resume)]
    if sys.argv[2] in STARTS
    else [(name, conversation) for name, conversation in FAULT_FREE if "KIP-848" not in name],
    [("writes and reads through the storm", lambda: storm(["classic"])), ("transactions in the storm", transactions_in_storm)],
)
