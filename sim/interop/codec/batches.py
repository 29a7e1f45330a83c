"""Record batches (v2, KIP-98) through kafka-python's codec and ours, uncompressed and with each compression."""

from kafka.errors import KafkaError
from kafka.record import MemoryRecords, MemoryRecordsBuilder

from ours import Refused, read_debug, spelling

CODECS = {0: "none", 1: "gzip", 2: "snappy", 3: "lz4", 4: "zstd"}
CASES = 300
"""Of each codec."""

LEADER = {"base_offset": 1_000, "leader_epoch": 7}
"""What `codec_echo` stamps into a batch."""

HEADER = [
    "base_offset", "leader_epoch", "crc", "attributes", "last_offset_delta", "max_timestamp", "producer_id",
    "producer_epoch", "base_sequence",
]
"""Fields that both give the same name."""

PRODUCERS = [
    {},
    {"producer_id": 2**63 - 1, "producer_epoch": 2**15 - 1, "base_sequence": 2**31 - 1},
    {"producer_id": 0, "producer_epoch": 0, "base_sequence": 0, "transactional": True},
]
TIMES = [0, 1, 1_700_000_000_000, 2**62 - 1]
FIELDS = [None, b"", b"\0", "注文".encode(), bytes(range(256)), b"again and " * 500]
HEADER_KEYS = ["", "h", "h", "ключ"]


def check(ours, draw):
    """Failures, and how many batches were sent."""
    failures = []
    for codec, name in CODECS.items():
        for _ in range(CASES):
            try:
                found = there_and_back(ours, codec, draw)
            except (Refused, KafkaError) as error:
                found = [repr(error)]
            if found:
                failures.append(f"batch with compression {name}: " + "\n    ".join(found))
                break
    return failures, CASES * len(CODECS)


def there_and_back(ours, codec, draw):
    """Sends one batch as a producer does. Returns what did not come out as it went in."""
    sent = [generate_record(draw) for _ in range(draw.randrange(1, 9))]
    builder = MemoryRecordsBuilder(magic=2, compression_type=codec, batch_size=2**20, **draw.choice(PRODUCERS))
    for record in sent:
        builder.append(*record)
    builder.close()
    batch = bytes(builder.buffer())

    header, stamped = ours.ask("stamp", batch)
    header, original, stamped = read_debug(header), read_one(batch), read_one(bytes.fromhex(stamped))
    found = []
    for name in HEADER:
        read, written = header[spelling(name)], getattr(stamped, name)
        if read != getattr(original, name):
            found.append(f"ours read {name} {read}")
        if written != LEADER.get(name, read):
            found.append(f"ours wrote {name} {written}")
    found += compare("a stamped batch", sent, stamped, LEADER["base_offset"])
    if original.compression_type == 0:
        records, rebuilt = ours.ask("records", batch)
        if [as_sent(record) for record in read_debug(records)] != sent:
            found.append(f"ours read {records:.300}\n    instead of {sent!r:.300}")
        found += compare("a batch of ours", sent, read_one(bytes.fromhex(rebuilt)), 0)
    return found


def generate_record(draw):
    """Timestamp, key, value and headers."""
    headers = [(draw.choice(HEADER_KEYS), draw.choice(FIELDS)) for _ in range(draw.choice([0, 0, 1, 3]))]
    return draw.choice(TIMES), draw.choice(FIELDS), draw.choice(FIELDS), headers


def read_one(batch):
    """The only batch of these bytes, as kafka-python reads it."""
    (only,) = MemoryRecords(batch)
    return only


def as_sent(record):
    """A record as our `Debug` shows it."""
    headers = [(bytes(key).decode(), as_bytes(value)) for key, value in record["headers"]]
    return record["timestamp"], as_bytes(record["key"]), as_bytes(record["value"]), headers


def as_bytes(numbers):
    """Bytes, or nothing."""
    return None if numbers is None else bytes(numbers)


def compare(what, sent, batch, base_offset):
    """`batch` must hold what was sent, from `base_offset` on."""
    if not batch.validate_crc():
        return [f"{what} has a wrong checksum"]
    found = [(record.offset, (record.timestamp, record.key, record.value, record.headers)) for record in batch]
    expected = list(enumerate(sent, base_offset))
    return [] if found == expected else [f"{what} has {found!r:.300}\n    instead of {expected!r:.300}"]
