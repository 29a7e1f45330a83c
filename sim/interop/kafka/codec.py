"""Kafka's messages as dictionaries and lists, by the schemas in the released jar: no client library has all of this release."""

import functools
import io
import json
import re
import struct
import types
import uuid
import zipfile

FIXED = dict(bool=">?", int8=">b", int16=">h", uint16=">H", int32=">i", int64=">q", float64=">d")
EMPTY = dict(bool=False, string="", bytes=b"", records=None, uuid=uuid.UUID(int=0))


class Codec:
    def __init__(self, jar):
        self.jar = zipfile.ZipFile(jar)

    @functools.cache
    def schema(self, message):
        return json.loads(re.sub(r"(?m)^\s*//.*$", "", self.jar.read(f"common/message/{message}.json").decode()))

    @functools.cache
    def layout(self, message, version):
        """The fields of a message in one version, with names in snake case, and whether it is a flexible one (KIP-482)."""
        schema = self.schema(message)
        common = {one["name"]: one["fields"] for one in schema.get("commonStructs", [])}

        def has(versions):
            first, _, last = versions.replace("+", "-999").partition("-")
            return versions != "none" and int(first) <= version <= int(last or first)

        def field(one):
            kind = one["type"].removeprefix("[]")
            inner = one.get("fields") or common.get(kind)
            return types.SimpleNamespace(
                name=re.sub(r"(?<=[a-z0-9])(?=[A-Z])", "_", one["name"]).lower(), kind=kind, is_list=kind != one["type"],
                entity=one.get("entityType"), is_nullable=has(one.get("nullableVersions", "none")), default=_default(one),
                tag=int(one["tag"]) if has(one.get("taggedVersions", "none")) else None, fields=inner and fields(inner))

        def fields(every):
            return [field(one) for one in every if has(one.get("versions") or one["taggedVersions"])]

        return fields(schema["fields"]), has(schema["flexibleVersions"])

    def request(self, api, version, values):
        """Header and body. What the version has no field for is left out, what is not given has its default."""
        fields, is_flexible = self.layout(f"{api}Request", version)
        header = struct.pack(">hhih", self.schema(f"{api}Request")["apiKey"], version, 1, 6) + b"oracle" + b"\0" * is_flexible
        return header + _write_struct(fields, values, is_flexible)

    def response(self, api, version, frame):
        fields, is_flexible = self.layout(f"{api}Response", version)
        return _read_struct(fields, io.BytesIO(frame[4 + (is_flexible and api != "ApiVersions"):]), is_flexible)


def _default(field):
    if "default" not in field:
        return [] if field["type"].startswith("[]") else {} if field["type"][0].isupper() else EMPTY.get(field["type"], 0)
    text, words = str(field["default"]).lower(), dict(null=None, true=True, false=False)
    return words[text] if text in words else text if field["type"] == "string" else int(text, 0)


def _varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + _varint(number >> 7)


def _write_struct(fields, values, is_flexible):
    written = (_write(one, values.get(one.name, one.default), one.is_list, is_flexible) for one in fields if one.tag is None)
    return b"".join(written) + b"\0" * is_flexible


def _write(field, value, is_list, is_flexible):
    def length(of, layout):
        count = -1 if of is None else len(of)
        return _varint(count + 1) if is_flexible else struct.pack(layout, count)

    if is_list:
        return length(value, ">i") + b"".join(_write(field, item, False, is_flexible) for item in value or ())
    if field.fields:
        return b"\xff" if value is None else b"\1" * (field.is_nullable and not field.is_list) + _write_struct(field.fields, value, is_flexible)
    if field.kind in FIXED or field.kind == "uuid":
        return value.bytes if field.kind == "uuid" else struct.pack(FIXED[field.kind], value)
    value = value.encode() if isinstance(value, str) else value
    return length(value, ">h" if field.kind == "string" else ">i") + (value or b"")


def _read_varint(source):
    byte = source.read(1)[0]
    return byte if byte < 128 else byte & 127 | _read_varint(source) << 7


def _read_struct(fields, source, is_flexible):
    values = {one.name: _read(one, source, one.is_list, is_flexible) if one.tag is None else one.default for one in fields}
    for _ in range(_read_varint(source) if is_flexible else 0):
        tag, content = _read_varint(source), io.BytesIO(source.read(_read_varint(source)))
        values |= {one.name: _read(one, content, one.is_list, True) for one in fields if one.tag == tag}
    return values


def _read(field, source, is_list, is_flexible):
    def fixed(layout):
        return struct.unpack(layout, source.read(struct.calcsize(layout)))[0]

    def length(layout):
        return _read_varint(source) - 1 if is_flexible else fixed(layout)

    if is_list:
        return None if (count := length(">i")) < 0 else [_read(field, source, False, is_flexible) for _ in range(count)]
    if field.fields:
        return None if field.is_nullable and not field.is_list and fixed(">b") < 0 else _read_struct(field.fields, source, is_flexible)
    if field.kind in FIXED or field.kind == "uuid":
        return uuid.UUID(bytes=source.read(16)) if field.kind == "uuid" else fixed(FIXED[field.kind])
    count = length(">h" if field.kind == "string" else ">i")
    return None if count < 0 else source.read(count).decode() if field.kind == "string" else source.read(count)
