"""Requests drawn at random from their schemas: each field is valid, borderline or invalid, by what it is called."""

from pair import UNKNOWN_ID
from steps import LONG_MS


class Drawer:
    """`pools` has the values of a field, by `Api.field`, by its name or by its entity type; the first one is drawn most often.
    A value may be a function of the fields before it. A field without a pool has its default."""

    def __init__(self, pair, random):
        self.pair, self.random = pair, random
        self.topic, self.group, self.transaction, missing = (pair.prefix + name for name in ("t", "g", "x", "missing"))
        indexes = [0, 0, 1, 1, 9, -1]
        self.pools = dict(
            topicName=[self.topic, missing], topic_id=[UNKNOWN_ID], groupId=[self.group, missing], transactionalId=[self.transaction, missing],
            partition_index=indexes, partition=indexes, index=indexes, partitions=indexes, partition_indexes=indexes,
            timeout_ms=[30_000], session_timeout_ms=[LONG_MS, LONG_MS, 1], rebalance_timeout_ms=[LONG_MS], replica_id=[-1],
            committed_offset=[5, 0, -1], committed_leader_epoch=[-1, 0, 3], committed_metadata=["", "m", None, "x" * 4097],
        )

    def pick(self, pool):
        return pool[0] if self.random.random() < 0.6 else self.random.choice(pool)

    def ask(self, api):
        """Request and answer, in a version that both speak."""
        versions = self.pair.versions[self.pair.codec.schema(f"{api}Request")["apiKey"]]
        version = versions[-1] if self.random.random() < 0.3 else self.random.choice(versions)
        request = self._struct(api, self.pair.codec.layout(f"{api}Request", version)[0])
        answer = self.pair.ask(api, version, **request)
        return request, answer if isinstance(answer, dict) else {}

    def _struct(self, api, fields):
        values = {}
        for field in fields:
            if field.tag is None:
                values[field.name] = self._value(api, field, values)
        return values

    def _value(self, api, field, before):
        pool = self.pools.get(f"{api}.{field.name}")
        pool = pool or not field.fields and (self.pools.get(field.name) or self.pools.get(field.entity))
        if field.is_list and not (pool and isinstance(pool[0], (list, type(None)))):
            count = self.pick([1, 2, 2] + [None] * field.is_nullable + [0] * ("filter" in field.name and not field.fields))
            items = [self._item(api, field, pool, before) for _ in range(count or 0)]
            return None if count is None else list({_name_of(item): item for item in items}.values())
        value = self._item(api, field, pool, before)
        return field.default if value is None and not field.is_nullable else value

    def _item(self, api, field, pool, before):
        if pool:
            return value(before) if callable(value := self.pick(pool)) else value
        if field.fields:
            return self._struct(api, field.fields)
        return self.random.random() < 0.4 if field.kind == "bool" else field.default


def _name_of(item):
    """No list names anything twice: what comes of that is asked in `scripted.py`."""
    return str(next(iter(item.values())) if isinstance(item, dict) else item)
