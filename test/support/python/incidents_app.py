"""The tasks of test/fixtures/apps/incidents.mjs in Python."""
from celery.exceptions import Ignore

from interop_app import app, echo, gated


@app.task(name='incidents.ignore')
def ignore():
    raise Ignore()


@app.task(name='incidents.replace', bind=True)
def replace(self, queue):
    return self.replace(echo.s(1).set(queue=queue))


@app.task(name='incidents.late', acks_late=True)
def late(gate):
    gated(gate)


@app.task(name='incidents.tracked', track_started=True)
def tracked(gate):
    gated(gate)
