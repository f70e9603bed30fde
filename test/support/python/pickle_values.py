"""Values for test/interop/protocol/pickle.test.ts: each with the value that Python must get when celeriac writes it back."""
import collections, datetime as d, decimal, sys, uuid, zoneinfo

import dateutil.tz
import pytz
from celery import signature

berlin = zoneinfo.ZoneInfo("Europe/Berlin")
hours = lambda count: d.timezone(d.timedelta(hours=count))
shared = ["shared"]

SAME = [
    None, True, 0, 255, 256, 65536, -1, 2**31, -(2**31) - 1, 2**53, -(2**63), 10**700, 1.5, -0.0, float("inf"), 1e300,
    "", "é😀", "\ud800", "x" * 300, b"", b"\xff\x00", b"x" * 70000, list(range(2500)), [shared, shared],
    {"a": {"b": []}}, {1: "a", None: "b", (1, 2): "c"}, set(), {1, (2, 3)}, {frozenset([1])},
    d.date(1, 1, 1), d.time(23, 59, 59, 999999), d.time(1, 2, tzinfo=hours(-3)), d.datetime(9999, 12, 31, 1, 2, 3, 4),
    d.datetime(2026, 1, 2, tzinfo=d.timezone.utc), d.timedelta(-1, 5, 7), d.timedelta.max, d.timedelta(), berlin, hours(5.5),
    decimal.Decimal("1.10"), uuid.UUID(int=5), uuid.UUID(int=2**128 - 1),
]
CHANGED = [
    ((1, (2,)), [1, [2]]),
    (frozenset([1]), {1}),
    (bytearray(b"a"), b"a"),
    (collections.OrderedDict(a=1), {"a": 1}),
    (collections.defaultdict(list, a=[1]), {"a": [1]}),
    (collections.Counter("aa"), {"a": 2}),
    (collections.deque([1, 2], 5), [1, 2]),
    (d.datetime(2026, 7, 1, tzinfo=berlin), d.datetime(2026, 7, 1, tzinfo=hours(2))),
    (d.datetime(2026, 10, 25, 2, 30, tzinfo=berlin), d.datetime(2026, 10, 25, 2, 30, tzinfo=hours(2))),
    (pytz.timezone("Asia/Kolkata").localize(d.datetime(2026, 1, 1)), d.datetime(2026, 1, 1, tzinfo=hours(5.5))),
    (d.datetime(2026, 1, 1, tzinfo=pytz.utc), d.datetime(2026, 1, 1, tzinfo=d.timezone.utc)),
    (pytz.FixedOffset(60), hours(1)),
    (d.datetime(2026, 1, 1, tzinfo=dateutil.tz.tzutc()), d.datetime(2026, 1, 1, tzinfo=d.timezone.utc)),
    (dateutil.tz.tzoffset(None, 3600), hours(1)),
    (signature("a", (1,)), {"task": "a", "args": [1], "kwargs": {}, "options": {}, "subtask_type": None, "immutable": False}),
]
if sys.version_info >= (3, 15):
    CHANGED += [(frozendict(a=[1]), {"a": [1]}), (frozendict({1: 2}), {1: 2}), (frozendict(), {})]
# Python writes the fold only from protocol 4 on.
FOLDED = (d.datetime(2026, 10, 25, 2, 30, tzinfo=berlin, fold=1), d.datetime(2026, 10, 25, 2, 30, tzinfo=hours(1)))

CASES = [
    (protocol, value, expected)
    for protocol in (2, 3, 4, 5)
    for value, expected in [(value, value) for value in SAME] + CHANGED + ([FOLDED] if protocol >= 4 else [])
]
