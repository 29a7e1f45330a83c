"""Says the same to Kafka and to ours, and compares their answers field by field."""

import collections
import fnmatch
import re
import select
import socket
import time
import uuid

from records import of_producer

IDENTITIES = {"topic_id", "member_id", "leader", "producer_id", "session_id"}
"""Each cluster makes up its own. Conversations use Kafka's, and ours is told what stands for them."""

OWN = IDENTITIES | {
    "cluster_id", "controller_id", "port", "log_dir", "client_host", "batch_index_error_message", "finalized_features_epoch", "documentation",
    "timestamp", "last_timestamp", "log_append_time_ms", "transaction_start_time_ms",
}
"""It counts whether there is one."""

NAMES = ("name", "topic", "resource_name", "group_id", "transactional_id", "key", "entity_name")
KEYS = (*NAMES, "entity_type", "resource_type", "api_key", "partition_index", "partition", "index", "node_id", "broker_id", "subtopology_id", "status_code", "user")
ORDERED = {"synonyms", "replica_nodes", "isr_nodes", "replicas"}
MAY_WAIT = {"JoinGroup", "SyncGroup"}
HUNG_UP, WAITS = "hangs up", "waits"
TIMEOUT_S = 120
UNKNOWN_ID = uuid.UUID(int=7)
"""The id of no topic."""


class Differs(Exception):
    """The answers differ, and no row of the table says why."""


class Parted(Exception):
    """One has refused what the other has done, for a reason in the table: from now on their states differ."""


class Broker:
    def __init__(self, port):
        self.port, self.wire, self.waiting = port, None, collections.deque(maxlen=100)

    def send(self, frame):
        self.wire = self.wire or socket.create_connection(("127.0.0.1", self.port), TIMEOUT_S)
        self.wire.sendall(len(frame).to_bytes(4, "big") + frame)

    def receive(self, within_s):
        wire, self.wire = self.wire, None
        if not select.select([wire], [], [], within_s)[0]:
            self.waiting.append(wire)
            return WAITS
        try:
            with wire.makefile("rb") as reader:
                frame = reader.read(int.from_bytes(reader.read(4), "big"))
        except ConnectionError:
            return HUNG_UP
        self.wire = wire if frame else None
        return frame or HUNG_UP


class Pair:
    def __init__(self, codec, ports, table):
        self.codec, self.brokers, self.table = codec, [Broker(port) for port in ports], table
        self.stands_for, self.asked, self.explained, self.conversations = {}, collections.Counter(), collections.Counter(), 0
        self.begin(0)

    def begin(self, quiet_s):
        """A conversation with names of its own. Who has not answered a member within `quiet_s` is taken to wait for the others."""
        self.conversations += 1
        self.prefix, self.quiet_s, self.said = f"c{self.conversations}-", quiet_s, []
        self.before_request, self.situation = lambda: None, ""

    def both(self, api, version, fields, spoil=bytes):
        for broker, told in zip(self.brokers, (fields, self._translated(fields))):
            broker.send(spoil(self.codec.request(api, version, told)))
        frames = [broker.receive(self.quiet_s if api in MAY_WAIT else TIMEOUT_S) for broker in self.brokers]
        return [frame if isinstance(frame, str) else self.codec.response(api, version, frame) for frame in frames]

    def wait(self, api, version, is_there, **fields):
        """Asks until both answers are what it waits for."""
        end = time.monotonic() + TIMEOUT_S
        while not all(map(is_there, answers := self.both(api, version, fields))):
            assert time.monotonic() < end, f"{api} {fields}: {answers}"
            time.sleep(0.002)

    def ask(self, api, version, about="", spoil=bytes, **fields):
        """Kafka's answer. Raises `Differs` and `Parted`."""
        self.before_request()
        question = f"{api} v{version} {about}".strip() + self.situation
        real, ours = self.both(api, version, fields, spoil)
        self.said.append(f"{question} {fields}\n      Kafka: {real!s:.900}\n      ours:  {ours!s:.900}")
        self.asked[api] += 1
        self.check_differences(question, self._differences(real, ours, "answer", ""), fields)
        return real

    def check_differences(self, question, differences, fields=""):
        has_parted = False
        for difference in list(differences):
            row = next((row for row in self.table if _matches(f"{question} {fields}", row.questions) and _matches(difference, row.answers)), None)
            if not row:
                raise Differs(f"{question}: {difference}")
            self.explained[row] += 1
            has_parted |= row.parts == "parts"
        if has_parted:
            raise Parted

    def _translated(self, value, name=""):
        if isinstance(value, dict):
            return {name: self._translated(inner, name) for name, inner in value.items()}
        if isinstance(value, list):
            return [self._translated(item, name) for item in value]
        if name == "records" and value and len(value) > 61:
            return of_producer(value, lambda producer: self._translated(producer, "producer_id"))
        kind = next((kind for kind in IDENTITIES if kind in name), None)
        return self.stands_for.get((kind, value), value) if kind else value

    def _differences(self, real, ours, path, name):
        """Each as `path: Kafka's / ours`."""
        if isinstance(real, dict) and isinstance(ours, dict) and real.keys() == ours.keys():
            if real.get("error_code") != ours.get("error_code"):
                real = dict(error_code=real["error_code"])
            for name in real:
                yield from self._differences(real[name], ours[name], f"{path}.{name}", name)
        elif isinstance(real, list) and isinstance(ours, list):
            real, ours = self._keyed(real, name), self._keyed(ours, name)
            for key in real | ours:
                yield from self._differences(real.get(key, "absent"), ours.get(key, "absent"), f"{path}[{key}]", name)
        elif _general(real, name) != _general(ours, name):
            is_shorter = name == "records" and real and ours and len(ours) < len(real)
            yield f"{path}: {_general(real, name)!s:.60} / {_general(ours, name)!s:.60}{' (shorter)' if is_shorter else ''}"
        elif name in IDENTITIES:
            self.stands_for.setdefault((name, real), ours)

    def _keyed(self, items, name):
        """By what names them, since Kafka lists most in the order of a hash table; without those of other conversations."""
        if name in ORDERED:
            return dict(enumerate(items))
        keyed = {}
        for item in sorted(items, key=lambda item: str(_general(item, name))):
            key = _key(item)
            if name == "responses" and key in keyed and "partitions" in item:  # Kafka may name a topic again for those that it refuses.
                keyed[key] = item | dict(partitions=keyed[key]["partitions"] + item["partitions"])
            elif set(re.findall(r"\bc\d+-", key)) <= {self.prefix}:
                while key in keyed:
                    key += "'"
                keyed[key] = item
        return keyed


def _key(item):
    if not isinstance(item, dict):
        return str(item)
    if item.get("topic_id") == UNKNOWN_ID:
        return "nobody"
    return " ".join([str(item[name]) for name in KEYS if name in item] + sorted(map(_key, item.get("entity", ()))))


def _matches(text, patterns):
    return any(fnmatch.fnmatchcase(text, pattern.replace("[", "[[]")) for pattern in patterns.split(" | "))


def _general(value, name):
    """Without identities, times and wording."""
    if name in ("error_message", "acknowledge_error_message", "status_detail") or name == "aborted_transactions" and not value:
        return None
    if name in OWN:
        return value not in (None, "", -1, uuid.UUID(int=0)) and (name, value) != ("session_id", 0)
    if isinstance(value, dict):
        return {name: _general(inner, name) for name, inner in value.items()}
    if isinstance(value, list):
        return sorted((_general(item, name) for item in value), key=str)
    return len(value or b"") if name == "records" else value
