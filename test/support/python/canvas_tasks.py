"""The tasks that the test canvases consist of. The counterpart is test/fixtures/apps/canvas.mjs."""
import json
import os
import time

import redis
from celery import Celery

app = Celery('canvas', broker=os.environ['INTEROP_BROKER'], backend=os.environ['INTEROP_BACKEND'])
app.conf.broker_connection_retry_on_startup = True
app.conf.update(json.loads(os.environ.get('INTEROP_PY_SETTINGS') or '{}'))
client = redis.Redis.from_url(os.environ['INTEROP_BROKER'], decode_responses=True)


@app.task(name='c.add')
def add(x, y):
    return x + y


@app.task(name='c.total')
def total(numbers):
    return sum(numbers)


@app.task(name='c.echo')
def echo(value):
    return value


@app.task(name='c.fail')
def fail(*args):
    raise ValueError('no')


@app.task(name='c.ids', bind=True)
def ids(self, *args):
    request = self.request
    return [request.id, request.root_id, request.parent_id, request.group, request.group_index]


@app.task(name='c.stamps', bind=True)
def stamps(self, *args):
    return self.request.stamps


@app.task(name='c.spawn')
def spawn(n):
    for i in range(n):
        add.delay(i, i)
    return n


@app.task(name='c.sleep')
def sleep(seconds):
    time.sleep(seconds)
    return seconds


@app.task(name='c.gated')
def gated(key):
    """Blocks until the Redis key exists."""
    while not client.exists(key):
        time.sleep(0.01)
    return key


@app.task(name='c.note')
def note(key, *values):
    """Records its arguments in the list `key`. Used as a callback or errback."""
    client.rpush(key, json.dumps(values))
    return key


@app.task(name='c.noted')
def noted(value, key):
    client.rpush(key, json.dumps(value))
    return value


@app.task(name='c.note_id')
def note_id(task_id):
    client.rpush('failed', json.dumps(task_id))
