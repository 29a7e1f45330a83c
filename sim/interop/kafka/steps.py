"""What conversations do on their way to a state."""

from records import batch

LONG_MS = 600_000
FAILED_OVER = 60
"""So many topics lose their leader when the clusters are prepared; a conversation uses one up."""


def writing(topic, records, index=0, **more):
    return dict(acks=-1, timeout_ms=30_000, topic_data=[dict(name=topic, partition_data=[dict(index=index, records=records)])]) | more


def listing(topic, *timestamps, index=0):
    return dict(replica_id=-1, topics=[dict(name=topic, partitions=[dict(partition_index=index, timestamp=one) for one in timestamps])])


def until_led(pair, topic, index=0):
    pair.wait("ListOffsets", 7, lambda answer: answer["topics"][0]["partitions"][0]["error_code"] == 0, **listing(topic, -1, index=index))


def create(pair, name, configs=(), partitions=1, replicas=(0,)):
    """Returns the topic's id."""
    assignments = [dict(partition_index=index, broker_ids=list(replicas)) for index in range(partitions)]
    configs = [dict(name=name, value=value) for name, value in configs]
    topic = dict(name=name, num_partitions=-1, replication_factor=-1, assignments=assignments, configs=configs)
    pair.ask("CreateTopics", 4, topics=[topic], timeout_ms=30_000)
    until_applied(pair)
    for index in range(partitions if replicas[0] == 0 else 0):
        until_led(pair, name, index)
    return id_of(pair, name)


def id_of(pair, topic):
    return pair.ask("Metadata", 12, topics=[dict(name=topic)])["topics"][0]["topic_id"]


def until_applied(pair):
    """Until both brokers know all that their controllers have decided: the epoch of the features is the offset of their metadata."""
    quorums = pair.both("DescribeQuorum", 0, dict(topics=[dict(topic_name="__cluster_metadata", partitions=[{}])]))
    ends = [quorum["topics"][0]["partitions"][0]["high_watermark"] for quorum in quorums]
    hello = dict(client_software_name="oracle", client_software_version="1")
    while any(answer["finalized_features_epoch"] + 1 < end for answer, end in zip(pair.both("ApiVersions", 3, hello), ends)):
        pass


def reset_broker(pair):
    pair.both("AlterConfigs", 2, dict(resources=[dict(resource_type=4, resource_name="0")]))
    until_applied(pair)


def until_transaction(pair, name, is_there):
    pair.wait("DescribeTransactions", 0, lambda answer: is_there(answer["transaction_states"][0]["transaction_state"]), transactional_ids=[name])


def until_coordinators(pair):
    for key_type in (0, 1):
        pair.wait("FindCoordinator", 3, lambda answer: answer["error_code"] == 0, key="any", key_type=key_type)
    share_key = dict(key_type=2, coordinator_keys=["any:AAAAAAAAAAAAAAAAAAAAAQ:0"])
    pair.wait("FindCoordinator", 6, lambda answer: answer["coordinators"][0]["error_code"] == 0, **share_key)


def prepare(pair):
    """Broker 1 leads some topics and leaves the cluster; then broker 0 becomes the coordinator of everything."""
    pair.wait("Metadata", 12, lambda answer: len(answer["brokers"]) == 2, topics=[])
    pair.failed_over = [f"failed-over-{number}" for number in range(FAILED_OVER)]
    for topic in pair.failed_over:
        create(pair, topic, replicas=(0, 1))
        pair.ask("Produce", 9, **writing(topic, batch([b"k"] * 3), acks=1))
    for topic in pair.failed_over:
        pair.wait("ListOffsets", 7, lambda answer: answer["topics"][0]["partitions"][0]["offset"] == 3, **listing(topic, -1))
    moves = [dict(name=topic, partitions=[dict(replicas=[1, 0])]) for topic in pair.failed_over]
    pair.ask("AlterPartitionReassignments", 0, topics=moves)
    pair.ask("ElectLeaders", 2, topic_partitions=[dict(topic=topic, partitions=[0]) for topic in pair.failed_over])
    create(pair, "leaderless", replicas=(1,))
    pair.ask("UnregisterBroker", 0, broker_id=1)
    until_applied(pair)
    until_coordinators(pair)
    pair.wait("OffsetFetch", 7, lambda answer: answer["error_code"] == 0, group_id="any", topics=None)
    pair.wait("InitProducerId", 4, lambda answer: answer["error_code"] == 0, transactional_id="c0-first", transaction_timeout_ms=LONG_MS)
