"""Converts Python type hints to TypeScript types."""
import collections.abc
import datetime
import decimal
import enum
import inspect
import itertools
import json
import re
import sys
import types
import typing
import uuid

from celeriac_values import plain

if sys.version_info >= (3, 14):
    import annotationlib
else:
    annotationlib = None

# PlainDate, PlainTime and Uuid are placeholders, which value-types.ts replaces.
SCALARS = [
    (bool, "boolean"), (str, "string"), ((int, float), "number"), ((bytes, bytearray), "Uint8Array"),
    (datetime.datetime, "Date"), (datetime.date, "PlainDate"), (datetime.time, "PlainTime"),
    (decimal.Decimal, "Decimal"), (uuid.UUID, "Uuid"), (type(None), "null"),
]
# A model is written out wherever it is used, so models that refer to each other would grow exponentially.
MAX_MODELS = 200


def union(members):
    members = list(dict.fromkeys(members))
    return "unknown" if "unknown" in members or not members else " | ".join(members)


def literal(value):
    value = plain(value)
    if isinstance(value, int) and abs(value) >= 2**53:
        return f"{value}n"
    return "unknown" if isinstance(value, (dict, list)) else json.dumps(value)


def signature_of(function):
    """Returns a function's signature, without evaluating the lazy annotations of Python 3.14."""
    return inspect.signature(function, **({"annotation_format": annotationlib.Format.STRING} if annotationlib else {}))


def annotations_of(owner):
    """Returns the annotations, of which some may be strings or forward references."""
    if annotationlib is None:
        return getattr(owner, "__annotations__", {})
    # The first format resolves local names too, but fails on any error other than an undefined name.
    for form in (annotationlib.Format.FORWARDREF, annotationlib.Format.STRING):
        try:
            return annotationlib.get_annotations(owner, format=form)
        except Exception:
            pass
    return {}


def hints_of(owner):
    """Resolves type hints. If one fails, such as a name imported under TYPE_CHECKING, the others are still returned."""
    try:
        return typing.get_type_hints(owner)
    except Exception:
        scope = vars(sys.modules.get(getattr(owner, "__module__", None), typing))
        hints = {}
        for name, hint in annotations_of(owner).items():
            try:
                hints.update(typing.get_type_hints(types.SimpleNamespace(__annotations__={name: hint}), scope))
            except Exception:
                pass
        return hints


def typescript(hint, outer=(), models=None):
    """Returns the TypeScript type of the value that celeriac receives for a Python type hint.

    `outer` has the hints that contain this one, and `models` counts the models that have been written out.
    """
    models = models or itertools.count()
    if hint in outer:
        return "unknown"
    inner = lambda each: typescript(each, (*outer, hint), models)
    origin, members = typing.get_origin(hint) or hint, typing.get_args(hint)
    if hasattr(hint, "__supertype__"):
        return inner(hint.__supertype__)
    if origin is typing.Literal:
        return union(map(literal, members))
    if origin is typing.Union or origin is getattr(types, "UnionType", typing.Union):
        return union(map(inner, members))
    if not isinstance(origin, type):
        return "unknown"
    if issubclass(origin, enum.Enum):
        return union(map(literal, origin))
    for classes, name in SCALARS:
        if issubclass(origin, classes):
            return name
    if (hasattr(origin, "__total__") or hasattr(origin, "model_fields")) and next(models) >= MAX_MODELS:
        return "unknown"
    if hasattr(origin, "__total__"):
        optional = getattr(origin, "__optional_keys__", ())
        hints = {**dict.fromkeys(annotations_of(origin), typing.Any), **hints_of(origin)}
        return object_type((name, name in optional, inner(each)) for name, each in hints.items())
    if hasattr(origin, "model_fields"):
        # Celery sends a model as pydantic's JSON, in which dates, decimals, UUIDs and bytes are strings.
        fields = object_type((name, not field.is_required(), inner(field.annotation)) for name, field in origin.model_fields.items())
        return re.sub(r'(?<!["\w])(Date|PlainDate|PlainTime|Decimal|Uuid|Uint8Array)(?!["\w])', "string", fields)
    if issubclass(origin, collections.abc.Mapping):
        return f"Record<string, {inner(members[1]) if len(members) == 2 else 'unknown'}>"
    if origin is tuple and members and members[-1] is not Ellipsis:
        return f"[{', '.join(map(inner, members))}]"
    if origin in (list, tuple, set, frozenset) or (origin.__module__ == "collections.abc" and hasattr(origin, "__iter__")):
        return f"Array<{inner(members[0]) if members else 'unknown'}>"
    return "unknown"


def object_type(fields):
    members = [f"{json.dumps(name)}{'?' * optional}: {kind}" for name, optional, kind in fields]
    return "{ " + "; ".join(members) + " }" if members else "Record<string, unknown>"
