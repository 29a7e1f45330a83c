"""Asks a broker through kafka-python's codec, and notes its answers without identities, times and wording."""

import socket
import time

from kafka.protocol import admin, consumer, metadata, producer

MESSAGES = {name: getattr(room, name) for room in (admin, consumer, metadata, producer) for name in room.__all__}

OWN = {"topic_id", "cluster_id", "port", "member_id", "leader", "error_message", "batch_index_error_message"}
"""Each cluster has its own: it counts whether there is one."""

COUNTED = {"producer_id", "timestamp", "log_append_time_ms", "transaction_start_time_ms"}
"""The same where -1 means none."""

PATIENCE_S = 120


class Peer:
    def __init__(self, port):
        self.port, self.answers = port, {}
        self.wait("Metadata", 12, lambda answer: answer["brokers"], topics=[])

    def call(self, api, version, **fields):
        """The answer as dictionaries and lists; None if the broker hangs up."""
        request_class, response_class = MESSAGES[f"{api}Request"], MESSAGES[f"{api}Response"]
        request = request_class(version=version, **_built(fields, request_class._struct))
        request.with_header(correlation_id=1)
        try:
            with socket.create_connection(("127.0.0.1", self.port), PATIENCE_S) as wire, wire.makefile("rb") as reader:
                wire.sendall(request.encode(header=True, framed=True))
                size = reader.read(4)
                frame = size + reader.read(int.from_bytes(size, "big"))
        except ConnectionError:
            return None
        if not frame:
            return None
        return _plain(response_class.decode(frame, version=version, header=True, framed=True), response_class._struct, version)

    def wait(self, api, version, is_there, **fields):
        """Asks until the answer is what it waits for."""
        end = time.monotonic() + PATIENCE_S
        while not ((answer := self.call(api, version, **fields)) and is_there(answer)):
            assert time.monotonic() < end, f"{api} {fields}: {answer}"
            time.sleep(0.02)
        return answer

    def ask(self, about, api, version, **fields):
        """A call whose answer is compared."""
        return self.note(f"{api} v{version}, {about}", self.call(api, version, **fields))

    def note(self, question, answer):
        assert question not in self.answers, question
        self.answers[question] = _general(answer)
        return answer


def _built(values, struct):
    fields = {field.name: field for field in struct._fields}

    def built(value, field):
        if value is None or not field.is_struct_array():
            return value
        return [field.array_of.data_class(**_built(item, field.array_of)) for item in value]

    return {name: built(value, fields[name]) for name, value in values.items()}


def _plain(message, struct, version):
    def plain(value, field):
        if value is not None and field.is_struct_array():
            return [_plain(item, field.array_of, version) for item in value]
        return _plain(value, field, version) if value is not None and field.is_struct() else value

    fields = [field for field in struct._fields if field.min_version <= version <= field.max_version]
    return {field.name: plain(getattr(message, field.name), field) for field in fields}


def _general(value, name=""):
    if name in OWN or name in COUNTED:
        return value >= 0 if name in COUNTED else bool(value)
    if isinstance(value, dict):
        return {name: _general(inner, name) for name, inner in value.items() if inner is not None or name in OWN}
    if isinstance(value, (list, set)):
        return [_general(item) for item in (sorted(value) if isinstance(value, set) else value)]
    return len(value) if isinstance(value, (bytes, memoryview)) else value
