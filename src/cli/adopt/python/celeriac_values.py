"""Converts Python values to JSON data."""
import collections.abc
import datetime
import enum
import json
import math
import os
import re

from kombu import Exchange, Queue
from kombu.common import Broadcast


def path_of(value):
    named = value if hasattr(value, "__qualname__") else type(value)
    return f"{getattr(named, '__module__', '')}.{named.__qualname__}"


def plain(value):
    """Converts a value to JSON data. An object that JSON cannot represent becomes {"__python__": its name}."""
    if isinstance(value, enum.Enum):
        return plain(value.value)
    if isinstance(value, float) and not math.isfinite(value):
        return {"__python__": f"float('{value}')"}
    if value is None or isinstance(value, (str, bool, int, float)):
        return value
    if isinstance(value, datetime.timedelta):
        return value.total_seconds()
    if isinstance(value, (datetime.tzinfo, os.PathLike)):
        return str(value)
    if isinstance(value, Queue):
        return plain_queue(value)
    if isinstance(value, Exchange):
        return value.name
    if isinstance(value, re.Pattern):
        return {"__python__": f"re.compile({value.pattern!r})"}
    if isinstance(value, collections.abc.Mapping):
        if any(isinstance(key, re.Pattern) for key in value):
            return [[plain(key), plain(item)] for key, item in value.items()]
        return {str(plain(key)): plain(item) for key, item in value.items()}
    if isinstance(value, (set, frozenset)):
        return sorted(map(plain, value), key=json.dumps)
    if isinstance(value, (list, tuple)):
        return [plain(item) for item in value]
    return {"__python__": path_of(value)}


def plain_binding(bound):
    fields = {"routing_key": bound.routing_key} if bound.routing_key else {}
    if bound.exchange is not None and bound.exchange.name:
        fields.update(exchange=bound.exchange.name, exchange_type=bound.exchange.type)
    return fields


def plain_queue(queue):
    if isinstance(queue, Broadcast):
        # A broadcast queue's real name is random, so use its alias.
        return {"name": queue.alias, "exchange": queue.exchange.name, "exchange_type": "fanout", "broadcast": True}
    fields = {"name": queue.name, **plain_binding(queue)}
    if queue.alias:
        fields["alias"] = queue.alias
    if queue.bindings:
        fields["bindings"] = sorted(map(plain_binding, queue.bindings), key=json.dumps)
    return fields
