"""Random conversations about share groups. Topics have one partition, since Kafka assigns several by the order of a hash table."""

import time

from draw import Drawer
from pair import UNKNOWN_ID
from records import batch
from steps import LONG_MS, create, until_applied, until_transaction, writing

LENGTH = 60
GAP, ACCEPT, RELEASE, REJECT, RENEW = range(5)


def _configure(pair, group, configs):
    configs = [dict(name=name, value=str(value)) for name, value in configs.items()]
    pair.ask("IncrementalAlterConfigs", 1, resources=[dict(resource_type=32, resource_name=group, configs=configs)])
    until_applied(pair)


def _about_offsets(draw, topic_id):
    draw.pools |= dict(topic_id=[topic_id, UNKNOWN_ID], start_offset=[0, 2, 99], partition=[0, 0, 9, -1], partition_index=[0, 0, 9], partitions=[0])


def share_group(pair, random):
    """Membership and administration."""
    draw, known = Drawer(pair, random), {}
    _about_offsets(draw, create(pair, draw.topic))
    pair.ask("Produce", 9, **writing(draw.topic, batch([b"k"] * 3)))
    draw.pools |= dict(states_filter=["Stable", "empty", "what"], types_filter=["share", "Consumer"], generation_id_or_member_epoch=[-1])
    others = "ShareGroupDescribe ShareGroupDescribe DescribeShareGroupOffsets DescribeShareGroupOffsets AlterShareGroupOffsets DeleteShareGroupOffsets ListGroups DeleteGroups"
    for api in random.choices(f"{'ShareGroupHeartbeat ' * 9}{others} DescribeGroups ConsumerGroupDescribe OffsetCommit".split(), k=LENGTH):
        member = random.choice("aab")
        epoch = known.get(member, 0)
        draw.pools |= dict(
            member_id=[member] * 9 + [""], member_epoch=[epoch, epoch, epoch - 1, epoch + 1, 0, -1, -1, -1, -2], rack_id=[None] * 5 + ["r", ""],
            subscribed_topic_names=[None if epoch else [draw.topic], [draw.topic], [draw.topic, pair.prefix + "missing"], None, []],
        ) | {"ShareGroupHeartbeat.group_id": [draw.group]}
        _, answer = draw.ask(api)
        if api == "ShareGroupHeartbeat" and answer["error_code"] == 0:
            known[member] = max(answer["member_epoch"], 0)
            time.sleep(pair.quiet_s)  # The state is initialized after the response.


def share_state(pair, random):
    """The share coordinator on its own."""
    draw = Drawer(pair, random)
    _about_offsets(draw, create(pair, draw.topic))
    draw.pools |= dict(
        groupId=[draw.group], state_epoch=[1, 0, 2, -1], leader_epoch=[1, 0, 2], start_offset=[0, 3, 6, -1], delivery_complete_count=[1, 0, 5],
        first_offset=[lambda _: random.randrange(12)], last_offset=[lambda before: before["first_offset"] + random.randrange(5)],
        delivery_state=[lambda _: random.choice([0, 2, 4])], delivery_count=[1, 2, 3],
    )
    apis = "Initialize%s Write%s Write%s Write%s Write%s Write%s Read%s Read%s Read%sSummary Read%sSummary".replace("%s", "ShareGroupState").split()
    for api in [apis[0]] + random.choices(apis * 3 + ["DeleteShareGroupState"], k=LENGTH):
        draw.ask(api)


class _Member:
    def __init__(self, pair, random, group, topic_id, name):
        self.pair, self.random, self.group, self.topic_id, self.name = pair, random, group, topic_id, name
        self.epoch, self.held = 0, []

    def _acknowledgements(self):
        """Mostly of records that the member has acquired."""
        random, batches = self.random, []
        self.held.sort()
        for _ in range(random.choice([1, 1, 2])):
            first, last = self.held.pop(0) if self.held and random.random() < 0.9 else (random.randrange(60),) * 2
            if random.random() < 0.4:
                last, end = random.randint(first, last), last
                self.held[:0] = [(last + 1, end)] * (last < end)
            types = random.choices([ACCEPT, ACCEPT, RELEASE, RELEASE, RELEASE, REJECT, GAP, RENEW], k=random.choice([1, 1, last - first + 1]))
            batches.append(dict(first_offset=first, last_offset=last, acknowledge_types=types))
        return batches

    def send(self, api):
        random = self.random
        epoch = self.epoch if random.random() < 0.93 else random.choice([0, -1, -1, self.epoch + 1])
        batches = self._acknowledgements() if api == "ShareAcknowledge" or epoch and self.held and random.random() < 0.3 else []
        renews = any(RENEW in one["acknowledge_types"] for one in batches) and random.random() < 0.9
        limits = {} if renews else dict(
            max_wait_ms=int(1000 * self.pair.quiet_s), min_bytes=1, max_records=random.choice([1, 4, 10, 500]), batch_size=random.choice([1, 5, 500]))
        topics = [dict(topic_id=self.topic_id, partitions=[dict(partition_index=0, acknowledgement_batches=batches)])]
        if api == "ShareFetch" and batches:
            limits |= dict(max_records=0)  # Whether Kafka hands out the records that the same request releases is a race.
        answer = self.pair.ask(
            api, 2, group_id=self.group, member_id=self.name, share_session_epoch=epoch, is_renew_ack=renews, topics=topics,
            max_bytes=0 if renews else 1 << 20, share_acquire_mode=random.choice([0, 0, 1]), **limits)
        if answer["error_code"] == 0:
            self.epoch = epoch + 1
        for partition in (one for topic in answer["responses"] for one in topic["partitions"]):
            self.held += [(one["first_offset"], one["last_offset"]) for one in partition.get("acquired_records", [])]
        if epoch < 0 or any(REJECT in one["acknowledge_types"] or RELEASE in one["acknowledge_types"] for one in batches):
            time.sleep(self.pair.quiet_s)  # Releases at the end of a session, and dead letters, come after the response.


def _write_transaction(pair, random, topic):
    name = pair.prefix + "x"
    producer = pair.ask("InitProducerId", 4, transactional_id=name, transaction_timeout_ms=LONG_MS)
    identity = dict(transactional_id=name, producer_id=producer["producer_id"], producer_epoch=producer["producer_epoch"])
    records = batch([b"k"] * 3, producer=(producer["producer_id"], producer["producer_epoch"]), sequence=0, transactional=True)
    pair.ask("Produce", 12, **writing(topic, records, transactional_id=name))
    pair.ask("EndTxn", 5, **identity, committed=random.random() < 0.3)
    until_transaction(pair, name, lambda state: state.startswith("Complete"))


def share_partition(pair, random):
    """Two members acquire and acknowledge records, and after each step the stored states are compared."""
    topic, group = pair.prefix + "t", pair.prefix + "g"
    topic_id = create(pair, topic)
    _configure(pair, group, {
        "share.auto.offset.reset": "earliest", "share.record.lock.duration.ms": 60_000, "share.delivery.count.limit": random.choice([2, 3, 5, 5]),
        "share.partition.max.record.locks": 100, "share.isolation.level": random.choice(["read_committed", "read_uncommitted"]),
    })
    partition = dict(group_id=group, topics=[dict(topic_id=topic_id, partitions=[dict(partition=0, leader_epoch=0, state_epoch=1, start_offset=-1)])])
    pair.ask("InitializeShareGroupState", 0, **partition)
    members = [_Member(pair, random, group, topic_id, name) for name in "ab"]
    steps = "Produce " * 6 + "ShareFetch " * 12 + "ShareAcknowledge " * 12 + "transaction DeleteRecords DescribeShareGroupOffsets"
    for step in ["Produce", "Produce", *random.choices(steps.split(), k=LENGTH)]:
        if step == "Produce":
            pair.ask(step, 9, **writing(topic, batch([b"k"] * random.choice([1, 3, 8, 20, 45]))))
        elif step == "transaction":
            _write_transaction(pair, random, topic)
        elif step == "DeleteRecords":
            pair.ask(step, 2, timeout_ms=30_000, topics=[dict(name=topic, partitions=[dict(partition_index=0, offset=random.randrange(30))])])
        elif step == "DescribeShareGroupOffsets":
            pair.ask(step, 1, groups=[dict(group_id=group, topics=[dict(topic_name=topic, partitions=[0])])])
        else:
            random.choice(members).send(step)
        if step == "ShareAcknowledge":
            pair.ask("ReadShareGroupState", 0, **partition)
            pair.ask("ReadShareGroupStateSummary", 1, **partition)


SHARE = [share_group, share_state, share_partition]
