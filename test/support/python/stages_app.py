"""The Python side of test/fixtures/apps/stages.mjs."""
import os
import time

from celery import Celery
from celery.exceptions import Ignore

app = Celery('stages', broker=os.environ['INTEROP_BROKER'], backend=os.environ['INTEROP_BROKER'])


@app.task(name='import', bind=True)
def import_rows(self, name, event):
    self.update_state(state='PROGRESS', meta={'current': 1, 'total': 4})
    if event == 'ignore':
        raise Ignore()
    while not app.backend.client.exists(f'go:{name}'):
        time.sleep(0.01)
    return 'done'
