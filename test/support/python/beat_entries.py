"""Prints the entries that Celery's beat builds for a schedule as JSON, for test/interop/beat/beat.test.ts."""
import json

from celery import Celery
from celery.beat import Scheduler
from celery.schedules import crontab

app = Celery('entries', broker='memory://')
app.conf.beat_schedule = {
    'interval': {'task': 'tasks.add', 'schedule': 30, 'args': (16, 16)},
    'fraction': {'task': 'tasks.add', 'schedule': 0.5, 'kwargs': {'x': 1, 'y': None}},
    'daily': {'task': 'tasks.echo', 'schedule': 86400.0, 'relative': True, 'args': ['x'], 'options': {'queue': 'q'}},
    'cron': {
        'task': 'other.task',
        'schedule': crontab(minute='*/15', hour='8-18', day_of_week='mon-fri'),
        'options': {'expires': 60, 'priority': 3, 'time_limit': 5, 'headers': {'h': 'v'}},
    },
}


@app.task(name='tasks.add')
def add(x, y):
    return x + y


app.finalize()
app.add_periodic_task(10, add.s(2, 2))
app.add_periodic_task(10, add.s(2, y=3), expires=5)
app.add_periodic_task(crontab(hour=7, minute=30), add.s('a'), args=('b',), name='named', queue='other')

print(
    json.dumps(
        {
            entry.name: {
                'task': entry.task,
                'schedule': repr(entry.schedule),
                'args': entry.args,
                'kwargs': entry.kwargs,
                'options': entry.options,
            }
            for entry in Scheduler(app).schedule.values()
        }
    )
)
