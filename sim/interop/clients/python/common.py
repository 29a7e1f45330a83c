"""What the Python clients share: how conversations are held, and what must be true of records."""

import collections
import sys
import threading
import time
import traceback
from concurrent.futures import ThreadPoolExecutor

SERVERS = sys.argv[1]
"""`bootstrap.servers`"""
STORM = "storm"
"""The topic by which clients and faults agree: see `storm.toml`."""
TIMEOUT = 60
"""Seconds after which something has not happened."""
COMPRESSIONS = ["none", "gzip", "snappy", "lz4", "zstd"]
LARGEST_VALUE = 1_048_516
"""Bytes, alone in a record alone in a batch, which then has Kafka's `max.message.bytes`: 1,048,588."""
KEYS = 7
A_MOMENT = 1_600_000_000_000
"""Some time, in milliseconds since 1970."""


def expect(what, expected, came):
    """Fails with both sides unless they are equal."""
    if expected != came:
        raise AssertionError(f"{what}: expected {short(expected)}, came {short(came)}")


def short(value):
    text = repr(value)
    return text if len(text) <= 300 else f"{text[:300]}... ({len(text)} characters)"


def until(what, expected, ask, timeout=TIMEOUT):
    """Asks until the answer is the expected one."""
    deadline = time.monotonic() + timeout
    while (came := ask()) != expected:
        if time.monotonic() > deadline:
            expect(f"{what}, after {timeout} s", expected, came)
        time.sleep(0.02)


def refused(what, expected, call, reason=lambda error: type(error).__name__):
    """The call must fail, for the expected reason."""
    try:
        came = f"no refusal but {short(call())}"
    except Exception as error:
        came = reason(error)
    expect(what, expected, came)


def key_of(number):
    return b"key %d" % (number % 7)


def expect_kept(count, read):
    """Every number below `count` is in the log once, and those of a key in their order. `read`: partition, offset, value."""
    numbers = [int(value) for _, _, value in sorted(read)]
    expect("numbers lost", [], sorted(set(range(count)) - set(numbers)))
    expect("numbers written twice", [], [n for n, times in collections.Counter(numbers).items() if times > 1])
    for key in range(KEYS):
        of_key = [number for number in numbers if number % KEYS == key]
        expect(f"order of key {key}", sorted(of_key), of_key)


def compressions(topic, write, read):
    """Every codec. `write` and `read` are those of `contents`."""
    expected = [f"{codec} {number}".encode() * 20 for codec in COMPRESSIONS for number in range(50)]
    for place, codec in enumerate(COMPRESSIONS):
        records = [{"value": value} for value in expected[place * 50 :][:50]]
        write(topic, records, compression_type=None if codec == "none" else codec)
    expect("values", expected, [record.value for record in read(topic, 250)])


def contents(topic, write, read):
    """What there is besides values. `write(topic, records)` takes the keyword arguments of `send`, `read(topic, count)` returns records."""
    headers = [("same", b"1"), ("same", b"2"), ("empty", b"")]
    write(
        topic,
        [
            {"key": b"k", "value": b"v", "headers": headers, "timestamp_ms": A_MOMENT},
            {"key": b"k", "value": None, "timestamp_ms": A_MOMENT + 1},
            {"key": None, "value": b"", "timestamp_ms": A_MOMENT + 2},
        ],
    )
    came = [(r.key, r.value, list(r.headers), r.timestamp) for r in read(topic, 3)]
    expected = [(b"k", b"v", headers, A_MOMENT), (b"k", None, [], A_MOMENT + 1), (None, b"", [], A_MOMENT + 2)]
    expect("records", expected, came)


def transactions(write, join, committed, everything):
    """Twenty records are copied in transactions, and a group's offsets with them: each is there once, whatever was aborted.

    `write(records)` fills the source, `join()` makes a member of the group that copies: `copy(count, is_commit)`, `close()`. `committed(count)` and
    `everything(count)` return the first values of the copy for who reads only what is committed, and for others."""
    numbers = [b"%d" % number for number in range(20)]
    write([{"value": number} for number in numbers])
    first = join()
    first.copy(10, True)
    first.copy(10, False)
    first.close()
    second = join()
    second.copy(10, True)
    second.close()
    expect("committed", numbers, committed(20))
    expect("everything", numbers + numbers[10:], everything(30))


def weather(partitions, send, flush, *groups):
    """Writes numbers until the storm is over, while groups read them, each until it has them all.

    `partitions()` are those of the storm. `send(key, value)` writes, `flush()` returns when all of it is acknowledged. A group is a function that makes its next member:
    `poll()` returns records (partition, offset, value), `commit()` the offsets by partition that it committed, `close()` leaves."""

    def write():
        count = 0
        while not over.is_set():
            send(b"key %d" % (count % KEYS), b"%d" % count)
            count += 1
            time.sleep(0.002)
        flush()
        return count

    def follow(join):
        read, committed = set(), {}
        has_all = lambda: writing.done() and len(read) >= writing.result()
        while not has_all():
            committed = take_a_turn(join(), committed, read, has_all)
        expect_kept(writing.result(), read)

    over = threading.Event()
    with ThreadPoolExecutor() as pool:
        writing = pool.submit(write)
        following = [pool.submit(follow, join) for join in groups]
        try:
            # The faults begin when the slowest client has started, which takes a JVM 40 s on a busy machine.
            until("partitions of the storm", 2, lambda: attempt(partitions), 2 * TIMEOUT)
        finally:
            over.set()
        for group in following:
            group.result()


def take_a_turn(member, committed, read, has_all):
    """A member goes on where the one before it has committed, reads a thousand records, commits and leaves."""
    begins, count, now, deadline = {}, 0, None, time.monotonic() + TIMEOUT
    while now is None:
        expect("is reading for too long", False, time.monotonic() > deadline)
        for record in member.poll():
            begins.setdefault(record[0], record[1])
            read.add(record)
            count += 1
        if count >= 1000 or has_all():
            now = attempt(member.commit)
    member.close()
    expect("where the group goes on", {partition: committed.get(partition, 0) for partition in begins}, begins)
    return {**committed, **now}


def attempt(call):
    """The result, or None: in a storm much fails the first time."""
    try:
        return call()
    except Exception:
        return None


def converse(client, fault_free, storm):
    """Holds all conversations, a few at a time. The process fails if one of them does."""

    def hold(what, conversation):
        began = time.monotonic()
        try:
            conversation()
            print(f"ok  {client}: {what} ({time.monotonic() - began:.1f} s)", flush=True)
            return True
        except Exception as error:
            trace = traceback.format_exc()
            print(f"FAILED  {client}: {what}: {type(error).__name__}: {error}\n{trace}", flush=True)
            return False

    with ThreadPoolExecutor(4) as pool:
        held = list(pool.map(hold, *zip(*(storm if sys.argv[2:] == ["storm"] else fault_free))))
    sys.exit(not all(held))
