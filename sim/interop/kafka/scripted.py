"""Conversations about what chance would not come upon."""

from pair import UNKNOWN_ID
from records import CODECS, batch, labelled
from steps import LONG_MS, create, listing, until_transaction, writing


def versions(pair, _):
    for version in range(6):
        pair.ask("ApiVersions", version, client_software_name="oracle", client_software_version="1")
    pair.ask("ApiVersions", 3, "without a name")
    for expected in (dict(cluster_id="another", node_id=0), dict(cluster_id="another"), dict(node_id=0)):
        pair.ask("ApiVersions", 5, client_software_name="oracle", client_software_version="1", **expected)


def ends_of_transactions(pair, _):
    create(pair, topic := pair.prefix + "t")
    for state in ("Empty", "Ongoing", "CompleteCommit", "CompleteAbort", "timed-out"):
        for epoch, commits in ((epoch, commits) for epoch in (0, 1, 2) for commits in (True, False)):
            name = f"{pair.prefix}{state}-{epoch}-{commits}"
            made = pair.ask("InitProducerId", 4, transactional_id=name, transaction_timeout_ms=1 if state == "timed-out" else LONG_MS)
            who = dict(transactional_id=name, producer_id=made["producer_id"])
            if state != "Empty":
                pair.both("Produce", 12, writing(topic, batch(producer=(made["producer_id"], 0), sequence=0, transactional=True), **who))
            if state.startswith("Complete"):
                pair.ask("EndTxn", 5, **who, committed=state == "CompleteCommit")
            until_transaction(pair, name, lambda now: now == ("CompleteAbort" if state == "timed-out" else state))
            pair.ask("EndTxn", 5, state, **who, producer_epoch=epoch, committed=commits)


def names(pair, _):
    known = create(pair, topic := pair.prefix + "t")
    for version in (1, 9, 12):
        for name in ("__consumer_offsets", "__transaction_state", "leaderless", "no good", "..", "", "x" * 250):
            pair.ask("Metadata", version, topics=[dict(name=name)])
        pair.ask("Metadata", version, "twice", topics=[dict(name=topic)] * 2)
    for name in (None, "", "leaderless"):
        for topic_id in (known, UNKNOWN_ID):
            pair.ask("Metadata", 12, topics=[dict(name=name, topic_id=topic_id)])
    pair.ask("DescribeTopicPartitions", 0, topics=[dict(name=name) for name in ("__consumer_offsets", "leaderless")])
    pair.ask("ListOffsets", 7, "twice", **listing(topic, -1, -2))
    pair.ask("CreateTopics", 7, "twice", topics=[dict(name=pair.prefix + "u", num_partitions=1, replication_factor=1)] * 2)
    pair.ask("DeleteTopics", 5, "twice", topic_names=[topic] * 2, timeout_ms=30_000)


def writes(pair, _):
    for version in (3, 6, 8, 12):
        def write(about, records, configs=()):
            create(pair, topic := f"{pair.prefix}{len(pair.said)}", configs)
            pair.ask("Produce", version, about, **writing(topic, records))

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
        write("too large", batch(), [("max.message.bytes", "100")])
        write("transactional without an id", batch(producer=(999_999, 0), sequence=0, transactional=True))
        pair.ask("Produce", version, "internal topic", **writing("__consumer_offsets", batch()))


def unreadable_requests(pair, _):
    """Cut at every byte, and in versions that do not exist. Nothing is stored."""
    create(pair, topic := pair.prefix + "t")
    commit = dict(group_id=pair.prefix + "g", topics=[dict(name=topic, partitions=[{}])])
    for api, version, fields in (("Produce", 7, writing(topic, batch())), ("OffsetCommit", 8, commit), ("ListOffsets", 7, listing(topic, -1))):
        for size in range(1, len(pair.codec.request(api, version, fields))):
            pair.ask(api, version, f"cut after {size} bytes", lambda frame: frame[:size], **fields)
        for other in (0, 99):
            pair.ask(api, version, f"called v{other}", lambda frame: frame[:3] + bytes([other]) + frame[4:], **fields)
    pair.ask("ListOffsets", 7, **listing(topic, -1))
    pair.ask("OffsetFetch", 7, group_id=commit["group_id"], topics=None)


SCRIPTED = [versions, ends_of_transactions, names, writes, unreadable_requests]
