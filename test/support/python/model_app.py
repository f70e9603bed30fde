"""The tasks of test/integration/model in a Python worker. A run notes its start, and succeeds at once."""
import os

from celery import Celery

app = Celery('model', broker=os.environ['INTEROP_BROKER'], backend=os.environ['INTEROP_BACKEND'])
# The celeriac workers would otherwise discover this one, and promise no order or fairness for minutes after it has left.
app.conf.worker_enable_remote_control = False


def run(label, key):
    with open(os.path.join(os.environ['MODEL_FOLDER'], 'runs'), 'a') as runs:
        runs.write(f'{label} -1\n')
    return label


for name in ('model.kind0', 'model.kind1'):
    app.task(name=name)(run)
