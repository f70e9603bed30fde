"""Generates random schedules and times, each with the result of Celery's is_due."""
import random
from datetime import datetime, timedelta, timezone
from zoneinfo import ZoneInfo

from celery import Celery, schedules

# Past years, so that updates of the time zone database do not change the results.
FIRST = datetime(2024, 1, 1, tzinfo=timezone.utc)
ZONES = ['UTC', 'Europe/Paris', 'America/New_York', 'Asia/Kolkata', 'Australia/Lord_Howe', 'America/Santiago']
CHANGES = [datetime(*day, tzinfo=timezone.utc) for day in [
    (2024, 3, 31), (2024, 10, 27), (2025, 3, 30), (2025, 10, 26),
    (2024, 3, 10), (2024, 11, 3), (2025, 3, 9), (2025, 11, 2),
    (2024, 4, 6), (2024, 10, 5), (2025, 4, 5), (2025, 10, 4),
    (2024, 4, 7), (2024, 9, 8), (2025, 4, 6), (2025, 9, 7),
]]
APPS = {zone: Celery(set_as_current=False) for zone in ZONES}
for zone, app in APPS.items():
    app.conf.timezone = zone

NAMES = {'day_of_week': ['sun', 'Monday', 'tue', 'wed', 'thu', 'fri', 'sat'], 'month_of_year': [None, 'jan', 'feb', 'mar']}
RANGES = {'minute': (0, 59), 'hour': (0, 23), 'day_of_month': (1, 31), 'month_of_year': (1, 12), 'day_of_week': (0, 6)}


def part(rng, name):
    low, high = RANGES[name]

    def number():
        value = rng.randint(low, high)
        names = NAMES.get(name, [])
        return names[value] if value < len(names) and rng.random() < .5 else str(value)

    return rng.choice([
        lambda: '*', lambda: f'*/{rng.randint(1, high)}', number, number,
        lambda: f'{number()}-{number()}', lambda: f'{number()}-{number()}/{rng.randint(1, 5)}',
    ])()


def field(rng, name):
    if name not in ('minute', 'hour') and rng.random() < .6:
        return '*'
    return ','.join(part(rng, name) for _ in range(rng.choice([1, 1, 1, 2])))


def schedule_of(definition, zone, now=None):
    fields = dict(definition)
    kind = {'interval': schedules.schedule, 'crontab': schedules.crontab, 'solar': schedules.solar}[fields.pop('__type__')]
    if kind is schedules.schedule:
        fields['run_every'] = fields.pop('every')
    return kind(**fields, nowfun=lambda: now, app=APPS[zone])


def case(definition, zone, last_run_at, now):
    last_run_at, now = (moment.astimezone(ZoneInfo(zone)) for moment in (last_run_at, now))
    text = answer = None
    try:
        schedule = schedule_of(definition, zone, now)
        text = str(schedule)
        is_due, seconds = schedule.is_due(last_run_at)
        answer = {'isDue': is_due, 'nextSeconds': seconds}
    except (RuntimeError, ValueError):  # 30 February
        pass
    return {'definition': definition, 'zone': zone, 'text': text, 'answer': answer,
            'lastRunAt': round(last_run_at.timestamp() * 1000), 'now': round(now.timestamp() * 1000)}


def moments(rng):
    last_run_at = rng.choice([
        lambda: FIRST + timedelta(seconds=rng.randrange(2 * 365 * 86400)),
        lambda: rng.choice(CHANGES) + timedelta(seconds=rng.randrange(-86400, 2 * 86400)),
    ])()
    # At least a minute later: unlike Celery, celeriac never sends more often than that. See Crontab.isDue.
    return last_run_at, last_run_at + timedelta(seconds=60 + rng.randrange(rng.choice([600, 7200, 100_000, 10_000_000])))


def crontabs(seed, count):
    rng = random.Random(seed)
    return [case({'__type__': 'crontab', **{name: field(rng, name) for name in RANGES}}, rng.choice(ZONES), *moments(rng))
            for _ in range(count)]


def intervals(seed, count):
    rng = random.Random(seed)
    cases = []
    for _ in range(count):
        is_days = rng.random() < .5
        every = rng.randint(1, 9) * 86400 if is_days else rng.choice([.5, 1, 10, 59, 60, 90, 3600, 5000, 86400])
        cases.append(case({'__type__': 'interval', 'every': every, 'relative': is_days or rng.random() < .5},
                          rng.choice(ZONES), *moments(rng)))
    return cases


def suns(seed, count):
    """Requires PyEphem."""
    rng = random.Random(seed)
    return [case({'__type__': 'solar', 'event': event, 'lat': rng.randint(-45, 45), 'lon': rng.randint(-180, 180)},
                 'UTC', last_run_at, last_run_at + timedelta(minutes=rng.randrange(1, 3000)))
            for _ in range(count) for event in sorted(schedules.solar._all_events) for last_run_at in [moments(rng)[0]]]
