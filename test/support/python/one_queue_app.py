"""A Python worker that shares a queue with a celeriac worker. One task is registered on both, the others only here."""
import os
import time

from celery import Celery

app = Celery('one_queue', broker=os.environ['INTEROP_BROKER'], backend=os.environ['INTEROP_BACKEND'])
app.conf.broker_connection_retry_on_startup = True


@app.task(name='py.only', bind=True)
def only(self, seconds=0):
    time.sleep(seconds)
    return self.request.hostname


@app.task(name='tasks.who', bind=True)
def who(self):
    return self.request.hostname


class CartError(Exception):
    pass


@app.task(name='py.error_class')
def error_class(task_id):
    found = type(app.AsyncResult(task_id).result)
    return f'{found.__module__}.{found.__name__}'
