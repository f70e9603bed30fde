"""Registers the Python side of the table's rows. The counterpart is app.ts, with the helpers of row.ts."""
import builtins
import json
import os
import re
import textwrap
import time  # noqa: F401

from celery import Celery, chord, current_task, group, signals  # noqa: F401
from celery.exceptions import Ignore, MaxRetriesExceededError, Reject, Retry, SoftTimeLimitExceeded  # noqa: F401

FOLDER = os.environ['PARITY_FOLDER']
with open(f'{FOLDER}/rows.json') as file:
    ROWS = json.load(file)

app = Celery('parity', broker=os.environ['INTEROP_BROKER'], backend=os.environ['INTEROP_BACKEND'])
app.conf.update(json.loads(os.environ['PARITY_SETTINGS']), worker_lost_wait=0.5)


def note(task, value):
    with open(f'{FOLDER}/notes', 'a') as notes:
        notes.write(json.dumps([task.name, value]) + '\n')


def is_first_run(task):
    if os.path.exists(f'{FOLDER}/{task.name}'):
        return False
    open(f'{FOLDER}/{task.name}', 'w').close()
    return True


def step(task, label, *args):
    return app.signature('step', args, task_id=f'{task.name}/{label}')


def state_of(task):
    return app.AsyncResult(task.request.id).state


@app.task(name='step', bind=True)
def run_step(self, *args):
    return list(args)


@app.task(name='sink')
def sink(*args):
    pass


def snake(name):
    return re.sub('[A-Z]', lambda match: '_' + match[0].lower(), name)


def compiled(body):
    scope = {}
    exec(f'def code(self, a=None, b=None):\n{textwrap.indent(body, "    ")}', globals(), scope)
    return scope['code']


def in_python(options):
    errors = ('throws', 'autoretryFor', 'dontAutoretryFor')
    return {
        snake(name): tuple(getattr(builtins, each) for each in value) if name in errors else value
        for name, value in options.items()
    }


def on_replace(code):
    def hook(self, sig):
        code(self, sig)
        return app.Task.on_replace(self, sig)
    return hook


# Each hook passes on what its counterpart in celeriac gets.
HOOKS = {
    'beforeStart': lambda code: lambda self, *_: code(self),
    'onSuccess': lambda code: lambda self, result, *_: code(self, result),
    'onFailure': lambda code: lambda self, error, *_: code(self, error),
    'onRetry': lambda code: lambda self, error, *_: code(self, error),
    'afterReturn': lambda code: lambda self, state, result, *_: code(self, state, result),
    'onReplace': on_replace,
}


def register(row):
    code = compiled(row['run'])
    options = {'bind': True, 'default_retry_delay': 0, **in_python(row['options'])}
    options.update({snake(name): HOOKS[name](compiled(body)) for name, body in row['hooks'].items() if name in HOOKS})

    def bound(self, a=None, b=None):
        return code(self, a, b)

    def unbound(a=None, b=None):
        return code(current_task, a, b)

    bound.__qualname__ = 'bound'
    app.task(name=row['name'], **options)(bound if options['bind'] else unbound)


app.conf.task_annotations = {row['name']: in_python(row['annotations']) for row in ROWS if row['annotations']}
for each in ROWS:
    register(each)


@signals.worker_process_init.connect
def connect_receivers(**_):
    def connect(name, task, code):
        getattr(signals, snake(name)).connect(lambda sender, **_: code(sender) if sender.name == task else None, weak=False)

    for row in ROWS:
        for name, body in row['hooks'].items():
            if name not in HOOKS:
                connect(name, row['name'], compiled(body))
