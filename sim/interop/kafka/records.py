"""Record batches, made by kafka-python."""

import struct
import time

from kafka.record.default_records import DefaultRecordBatchBuilder
from kafka.record.util import calc_crc32c

CODECS = {"none": 0, "gzip": 1, "snappy": 2, "lz4": 3, "zstd": 4}


def batch(keys=(b"k",), ahead_ms=(), codec=0, producer=(-1, -1), sequence=-1, transactional=False):
    builder = DefaultRecordBatchBuilder(2, codec, transactional, *producer, sequence, 1 << 20)
    now = int(time.time() * 1000)
    for offset, key in enumerate(keys):
        builder.append(offset, now + (ahead_ms[offset] if ahead_ms else 0), key, b"v" * 200, [])
    return bytes(builder.build())


def labelled(records, attributes):
    """The same batch with other attributes."""
    return _changed(records, 21, struct.pack(">h", attributes))


def of_producer(records, other):
    """The same batch with `other(id)` for its producer's id."""
    (producer,) = struct.unpack_from(">q", records, 43)
    return records if other(producer) == producer else _changed(records, 43, struct.pack(">q", other(producer)))


def _changed(records, at, content):
    rest = records[21:at] + content + records[at + len(content):]
    return records[:17] + struct.pack(">I", calc_crc32c(rest)) + rest
