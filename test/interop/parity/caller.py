"""Sends each row of the table, waits until the worker has nothing left to do, and prints what it has seen as JSON."""
import json
import re
import threading
from collections import defaultdict

from celery import chord
from parity_app import FOLDER, ROWS, app, step

UUID = re.compile(r'[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}')
# Fields that depend on the process, the time or the language.
INCIDENTAL = {'type', 'uuid', 'hostname', 'pid', 'clock', 'timestamp', 'utcoffset', 'local_received', 'runtime', 'traceback'}
# Fields that only celeriac sends, as compat.md says.
ADDED = re.compile('queue$|celeriac_')

events = []
is_listening = threading.Event()


def listen():
    with app.connection() as connection:
        receiver = app.events.Receiver(connection, handlers={'*': events.append})
        receiver.on_iteration = is_listening.set
        receiver.capture(wakeup=False)


def flush():
    """Runs a task behind all that are queued, and returns the number of the other tasks' events."""
    result = app.send_task('step')
    result.get(timeout=240)
    while not any(event['type'] == 'task-succeeded' and event['uuid'] == result.id for event in events[::-1]):
        threading.Event().wait(0.02)
    return sum(1 for event in events[:] if not UUID.fullmatch(event.get('uuid', result.id)))


def is_idle():
    inspect = app.control.inspect(timeout=60, limit=1)
    redis = app.backend.client
    has_tasks = any(tasks for ask in (inspect.reserved, inspect.active) for tasks in ask().values())
    return not has_tasks and not redis.hlen('unacked') and not any(redis.type(key) == b'list' for key in redis.keys('celery*') if not key.startswith(b'celeriac'))


def masked(text):
    return re.sub(r'Job: \d+', 'Job: N', UUID.sub('ID', text))


def describe_event(event):
    fields = {
        name: True if name in ('eta', 'expires') else value
        for name, value in sorted(event.items())
        if name not in INCIDENTAL and not ADDED.match(name) and value not in (None, '()', '{}', event['uuid'])
    }
    if event['type'] == 'task-received':
        fields = {name: value for name, value in fields.items() if (name, value) != ('retries', 0)}
    return masked(' '.join([event['type'].removeprefix('task-'), *(f'{name}={value}' for name, value in fields.items())]))


def describe_result(task_id):
    meta = app.backend.get_task_meta(task_id, cache=False)
    children = len(meta.get('children') or ())
    return masked(f"{meta['status']} {meta['result']!r}{f' children={children}' if children else ''}")


threading.Thread(target=listen, daemon=True).start()
is_listening.wait()
flush()
for row in ROWS:
    task = app.tasks[row['name']]
    exec(row['call'], {
        't': task.s().set(task_id=task.name),
        'step': lambda label, *args: step(task, label, *args),
        'sink': lambda label, *args: app.signature('sink', args, task_id=f'{task.name}/{label}'),
        'chord': chord,
    })
count = None
while count != (count := flush()) or not is_idle() or count != flush():
    pass

seen = {row['name']: {'results': {}, 'events': defaultdict(list), 'notes': []} for row in ROWS}
for key in app.backend.client.keys('celery-task-meta-*'):
    task_id = key.decode().removeprefix('celery-task-meta-')
    name, _, label = task_id.partition('/')
    if name in seen:
        seen[name]['results'][label] = describe_result(task_id)
for event in events[:]:
    name, _, label = event.get('uuid', '').partition('/')
    if name in seen:
        seen[name]['events'][label].append(describe_event(event).replace(name, 'ROW'))
        seen[name]['events'][label].sort()
with open(f'{FOLDER}/notes') as notes:
    for line in notes:
        name, value = json.loads(masked(line))
        seen[name]['notes'].append(value)
print(json.dumps(seen))
