"""Reads one JSON case per line and prints the Unix times at which Celery's schedule runs. Used by
test/interop/beat/schedules.test.ts.
"""
import json
import sys
from datetime import datetime, timedelta, timezone
from zoneinfo import ZoneInfo

from celery import Celery
from celery.schedules import crontab, schedule


def runs(zone, start, count, interval=None, line=None):
    clock = datetime.fromtimestamp(start, timezone.utc)
    options = {
        'nowfun': lambda: clock.astimezone(ZoneInfo(zone)),
        'app': Celery('schedules', broker='memory://', set_as_current=False, timezone=zone),
    }
    asked = schedule(interval, relative=True, **options) if line is None else crontab(*line, **options)
    last = asked.now()
    found = []
    while len(found) < count:
        is_due, seconds = asked.is_due(last)
        if is_due:
            last = asked.now()
            found.append(clock.timestamp())
        clock += timedelta(seconds=seconds)
    return found


for case in sys.stdin:
    print(json.dumps(runs(**json.loads(case))))
