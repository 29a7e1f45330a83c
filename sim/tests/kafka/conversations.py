"""What is asked of both brokers, in this order. Whoever changes a question records Kafka's answers again: `run --record`."""

import struct
import time
import uuid

from kafka.record.default_records import DefaultRecordBatchBuilder
from kafka.record.util import calc_crc32c

CODECS = {"none": 0, "gzip": 1, "snappy": 2, "lz4": 3, "zstd": 4}
NOBODY = uuid.UUID(int=7)
CONCURRENT_TRANSACTIONS = 51


def batch(keys=(b"k",), ahead_ms=(), codec=0, producer=(-1, -1), sequence=-1, transactional=False):
    builder = DefaultRecordBatchBuilder(2, codec, transactional, *producer, sequence, 1 << 20)
    now = int(time.time() * 1000)
    for offset, key in enumerate(keys):
        builder.append(offset, now + (ahead_ms[offset] if ahead_ms else 0), key, b"v" * 200, [])
    return bytes(builder.build())


def labelled(records, attributes):
    """The same batch with other attributes, and its checksum."""
    rest = struct.pack(">h", attributes) + records[23:]
    return records[:17] + struct.pack(">I", calc_crc32c(rest)) + rest


def writing(topic, records, index=0, **more):
    data = [dict(name=topic, partition_data=[dict(index=index, records=records)])]
    return dict(transactional_id=None, acks=-1, timeout_ms=30_000, topic_data=data) | more


def listing(topic, *timestamps, index=0):
    partitions = [dict(partition_index=index, timestamp=timestamp) for timestamp in timestamps]
    return dict(replica_id=-1, topics=[dict(name=topic, partitions=partitions)])


def create(peer, name, configs=()):
    """A topic with one partition that has its leader. Returns its id."""
    configs = [dict(name=name, value=value) for name, value in configs]
    topic = dict(name=name, num_partitions=1, replication_factor=1, configs=configs)
    made = peer.call("CreateTopics", 7, topics=[topic], timeout_ms=30_000)
    peer.wait("ListOffsets", 7, lambda answer: answer["topics"][0]["partitions"][0]["error_code"] == 0, **listing(name, -1))
    return made["topics"][0]["topic_id"]


def versions(peer):
    apis = peer.call("ApiVersions", 0)["api_keys"]
    peer.note("ApiVersions, of Produce", next(api for api in apis if api["api_key"] == 0))


def groups(peer):
    create(peer, "read")
    peer.wait("FindCoordinator", 3, lambda answer: answer["error_code"] == 0, key="g", key_type=0)
    peer.wait("OffsetFetch", 7, lambda answer: answer["error_code"] == 0, group_id="g", topics=None)

    def commit(about, version, group, member="", generation=-1, topic="read", metadata=""):
        topics = [dict(name=topic, partitions=[dict(partition_index=0, committed_offset=5, committed_metadata=metadata)])]
        peer.ask(about, "OffsetCommit", version, group_id=group, member_id=member, generation_id_or_member_epoch=generation, topics=topics)

    join = dict(group_id="joined", session_timeout_ms=300_000, rebalance_timeout_ms=300_000, protocol_type="other")
    member = peer.ask("first member", "JoinGroup", 3, **join, member_id="", protocols=[dict(name="p", metadata=b"m")])["member_id"]
    commit("before the assignment", 9, "joined", member, 1)
    peer.ask("leader", "SyncGroup", 3, group_id="joined", generation_id=1, member_id=member, assignments=[dict(member_id=member, assignment=b"a")])
    for version in (2, 8, 9):
        commit("no member", version, f"alone-{version}")
        commit("assigns only, and has a member id", version, f"assigns-{version}", "m")
        commit("assigns only, again", version, f"assigns-{version}", "m")
        commit("unknown group", version, "unknown", "m", 1)
        commit("unknown group and topic", version, "unknown", "m", 1, topic="missing")
        commit("no member, unknown topic", version, "unknown", topic="missing")
        commit("long metadata", version, f"alone-{version}", metadata="x" * 5000)
        commit("member", version, "joined", member, 1)
        commit("old generation", version, "joined", member, 0)
        commit("stranger", version, "joined", "m", 1)
        commit("stranger, unknown topic", version, "joined", "m", 1, topic="missing")
        commit("no member of a group that has some", version, "joined")
    for group in ("joined", "assigns-9", "unknown"):
        peer.ask(group, "OffsetFetch", 7, group_id=group, topics=[dict(name="read", partition_indexes=[0, 1])])
        peer.ask(group, "Heartbeat", 4, group_id=group, generation_id=1, member_id=member)
        peer.ask(group, "DeleteGroups", 2, groups_names=[group])


def transactions(peer):
    peer.wait("FindCoordinator", 3, lambda answer: answer["error_code"] == 0, key="t", key_type=1)

    def until(name, state):
        peer.wait("DescribeTransactions", 0, lambda answer: answer["transaction_states"][0]["transaction_state"] == state, transactional_ids=[name])

    for state in ("Empty", "Ongoing", "CompleteCommit", "CompleteAbort", "timed-out"):
        for step, commits in ((step, commits) for step in (0, 1, 2) for commits in (True, False)):
            name = f"{state}-{step}-{commits}"
            create(peer, name)
            timeout_ms = 1 if state == "timed-out" else 600_000
            made = peer.wait("InitProducerId", 4, lambda answer: answer["error_code"] == 0, transactional_id=name, transaction_timeout_ms=timeout_ms)
            who = dict(transactional_id=name, producer_id=made["producer_id"])
            if state != "Empty":
                records = batch(producer=(made["producer_id"], 0), sequence=0, transactional=True)
                peer.call("Produce", 12, **writing(name, records, transactional_id=name))
            if state.startswith("Complete"):
                peer.call("EndTxn", 5, **who, producer_epoch=0, committed=state == "CompleteCommit")
            until(name, "CompleteAbort" if state == "timed-out" else state)
            peer.ask(f"{'commit' if commits else 'abort'} in epoch {step}, {state}", "EndTxn", 5, **who, producer_epoch=step, committed=commits)

    create(peer, "quick")
    made = peer.call("InitProducerId", 4, transactional_id="quick", transaction_timeout_ms=600_000)
    who = dict(transactional_id="quick", producer_id=made["producer_id"])
    peer.call("Produce", 12, **writing("quick", batch(producer=(made["producer_id"], 0), sequence=0, transactional=True), transactional_id="quick"))
    peer.call("EndTxn", 5, **who, producer_epoch=0, committed=True)
    ended = peer.wait("EndTxn", 5, lambda answer: answer["error_code"] != CONCURRENT_TRANSACTIONS, **who, producer_epoch=1, committed=False)
    peer.note("EndTxn v5, abort right after a commit", ended)


def topics(peer):
    known = create(peer, "known")
    for version in (1, 9, 12):
        for name in ("known", "__consumer_offsets", "__transaction_state", "no good", "..", "", "x" * 250):
            for creates in {True, version < 4}:
                about = f"'{name:.20}'{', may be created' if creates else ''}"
                peer.ask(about, "Metadata", version, topics=[dict(name=name)], allow_auto_topic_creation=creates)
        peer.ask("one name twice", "Metadata", version, topics=[dict(name="known")] * 2)
    peer.ask("missing", "Metadata", 12, topics=[dict(name="missing")], allow_auto_topic_creation=False)
    for name in (None, "", "read"):
        for about, topic_id in (("known id", known), ("unknown id", NOBODY)):
            peer.ask(f"{about}, name {name!r}", "Metadata", 12, topics=[dict(name=name, topic_id=topic_id)])
    peer.ask("an id beside a name", "Metadata", 12, topics=[dict(name="read"), dict(name=None, topic_id=known)])
    peer.ask("one name twice", "DeleteTopics", 5, topic_names=["known"] * 2, timeout_ms=30_000)
    peer.ask("missing", "DeleteTopics", 5, topic_names=["missing"], timeout_ms=30_000)


def writes(peer):
    for version in (3, 6, 8, 12):
        def write(about, records, configs=(), **more):
            topic = f"w-{len(peer.answers)}"
            create(peer, topic, configs)
            peer.ask(about, "Produce", version, **writing(topic, records, **more))

        for name, codec in CODECS.items():
            write(f"codec {name}", batch(codec=codec))
        for name in ("none", "gzip"):
            keys, compacted = (b"k", None, b"k", None), [("cleanup.policy", "compact")]
            write(f"two of four without a key, {name}", batch(keys, codec=CODECS[name]), compacted)
            write(f"one of four from the future, {name}", batch(keys, (0, 0, 7_200_000, 0), CODECS[name]))
            write(f"one of four too old, {name}", batch(keys, (0, 0, -7_200_000, 0), CODECS[name]), [("message.timestamp.before.max.ms", "3600000")])
            write(f"without a key and from the future, {name}", batch(keys, (0, 0, 7_200_000, 0), CODECS[name]), compacted)
        write("called gzip and plain", labelled(batch(), CODECS["gzip"]))
        write("cut short", batch()[:-1])
        write("bytes behind the batch", batch() + b"xyz")
        write("wrong checksum", batch()[:-1] + b"x")
        write("two batches", batch() * 2)
        write("no batch", b"")
        write("too large", batch(), [("max.message.bytes", "100")])
        write("acks 2", batch(), acks=2)
        write("unknown partition", batch(), index=1)
        write("transactional without an id", batch(producer=(9000, 0), sequence=0, transactional=True))
        peer.ask("internal topic", "Produce", version, **writing("__consumer_offsets", batch()))
    create(peer, "idempotent")
    for about, epoch, sequence in (("first", 1, 0), ("again", 1, 0), ("gap", 1, 2), ("old epoch", 0, 1), ("new epoch, not from 0", 2, 1), ("new epoch", 2, 0)):
        peer.ask(f"sequence: {about}", "Produce", 9, **writing("idempotent", batch(producer=(9001, epoch), sequence=sequence)))


def reads(peer):
    create(peer, "ten")
    peer.call("Produce", 9, **writing("ten", batch([b"k"] * 10)))
    for version in (4, 11, 12):
        for offset, index in ((0, 0), (10, 0), (11, 0), (0, 1)):
            topics = [dict(topic="ten", partitions=[dict(partition=index, fetch_offset=offset, partition_max_bytes=1 << 20)])]
            peer.ask(f"offset {offset} of partition {index}", "Fetch", version, replica_id=-1, max_wait_ms=0, max_bytes=1 << 20, topics=topics)
    for version in (1, 7, 9):
        for timestamp in (-6, -5, -4, -3, -2, -1, 0, 1 << 60):
            peer.ask(f"timestamp {timestamp}", "ListOffsets", version, **listing("ten", timestamp))
        peer.ask("one partition twice", "ListOffsets", version, **listing("ten", -1, -2))
        peer.ask("unknown partition", "ListOffsets", version, **listing("ten", -1, index=1))


CONVERSATIONS = [versions, groups, transactions, topics, writes, reads]
