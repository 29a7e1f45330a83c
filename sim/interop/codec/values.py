"""Messages of kafka-python with generated values, and messages as plain values that can be compared."""

import uuid

from ours import spelling

NO_BITS = -(2**31)
"""What Kafka writes if the authorized operations were not requested (KIP-430); kafka-python reads it as `None`."""

MISSING = "no such field"

TEXTS = ["", "orders", "ü ñ 注文 🦀", 'a"b\\c\n\t\0\x7f', "long" * 100]
BYTES = [b"", b"\0", bytes(range(256)), b"\xff" * 300]
FLOATS = [0.0, -0.0, 1.5, 5e-324, 1.7976931348623157e308, float("inf")]
BITS = {"int8": 8, "int16": 16, "int32": 32, "int64": 64}


def make(data_class, struct, version, random, fixed):
    """A message or a part of one; every field that `version` has is drawn. `fixed`: values by field name."""
    fields = [field for field in struct._fields if field.for_version_q(version)]
    drawn = {field.name: _draw(field, version, random, fixed) for field in fields}
    return data_class(version=version, **drawn)


def _draw(field, version, random, fixed):
    if field.name in fixed:
        return fixed[field.name]
    if field.nullable_for_version_q(version) and random.random() < 0.2:
        return None
    if field.is_struct():
        return make(field.data_class, field, version, random, fixed)
    if field.is_struct_array():
        element, count = field.array_of, random.choice([0, 1, 1, 2, 3])
        return [make(element.data_class, element, version, random, fixed) for _ in range(count)]
    if field.is_array():
        return [_draw_simple(field.array_of.type_str, random) for _ in range(random.choice([0, 1, 2, 130]))]
    return _draw_simple(field.type_str, random)


def _draw_simple(kind, random):
    if kind in BITS:
        end = 2 ** (BITS[kind] - 1)
        return random.choice([-end, -1, 0, 1, end - 1, random.randrange(-end, end)])
    if kind == "bitfield":
        return random.choice([None, set(), {3, 8}, set(range(32))])
    if kind == "uuid":
        return random.choice([None, uuid.UUID(int=1), uuid.UUID(int=random.getrandbits(128))])
    return random.choice({
        "bool": [False, True], "string": TEXTS, "bytes": BYTES, "records": BYTES, "float64": FLOATS,
        "uint16": [0, 1, 2**16 - 1],
    }[kind])


def plain(message, struct, versions):
    """Every field that exists in `versions`, by its name; what the message's own version lacks has its default."""
    low, high = versions
    fields = [field for field in struct._fields if field.min_version <= high and field.max_version >= low]
    return {spelling(field.name): _plain(getattr(message, field.name), field, versions) for field in fields}


def _plain(value, field, versions):
    if field.is_struct():
        if value is None and field._nullable_versions is None:
            value = field.data_class()  # a tagged struct that is left out: each of its fields has its default
        return value and plain(value, field, versions)
    if field.is_struct_array():
        return value if value is None else [plain(item, field.array_of, versions) for item in value]
    return value if field.is_array() else _plain_simple(value, field)


def _plain_simple(value, field):
    if field.type_str == "uuid":
        return str(value or uuid.UUID(int=0))
    if field.type_str == "bitfield":
        bits = NO_BITS if value is None else sum(1 << bit for bit in value)
        return bits - 2**32 if bits >= 2**31 else bits
    return value


def differences(expected, found, path=""):
    """Where two plain values differ, as lines."""
    if isinstance(expected, dict) and isinstance(found, dict):
        for name in expected:
            yield from differences(expected[name], found.get(name, MISSING), f"{path}.{name}")
    elif isinstance(expected, list) and isinstance(found, list) and len(expected) == len(found):
        for index, (one, other) in enumerate(zip(expected, found)):
            yield from differences(one, other, f"{path}[{index}]")
    elif expected != found:
        yield f"{path}: {found!r:.80} instead of {expected!r:.80}"
