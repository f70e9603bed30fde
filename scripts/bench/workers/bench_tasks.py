"""The benchmark's tasks for real Celery. Broker and result backend come from CELERY_BROKER_URL, CELERY_RESULT_BACKEND."""

import os
import time

from celery import Celery
from realistic_tasks import TASKS

app = Celery("bench_tasks")
app.conf.task_acks_late = os.environ.get("BENCH_ACKS") == "late"
# With Django, Celery would otherwise close its connection to the database before and after each task.
app.conf.CELERY_DB_REUSE_MAX = 1_000_000

for name, function in TASKS.items():
    app.task(name=name)(function)


@app.task(name="bench.add")
def add(x, y):
    return x + y


@app.task(name="bench.large")
def large(x, y, text):
    return x + y if len(text) == 1_000_000 else None


@app.task(name="bench.sleep")
def sleep(x, y):
    time.sleep(1)
    return x + y


@app.task(name="bench.retry", bind=True, max_retries=1)
def retry(self, x, y):
    if self.request.retries == 0:
        raise self.retry(countdown=0)
    return x + y


@app.task(name="bench.limited", rate_limit="500/s")
def limited(x, y):
    return x + y
