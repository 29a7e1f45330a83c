"""Conversations drawn at random: each brings both clusters into a state, and asks some dozens of questions that may change it."""

import uuid

from draw import Drawer
from records import batch
from share import SHARE
from steps import LONG_MS, create, id_of, until_applied, until_led, until_transaction, writing

LENGTH = 60
NO_ID = uuid.UUID(int=0)
OFFSETS = "OffsetCommit OffsetCommit OffsetFetch OffsetDelete DescribeGroups ConsumerGroupDescribe ListGroups DeleteGroups"


def _apis(draw, names):
    return draw.random.choices(names.split(), k=LENGTH)


def _with_topic(pair, random, partitions=2):
    draw = Drawer(pair, random)
    draw.pools["topic_id"].insert(0, create(pair, draw.topic, partitions=partitions))
    return draw


def _about_logs(draw):
    draw.pools |= dict(
        acks=[-1, 1, 1, 2], current_leader_epoch=[-1, 0, 1, 2, 3], leader_epoch=[0, -1, 1, 2, 3], isolation_level=[1, 0, 0],
        fetch_offset=[0, 1, 3, 4, 99, -1], partition_max_bytes=[1 << 20, 1], max_bytes=[1 << 20, 1], offset=[1, 0, 3, -1, -2, 99],
        timestamp=[-1, -2, -2, -3, -4, -5, -6, 0, 1 << 60], last_fetched_epoch=[-1, -1, -1, 0, 2, 5],
    ) | {"Fetch.forgotten_topics_data": [[]]}


def _ask_about_logs(draw):
    _about_logs(draw)
    producer = draw.pair.ask("InitProducerId", 4, transactional_id=None)["producer_id"]
    idempotent = lambda _: batch(producer=(producer, draw.pick([0, 1])), sequence=draw.random.choice([0, 0, 1, 2]))
    draw.pools |= dict(transactionalId=[None], records=[lambda _: batch([b"k"] * 3), *[idempotent] * 4, b""])
    for api in _apis(draw, "Produce Produce Produce Fetch Fetch ListOffsets ListOffsets OffsetForLeaderEpoch DeleteRecords DescribeProducers"):
        draw.ask(api)


def fresh_log(pair, random):
    draw = _with_topic(pair, random)
    draw.pools["topicName"].append("leaderless")
    _ask_about_logs(draw)


def log_after_a_failover(pair, random):
    """Half of them with fewer replicas in sync than `min.insync.replicas`."""
    if not pair.failed_over:
        assert not pair.is_repeated, "it differs, and no topic is left to ask again: begin with this seed"
        return
    draw, topic = Drawer(pair, random), pair.failed_over.pop()
    minimum = dict(name="min.insync.replicas", value=random.choice("12"))
    pair.ask("IncrementalAlterConfigs", 1, resources=[dict(resource_type=2, resource_name=topic, configs=[minimum])])
    create(pair, draw.topic)  # When it has a leader, the logs have heard of the config too.
    until_led(pair, topic)
    draw.pools |= dict(topicName=[topic], topic_id=[id_of(pair, topic)])
    _ask_about_logs(draw)


def transaction(pair, random):
    draw = _with_topic(pair, random)
    _about_logs(draw)
    producer = pair.ask("InitProducerId", 4, transactional_id=draw.transaction, transaction_timeout_ms=LONG_MS)["producer_id"]
    epochs, writer = [0, 1], 0
    records = lambda _: batch(producer=(producer, writer), sequence=draw.pick([0, 0, 0, 1]), transactional=True)
    draw.pools |= dict(
        producerId=[producer, producer, 999_999], producer_epoch=epochs, v3_and_below_producer_epoch=epochs, records=[records],
        transaction_timeout_ms=[LONG_MS, LONG_MS, 0, 900_001], state_filters=["Ongoing", "Empty", "CompleteAbort", "what"],
        transactional_id_pattern=[None, "", ".*x", "x", "("],
    ) | {
        "InitProducerId.transactional_id": [draw.transaction, ""], "InitProducerId.producer_id": [-1, producer, producer, 999_999],
        "InitProducerId.producer_epoch": [lambda before: -1 if before["producer_id"] < 0 else draw.pick(epochs), -1],
    }
    writes = "Produce Produce AddPartitionsToTxn AddPartitionsToTxn AddOffsetsToTxn TxnOffsetCommit EndTxn EndTxn InitProducerId"
    for api in _apis(draw, f"{writes} Fetch ListOffsets OffsetFetch DescribeProducers DescribeTransactions ListTransactions"):
        writer = draw.pick(epochs)
        draw.ask(api)
        if api in ("EndTxn", "InitProducerId"):
            until_transaction(pair, draw.transaction, lambda state: not state.startswith("Prepare"))
            epoch = pair.ask("DescribeTransactions", 0, transactional_ids=[draw.transaction])["transaction_states"][0]["producer_epoch"]
            epochs[:] = epoch, epoch, max(epoch - 1, 0), epoch + 1


def _about_groups(draw, members, epochs):
    draw.pools |= dict(
        member_id=members, generation_id=epochs, generation_id_or_member_epoch=epochs, member_epoch=epochs,
        states_filter=["Stable", "empty", "PreparingRebalance", "Reconciling", "what"], types_filter=["classic", "Consumer", "what"],
    )


def classic_group(pair, random):
    draw, members, generations = _with_topic(pair, random), ["", "stranger"], [-1, 0]
    _about_groups(draw, members, generations)
    offers = [[dict(name=name, metadata=b"m") for name in names] for names in ("p", "pq", "q", "")]
    draw.pools |= dict(
        group_instance_id=random.choice([[None], [None], ["i", None, "j"]]), protocol_type=["other", "other", "another", None],
        protocol_name=["p", "p", "q", None], assignment=[b"a", b""],
    ) | {"JoinGroup.protocols": offers, "JoinGroup.group_id": [draw.group, draw.group, ""]}
    for api in ["JoinGroup"] * 2 + _apis(draw, f"JoinGroup JoinGroup SyncGroup SyncGroup Heartbeat Heartbeat LeaveGroup {OFFSETS}"):
        _, answer = draw.ask(api)
        if api == "JoinGroup" and answer.get("member_id", "") not in members:
            members.insert(0, answer["member_id"])
        if answer.get("generation_id", 0) > 0:
            generations.insert(0, answer["generation_id"])


def consumer_group(pair, random):
    draw = _with_topic(pair, random, random.choice([2, 3, 6]))
    _about_groups(draw, members := [], epochs := [])
    assignor, known = random.choice([None, "range"]), {}
    for api in _apis(draw, "ConsumerGroupHeartbeat " * 8 + OFFSETS):
        member = random.choice("aabbc")
        epoch, owned = known.get(member, (0, []))
        members[:], epochs[:] = [member, member, ""], [epoch, epoch, epoch, epoch - 1, epoch + 1, 0, -1, -2]
        draw.pools |= dict(
            subscribed_topic_names=[[draw.topic], [draw.topic], None, []], server_assignor=[assignor] * 6 + ["what"],
            instance_id=["i" if member == "c" else None], rack_id=[None] * 5 + ["r", ""], rebalance_timeout_ms=[LONG_MS, LONG_MS, -1],
        ) | {f"ConsumerGroupHeartbeat.{name}": pool for name, pool in dict(
            topic_partitions=[owned, None, []], group_id=[draw.group], member_id=[member]).items()}
        _, answer = draw.ask(api)
        if api == "ConsumerGroupHeartbeat" and answer.get("error_code") == 0:
            owned = answer["assignment"]["topic_partitions"] if answer["assignment"] else owned
            known[member] = (answer["member_epoch"], owned) if answer["member_epoch"] > 0 else (0, [])


def streams_group(pair, random):
    """Among processes with equal load Kafka chooses by the order of a hash table and a heap: for these two that is ours."""
    draw = _with_topic(pair, random, random.choice([1, 2, 3]))
    _about_groups(draw, members := [], epochs := [])
    standbys = dict(name="streams.num.standby.replicas", value=random.choice("01"))
    pair.ask("IncrementalAlterConfigs", 1, resources=[dict(resource_type=32, resource_name=draw.group, configs=[standbys])])
    until_applied(pair)
    topology = _topology(draw)
    kinds, known = ("active_tasks", "standby_tasks", "warmup_tasks"), {}
    for api in _apis(draw, "StreamsGroupHeartbeat " * 12 + f"StreamsGroupDescribe StreamsGroupDescribe {OFFSETS}"):
        member = random.choice("bc")
        epoch, owned = known.get(member, (0, dict.fromkeys(kinds, [])))
        members[:], epochs[:] = [member, member, ""], [epoch] * 6 + [epoch - 1, epoch + 1, 0, -1, -2]
        if api != "StreamsGroupHeartbeat":
            draw.ask(api)
            continue
        said = draw.pick(epochs)
        answer = pair.ask(api, pair.conversations % 2, **draw.pick([owned, owned, {}, dict.fromkeys(kinds, []), dict(active_tasks=[])]), **dict(
            group_id=draw.group, member_id=member, member_epoch=said, instance_id="i" if member == "c" and len(topology["subtopologies"]) > 1 else None,
            topology=draw.pick([topology] * 4 + [None, topology | dict(epoch=0), topology | dict(epoch=2)] if said == 0 else [None] * 9 + [topology]),
            process_id=member, rebalance_timeout_ms=draw.pick([LONG_MS, LONG_MS, -1]), rack_id=draw.pick([None] * 5 + ["r", ""]),
            user_endpoint=draw.pick([None] * (1 if known else 9) + [dict(host=member, port=1)]), shutdown_application=random.random() < 0.02 and bool(known),
        ))
        if answer["error_code"] == 0:
            owned = {kind: answer[kind] for kind in kinds} if answer["active_tasks"] is not None else owned
            known.pop(member, None)
            known |= {member: (answer["member_epoch"], owned)} if answer["member_epoch"] > 0 else {}
            if any(status["status_code"] == 3 for status in answer["status"]):
                for name in (topic["name"] for part in topology["subtopologies"] for topic in part["state_changelog_topics"] + part["repartition_source_topics"]):
                    until_led(pair, name)
                until_applied(pair)


def _topology(draw):
    internal = lambda name, partitions=0: [dict(name=draw.pair.prefix + name, partitions=partitions, replication_factor=1)]
    part = lambda number, **more: dict(subtopology_id=str(number), state_changelog_topics=[], repartition_source_topics=[]) | more
    first = part(0, source_topics=[draw.pick([draw.topic] * 5 + [draw.pair.prefix + "missing"])], state_changelog_topics=internal("store", draw.pick([0] * 9 + [1])))
    writer = first | dict(repartition_sink_topics=[draw.pair.prefix + "by-key"])
    reader = part(1, repartition_source_topics=internal("by-key", draw.pick([0, 2])))
    create(draw.pair, draw.pair.prefix + "other", partitions=2)
    joiner = reader | dict(source_topics=[draw.pair.prefix + "other"], copartition_groups=[dict(source_topics=[0], repartition_source_topics=[0])])
    return dict(epoch=1, subtopologies=draw.random.choice([[first], [first], [writer, reader], [writer, joiner], [first, reader]]))


def topics(pair, random):
    draw = _with_topic(pair, random)
    names = [draw.topic, *(pair.prefix + name for name in ("u", "v", "no good"))]
    configs = [("retention.ms", "9999999"), ("retention.ms", "-2"), ("retention.ms", None), ("what", "1"), ("flush.ms", "-1")]
    placed = lambda *lists: [dict(partition_index=index, broker_ids=one) for index, one in enumerate(lists)]
    draw.pools |= dict(
        topicName=names, num_partitions=[1, -1, -1, 3, 0], replication_factor=[-1, 1, 2, 0], count=[3, 4, 2, 1, -1], brokerId=[0, 5],
        response_partition_limit=[2000, 1, 2, 3], election_type=[0, 1], key_type=[0, 1], key=["k", ""], coordinator_keys=["k", ""],
        endpoint_type=[1, 2, 3],
    ) | {
        "CreateTopics.assignments": [[], [], placed([0]), placed([0], [5]), placed([0, 0]), placed([])],
        "CreateTopics.configs": [[], *([dict(name=name, value=value)] for name, value in configs)],
        "CreatePartitions.assignments": [None, placed([0]), placed([5]), []],
        "DeleteTopics.name": [names[1], *names, None], "DeleteTopics.topic_names": [names[1], *names],
        "DeleteTopics.topic_id": [NO_ID, *draw.pools["topic_id"]], "Metadata.topic_id": [NO_ID, NO_ID, *draw.pools["topic_id"]],
        "DescribeTopicPartitions.topics": [[dict(name=name) for name in names[:count]] for count in (1, 2, 4)],
        "DescribeTopicPartitions.cursor": [None, *(dict(topic_name=name, partition_index=index) for name in names[:2] for index in (0, 1, 9, -1))],
    }
    pair.ask("Produce", 9, **writing(draw.topic, batch()))
    pair.ask("DescribeLogDirs", random.choice([1, 2, 3, 4, 5]), topics=[dict(topic=name, partitions=[0, 1, 9]) for name in names])
    pair.ask("AlterReplicaLogDirs", 2, dirs=[dict(path="/nowhere", topics=[dict(name=draw.topic, partitions=[0, 9])])])
    changes = "CreateTopics CreateTopics DeleteTopics CreatePartitions AlterPartitionReassignments"
    for api in _apis(draw, f"{changes} Metadata DescribeTopicPartitions ElectLeaders ListPartitionReassignments FindCoordinator DescribeCluster"):
        draw.ask(api)
        if api in changes:
            until_applied(pair)


SETTINGS = {
    2: {
        "retention.ms": ["9999999", "-1", "-2", "soon"], "retention.bytes": ["99999", "-7"], "cleanup.policy": ["compact", "delete,compact", "burn", ""],
        "min.insync.replicas": ["2", "0"], "segment.index.bytes": ["1024", "3"], "flush.ms": ["5", "-1"], "preallocate": ["false", "FALSE", "no"],
        "min.cleanable.dirty.ratio": ["0.25", "1.5", "1"], "compression.type": ["lz4", "rar"], "what": ["1"],
        "leader.replication.throttled.replicas": ["0:0", "*", "0"], "message.timestamp.type": ["LogAppendTime", "now"],
        "min.compaction.lag.ms": ["500"], "max.compaction.lag.ms": ["900", "100"],
    },
    16: {"interval.ms": ["1000", "5", "x"], "metrics": ["a.", "a,b", "*"], "match": ["client_id=a", "what=a", "a"], "what": ["1"]},
    32: {
        "consumer.session.timeout.ms": ["50000", "1000", "70000", "x"], "consumer.heartbeat.interval.ms": ["6000", "1", "20000"],
        "consumer.assignment.interval.ms": ["500", "-1", "99999"], "share.isolation.level": ["read_committed", "what"], "what": ["1"],
    },
    4: {
        "log.retention.ms": ["99999999", "soon"], "node.id": ["7"], "log.dirs": ["x"], "replica.lag.time.max.ms": ["1"],
        "message.max.bytes": ["2000000", "-1"], "leader.replication.throttled.rate": ["1000000", "x"], "min.insync.replicas": ["1"],
    },
}
"""By the type of resource: topic, client metrics, group, broker."""


def configs(pair, random):
    draw, kind = _with_topic(pair, random), random.choice([2, *SETTINGS])
    settings = SETTINGS[kind]
    draw.pools |= dict(
        resource_type=[kind], resource_name=["0", "0", "5", "x"] if kind == 4 else [*draw.pools["topicName"], ""], resource_types=[kind, 8, 3],
        name=[lambda _: random.choice(list(settings))], config_operation=[0, 1, 2, 3],
        value=[lambda before: draw.pick(settings[before["name"]])] * 5 + [None], configuration_keys=[list(settings), None],
    )
    for api in _apis(draw, "IncrementalAlterConfigs IncrementalAlterConfigs AlterConfigs DescribeConfigs DescribeConfigs ListConfigResources"):
        draw.ask(api)
        if "Alter" in api:
            until_applied(pair)


def quotas_and_security(pair, random):
    draw = Drawer(pair, random)
    name = lambda before: "10.0.0.1" if before["entity_type"] == "ip" else pair.prefix + random.choice("ab")
    draw.pools |= dict(
        entity_type=["user", "client-id", "client-id", "ip", "what"], entity_name=[name, name, ""], match_type=[0, 1, 2, 3],
        match=[lambda before: name(before) if before["match_type"] == 0 else None, None], value=[1000.0, 12.5, 0.0],
        key=["producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate", "connection_creation_rate", "what"],
        name=["a", "b"], resource_name=["a"], principal=["User:a"], host=["*"], operation=[3], permission_type=[3],
        resource_type=[2], resource_type_filter=[2], resource_pattern_type=[3], pattern_type_filter=[3],
    )
    for api in _apis(draw, "AlterClientQuotas DescribeClientQuotas " * 4 + "DescribeAcls CreateAcls DeleteAcls DescribeUserScramCredentials"):
        draw.ask(api)
        if "Alter" in api:
            until_applied(pair)


DRAWN = [fresh_log, log_after_a_failover, transaction, classic_group, consumer_group, streams_group, topics, configs, quotas_and_security, *SHARE]
