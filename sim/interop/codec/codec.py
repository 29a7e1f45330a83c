"""kafka-python's codec against ours: every message and version that both know, with generated values.

1. kafka-python writes it, ours reads it: each field must have its value, or the schema's default.
2. Ours writes what it has read, kafka-python reads it: each field must have its value again.

Usage: codec.py PATH_OF_CODEC_ECHO [SEED]
"""

import random
import struct
import sys

from kafka.protocol import admin, consumer, metadata, producer, sasl
from kafka.protocol.api_key import ApiKey

import batches
from ours import Ours, Refused, read_debug
from values import differences, make, plain

CASES = 25
"""Of each message in each version."""

NO_SCHEMA = {
    # Between nodes only: no client has them.
    "Vote", "BeginQuorumEpoch", "EndQuorumEpoch", "FetchSnapshot", "AlterPartition", "BrokerRegistration",
    "BrokerHeartbeat", "AllocateProducerIds", "UpdateRaftVoter", "AssignReplicasToDirs",
    "LeaderAndIsr", "StopReplica", "UpdateMetadata", "ControlledShutdown",
    # Operations that its admin client does not have.
    "AddRaftVoter", "RemoveRaftVoter", "UnregisterBroker",
    # KIP-848, KIP-1071: it speaks the classic group protocol only.
    "ConsumerGroupHeartbeat", "ConsumerGroupDescribe", "StreamsGroupHeartbeat", "StreamsGroupDescribe",
    # KIP-932: it has no share consumer.
    "ShareGroupHeartbeat", "ShareGroupDescribe", "ShareFetch", "ShareAcknowledge", "DescribeShareGroupOffsets",
    "AlterShareGroupOffsets", "DeleteShareGroupOffsets", "InitializeShareGroupState", "ReadShareGroupState",
    "WriteShareGroupState", "DeleteShareGroupState", "ReadShareGroupStateSummary",
}
"""APIs of ours that kafka-python has no schema for."""

FIXED = {
    # It reads every answer with an error in the layout of version 0. Kafka writes that layout for one error only,
    # UNSUPPORTED_VERSION (KIP-511; `ApiVersionsRequest.getErrorResponse`).
    "ApiVersionsResponse": {"error_code": 0},
}
"""Fields whose values kafka-python itself gets wrong, and a value with which it does not."""

RENAMED = {"TxnOffsetCommitRequest": {"generationid": "generationidormemberepoch"}}
"""Fields that have another name in Kafka 4.4 than in kafka-python's schemas."""

NEWER_TAG, NEWER_VALUE = 100, b"new"
"""A tagged field of a future version: kept by both (KIP-482)."""


def messages():
    """kafka-python's classes by API key: request and response."""
    classes = {}
    for room in (admin, consumer, metadata, producer, sasl):
        for name in room.__all__:
            if name.endswith(("Request", "Response")) and not name.startswith("SaslBytes"):  # Bare tokens have no header.
                message_class = getattr(room, name)
                classes.setdefault(message_class.API_KEY, []).append(message_class)
    return classes


def there_and_back(ours, message_class, version, spoken, draw):
    """Sends one message through both codecs. Returns what did not come out as it went in."""
    schema = message_class._struct
    message = make(message_class, schema, version, draw, FIXED.get(message_class.name, {}))
    message.with_header(correlation_id=draw.getrandbits(31))
    frame = message.encode(header=True, framed=True)
    is_newer = message_class.flexible_version_q(version) and not schema.tagged_fields(version)._fields
    if is_newer:
        frame = with_newer_field(frame)
    case = ["request"] if message_class.is_request() else ["response", message_class.API_KEY, version]
    debug, again = ours.ask(*case, frame)
    read = read_debug(debug)
    decoded = message_class.decode(bytes.fromhex(again), version=version, header=True, framed=True)
    for theirs, current in RENAMED.get(message_class.name, {}).items():
        read[theirs] = read[current]
    expected = plain(message, schema, spoken)
    found = [f"ours read {difference}" for difference in differences(expected, read)]
    found += [f"ours wrote {difference}" for difference in differences(expected, plain(decoded, schema, spoken))]
    if decoded.header.correlation_id != message.header.correlation_id:
        found.append("ours wrote another correlation id")
    if is_newer and decoded.unknown_tags != {f"_{NEWER_TAG}": NEWER_VALUE}:
        found.append(f"ours wrote the unknown tagged fields {decoded.unknown_tags}")
    return found


def with_newer_field(frame):
    """`frame` ends with the number of the message's tagged fields, 0."""
    tagged = bytes([1, NEWER_TAG, len(NEWER_VALUE)]) + NEWER_VALUE
    return struct.pack(">i", len(frame) - 5 + len(tagged)) + frame[4:-1] + tagged


def check_messages(ours, seed):
    """The first failure of each message in each version, and how many messages were sent."""
    classes, apis = messages(), read_debug(ours.ask("apis")[0])
    unknown = {ApiKey(key).name for key, _, _ in apis if key not in classes}
    failures = [] if unknown == NO_SCHEMA else [f"NO_SCHEMA is out of date: {sorted(unknown ^ NO_SCHEMA)}"]
    sent = 0
    for key, low, our_highest in apis:
        for message_class in classes.get(key, []):
            high = min(our_highest, message_class.max_version)
            for version in range(low, high + 1):
                draw = random.Random(f"{seed} {message_class.name} {version}")
                for _ in range(CASES):
                    sent += 1
                    try:
                        found = there_and_back(ours, message_class, version, (low, high), draw)
                    except (Refused, struct.error, IndexError, ValueError) as error:
                        found = [repr(error)]
                    if found:
                        failures.append(f"{message_class.name} v{version}: " + "\n    ".join(found[:3]))
                        break
    return failures, sent


def main():
    """Exits with 1 if the codecs disagree."""
    ours, seed = Ours(sys.argv[1]), int(sys.argv[2]) if len(sys.argv) > 2 else 1
    failures, message_count = check_messages(ours, seed)
    more, batch_count = batches.check(ours, random.Random(seed))
    failures += more
    for failure in failures:
        print(failure)
    print(f"codec oracle, seed {seed}: {message_count} messages, {batch_count} batches, {len(failures)} disagreements")
    sys.exit(1 if failures else 0)


if __name__ == "__main__":
    main()
