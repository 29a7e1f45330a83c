"""Sends every API to Apache Kafka and to ours, both with SASL and an authorizer, and compares the responses: before
and during authentication, without any permission, and with each of many sets of permissions."""

import argparse
import contextlib
import sys
import tempfile
import uuid
from pathlib import Path

import clusters
import oracle
import steps
from pair import HUNG_UP, TIMEOUT_S, Broker, Differs, Parted
from records import batch

TOPIC, GROUP, CLUSTER, TRANSACTION = 2, 3, 4, 5
ALL, READ, WRITE, CREATE, DELETE, ALTER, DESCRIBE, CLUSTER_ACTION, DESCRIBE_CONFIGS, ALTER_CONFIGS, IDEMPOTENT_WRITE = range(2, 13)
OPERATIONS = {
    TOPIC: [READ, WRITE, CREATE, DELETE, ALTER, DESCRIBE, DESCRIBE_CONFIGS, ALTER_CONFIGS],
    GROUP: [READ, DELETE, DESCRIBE, DESCRIBE_CONFIGS, ALTER_CONFIGS],
    CLUSTER: [CREATE, DELETE, ALTER, DESCRIBE, CLUSTER_ACTION, DESCRIBE_CONFIGS, ALTER_CONFIGS, IDEMPOTENT_WRITE],
    TRANSACTION: [WRITE, DESCRIBE],
}
GRANTS = [[], *([(kind, one)] for kind in OPERATIONS for one in OPERATIONS[kind])] + [
    [(GROUP, READ), (TOPIC, READ)], [(GROUP, DESCRIBE), (TOPIC, DESCRIBE)], [(GROUP, DELETE), (TOPIC, READ)], [(TRANSACTION, WRITE), (TOPIC, WRITE)],
    [(TRANSACTION, WRITE), (GROUP, READ)], [(TRANSACTION, WRITE), (GROUP, READ), (TOPIC, READ)], [(TOPIC, CREATE), (TOPIC, DESCRIBE_CONFIGS)],
]
"""User `u<n>` has the n-th set of permissions, on the cluster or on the resources whose names start with `open`."""
NAMES = ["open", "closed"]
USERS = " ".join(f'user_{user}="secret"' for user in ["admin", *(f"u{n}" for n in range(len(GRANTS)))])
SECURITY = {
    "sasl.enabled.mechanisms": "PLAIN",
    "listener.name.client.plain.sasl.jaas.config": f"org.apache.kafka.common.security.plain.PlainLoginModule required {USERS};",
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:admin;User:ANONYMOUS",
    "listener.security.protocol.map": "CLIENT:SASL_PLAINTEXT,REPLICATION:PLAINTEXT,CONTROLLER:PLAINTEXT",
}


class SaslBroker(Broker):
    """Begins each connection with the frames of `greeting`."""

    def __init__(self, port, greeting):
        super().__init__(port)
        self.greeting = greeting

    def send(self, frame):
        for first in [] if self.wire else self.greeting:
            super().send(first)
            assert self.receive(TIMEOUT_S) != HUNG_UP
        super().send(frame)


def log_in(pair, user, messages=2):
    """Uses new connections, on which so many of the two messages of PLAIN were sent."""
    greeting = [
        pair.codec.request("SaslHandshake", 1, dict(mechanism="PLAIN")),
        pair.codec.request("SaslAuthenticate", 2, dict(auth_bytes=f"\0{user}\0secret")),
    ]
    pair.brokers = [SaslBroker(broker.port, greeting[:messages]) for broker in pair.brokers]


def sample(pair, api, version, ids):
    """A request that names an open and a closed resource in each list of them, and that changes little if it is allowed."""
    transactional = lambda _: batch(producer=(999_999, 0), sequence=0, transactional=True)
    values = dict(
        groupId="open", transactionalId="open", producerId=999_999, acks=-1, records=batch(), replica_id=-1, timestamp=-1, timeout_ms=30_000,
        validate_only=True, member_id="stranger", generation_id=5, generation_id_or_member_epoch=5, member_epoch=5, session_timeout_ms=30_000,
        transaction_timeout_ms=60_000, protocol_type="other", protocol_name="p", key="open", coordinator_keys=NAMES, partition_max_bytes=1,
        num_partitions=1, replication_factor=1, count=2, brokerId=77, voter_id=77, mechanism="PLAIN", feature="group.version", max_version_level=1,
        client_software_name="oracle", client_software_version="1", cursor=None, topology=None, assignments=[], configs=[], configuration_keys=["retention.ms"],
        resources=[dict(resource_type=kind, resource_name=name, configuration_keys=["unknown"]) for kind, name in [(2, "open"), (2, "closed"), (32, "open"), (32, "closed"), (16, "any")]],
        resource_type_filter=TOPIC, pattern_type_filter=3, operation=READ, permission_type=3, resource_name_filter="none", resource_type=CLUSTER,
        resource_name="invalid", resource_pattern_type=3, forgotten_topics_data=[], resource_types=[2], entity_type="user", entity_name="any", ops=[],
        match_type=2, match=None, upsertions=[], deletions=[dict(name="stranger", mechanism=1)], states_filter=[], types_filter=[], state_filters=[],
        producer_id_filters=[], response_partition_limit=100, path="/nowhere", replicas=None, listeners=[], markers=[dict(producer_id=999_999, topics=[dict(name="missing", partition_indexes=[0])])],
    ) | {
        "CreateTopics": dict(topics=[dict(name=f"{name}-new", num_partitions=1, replication_factor=1) for name in NAMES]),
        "CreatePartitions": dict(assignments=None),
        "DeleteTopics": dict(topic_names=["open-missing", "closed-missing"], topics=[dict(name=f"{name}-missing") for name in NAMES] + [dict(name=None, topic_id=uuid.UUID(int=7))]),
        "Metadata": dict(topic_id=uuid.UUID(int=0)),
        "InitProducerId": dict(transactionalId=None, producerId=-1) if version % 2 == 0 else dict(producerId=-1, transaction_timeout_ms=0),
        "Produce": dict(records=transactional(0)) if version == 11 else {},
        "FindCoordinator": dict(key_type=2 if version == 6 else version % 2),
        "OffsetFetch": dict(member_id=None, member_epoch=-1),
        "ConsumerGroupHeartbeat": dict(topic_partitions=None),
        "StreamsGroupHeartbeat": dict.fromkeys(["active_tasks", "standby_tasks", "warmup_tasks", "user_endpoint", "client_tags", "task_offsets", "task_end_offsets"]),
        "AddRaftVoter": dict(cluster_id="another"),
        "RemoveRaftVoter": dict(cluster_id="another"),
        "DescribeQuorum": dict(topics=[]),
        "DescribeLogDirs": dict(topics=[]),
        "AlterPartitionReassignments": dict(topics=[dict(name="missing", partitions=[dict(replicas=None)])]),
        "ListPartitionReassignments": dict(topics=[dict(name="open", partition_indexes=[0])]),
    }.get(api, {})

    def value(field, name):
        if field.name in values:
            return values[field.name]
        if field.fields:
            names = NAMES if any(one.entity in ("topicName", "groupId") or one.name == "topic_id" for one in field.fields) else [name]
            return [struct(field.fields, one) for one in names]
        if field.is_list:
            return NAMES if field.entity in ("topicName", "groupId", "transactionalId") else [0] if field.kind == "int32" else []
        if field.entity in ("topicName", "groupId") or field.name == "topic_id":
            return ids[name] if field.name == "topic_id" else name
        return values.get(field.entity, field.name.endswith("authorized_operations") or field.default)

    def struct(fields, name):
        return {field.name: value(field, name) for field in fields if field.tag is None}

    return struct(pair.codec.layout(f"{api}Request", version)[0], "open")


def apis(pair):
    """Each API that both have, with its versions."""
    names = [name.split("/")[-1].removesuffix("Request.json") for name in pair.codec.jar.namelist() if name.endswith("Request.json")]
    versions = {name: pair.versions.get(pair.codec.schema(f"{name}Request")["apiKey"]) for name in names}
    return {name: known for name, known in versions.items() if known}


def prepare(pair):
    """Creates the topics, offsets, transactional ids and ACLs, and returns the ids of the topics."""
    pair.wait("Metadata", 12, lambda answer: answer["brokers"], topics=[])
    ids = {name: steps.create(pair, name) for name in NAMES}
    steps.until_coordinators(pair)
    pair.wait("OffsetFetch", 7, lambda answer: answer["error_code"] == 0, group_id="any", topics=None)
    pair.wait("InitProducerId", 4, lambda answer: answer["error_code"] == 0, transactional_id="first", transaction_timeout_ms=steps.LONG_MS)
    for name in NAMES:
        pair.ask("OffsetCommit", 8, group_id=name, topics=[dict(name=topic, partitions=[dict(committed_offset=1)]) for topic in NAMES])
        pair.ask("InitProducerId", 4, transactional_id=name, transaction_timeout_ms=steps.LONG_MS)
    pattern = lambda kind: dict(resource_name="kafka-cluster", resource_pattern_type=3) if kind == CLUSTER else dict(resource_name="open", resource_pattern_type=4)
    acl = lambda n, kind, operation: dict(resource_type=kind, principal=f"User:u{n}", host="*", operation=operation, permission_type=3) | pattern(kind)
    pair.ask("CreateAcls", 3, creations=[acl(n, *one) for n, grants in enumerate(GRANTS) for one in grants])
    steps.until_applied(pair)
    return ids


def admin_requests():
    """Requests of the super user that manage ACLs and credentials."""
    acl = dict(resource_type=TOPIC, resource_name="x", resource_pattern_type=3, principal="User:x", host="*", operation=READ, permission_type=2)
    changes = [{}, {}, dict(resource_name="*"), dict(resource_pattern_type=4), dict(resource_name=""), dict(principal="x"), dict(host=""), dict(resource_type=CLUSTER)]
    changes += [dict(host=host) for host in ("10.0.0.0/8", "10.0.0.0/33", "::1/64", "x/1")] + [dict(operation=15), dict(resource_type=7)]
    yield "CreateAcls", 3, dict(creations=[acl | change for change in changes])
    anything = dict(resource_type_filter=1, resource_name_filter=None, principal_filter="User:x", host_filter=None, operation=1, permission_type=1)
    for pattern in (1, 2, 3, 4):
        for name in (None, "x", "xy", "*"):
            yield "DescribeAcls", 3, anything | dict(pattern_type_filter=pattern, resource_name_filter=name)
    yield "DeleteAcls", 3, dict(filters=[anything | dict(pattern_type_filter=pattern) for pattern in (4, 1)])
    user = lambda name, mechanism=1, iterations=4096: dict(name=name, mechanism=mechanism, iterations=iterations, salt=b"s", salted_password=b"p")
    upsertions = [user("a"), user("b", 2, 16384), user("c"), user("c", 2), user(""), user("d", 0), user("e", 1, 4095), user("f", 1, 16385)]
    yield "AlterUserScramCredentials", 0, dict(upsertions=upsertions, deletions=[user("g")])
    for users in (None, [], ["a", "g"], ["a", "a"]):
        yield "DescribeUserScramCredentials", 0, dict(users=users and [dict(name=name) for name in users])
    yield "AlterUserScramCredentials", 0, dict(deletions=[user("a"), user("b", 2)])


def compare(pair, ids):
    """Returns the differences."""
    found = []
    pair.begin(TIMEOUT_S)

    def ask(who, api, version, fields):
        try:
            with contextlib.suppress(Parted):
                pair.ask(api, version, who, **fields)
        except Differs as difference:
            found.append(f"{difference}\n    {pair.said[-1]}")

    for api, version, fields in admin_requests():
        ask("as super user", api, version, fields)
        steps.until_applied(pair)
    for api, versions in apis(pair).items():
        for messages, who in enumerate(["before SaslHandshake", "after SaslHandshake"]):
            log_in(pair, None, messages)
            ask(who, api, versions[-1], sample(pair, api, versions[-1], ids))
    for n, grants in enumerate(GRANTS):
        log_in(pair, f"u{n}")
        for api, versions in apis(pair).items():
            for version in sorted({versions[0], *versions[-3:]}) if grants else versions:
                ask(f"with ACLs {grants}", api, version, sample(pair, api, version, ids))
        everything = [("Metadata", 12, dict(topics=None)), ("DescribeTopicPartitions", 0, {}), ("OffsetFetch", 10, dict(groups=[dict(group_id="open", topics=None)]))]
        by_id = [(api, version, dict(topics=[dict(name=None, topic_id=ids[name]) for name in names], timeout_ms=30_000)) for api, version, names in [("Metadata", 12, NAMES), ("DeleteTopics", 6, NAMES[1:])]]
        for api, version, fields in everything + by_id[: 1 + ((CLUSTER, DELETE) not in grants)]:
            ask(f"with ACLs {grants}", api, version, fields)
    return found


@contextlib.contextmanager
def ours(kafkasim):
    with tempfile.NamedTemporaryFile("w") as file:
        file.write(clusters.properties(SECURITY))
        file.flush()
        with clusters.ours(kafkasim, "--brokers=1", f"--security={file.name}") as port:
            yield port


def main():
    parser = argparse.ArgumentParser("sim/interop/run security")
    parser.add_argument("--jars", type=Path)
    parser.add_argument("--kafkasim")
    given = parser.parse_args()
    with clusters.secured_kafka(given.jars, SECURITY) as real, ours(given.kafkasim) as own:
        pair = oracle.connect(given.jars, (real, own), lambda pair: log_in(pair, "admin"))
        differences = compare(pair, prepare(pair))
    print(f"{pair.asked.total()} exchanges in {len(pair.asked)} APIs, with {len(GRANTS)} sets of permissions")
    sys.exit("\n".join(differences) or None)


if __name__ == "__main__":
    main()
