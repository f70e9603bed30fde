"""Checks how a Python client sees tasks that a celeriac worker runs. `python -m django_site.checks FOLDER` prints the
results as JSON.
"""
import json
import sys
import time
from datetime import datetime, timedelta, timezone
from decimal import Decimal
from pathlib import Path

import django
from celery import chord, group, signature

from . import celery_app as app

django.setup()
folder = Path(sys.argv[1])
is_django_db = app.conf.result_backend == 'django-db'


def s(name, *args, **kwargs):
    return signature(name, args, kwargs)


def outcome(result):
    try:
        return result.get(timeout=90, interval=0.1)
    except Exception as error:
        return repr(error)


def until(condition):
    deadline = time.monotonic() + 90
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.1)


def counted(result):
    """Waits until only the last part of a chord is missing."""
    if is_django_db:
        from django_celery_results.models import ChordCounter
        until(lambda: ChordCounter.objects.get(group_id=result.parent.id).count == 1)


def chord_ending_in(language):
    gate = folder / f'last-{language}'
    result = chord([s('node.echo', 1), s('py.echo', 2), s(f'{language}.gated', str(gate), 3)], s('node.echo')).delay()
    counted(result)
    gate.touch()
    return result


def states():
    gate = folder / 'progress'
    result = s('node.progress', str(gate)).delay()
    until(lambda: result.state == 'PROGRESS')
    info = result.info
    gate.touch()
    return [info, outcome(result)]


def admin_pages(task_id):
    from django.contrib.auth.models import User
    from django.test import Client
    from django_celery_results.models import TaskResult
    client = Client()
    client.force_login(User.objects.get_or_create(username='admin', is_staff=True, is_superuser=True)[0])
    row = TaskResult.objects.get(task_id=task_id)
    base = '/admin/django_celery_results/taskresult/'
    return {
        'listed': task_id in client.get(base, {'q': task_id}).text,
        'shown': 'node.echo' in client.get(f'{base}{row.pk}/change/').text,
        'row': [row.task_name, row.task_args, row.task_kwargs, row.worker.split('@')[0], row.periodic_task_name, row.meta],
        'in order': row.date_created <= row.date_started <= row.date_done,
    }


typed = [Decimal('1.5'), datetime(2026, 1, 2, 3, 4, 5, tzinfo=timezone.utc), "'); DROP TABLE x; -- \0 é 🌱", {'a': None}]
sent = {
    'typed': s('node.echo', typed).delay(),
    'failure': s('node.fail', 'no').delay(),
    'retry': s('node.retried').delay(),
    'chain': (s('node.echo', 1) | s('py.echo') | s('node.echo')).delay(),
    'group': group(s(f'{language}.echo', language) for language in ('node', 'py')).delay(),
    'failed chord': chord([s('py.echo', 1), s('node.fail', 'no')], s('py.echo')).delay(),
    'node last': chord_ending_in('node'),
    'python last': chord_ending_in('py'),
    'replaced': s('node.replaced').delay(),
}
seen = {name: outcome(result) for name, result in sent.items()}
seen['typed'] = seen['typed'] == typed
seen['traceback'] = 'site.mjs' in sent['failure'].traceback
seen['states'] = states()

periodic = s('node.echo', 'secret').apply_async(argsrepr='(hidden,)', headers={'periodic_task_name': 'nightly'})
outcome(periodic)
# With db+, the time has no zone, so only a result of Python's own worker shows which one is right.
reference = s('py.echo', 1).apply_async()
outcome(reference)
seen['done now'] = abs(reference.date_done - periodic.date_done) < timedelta(minutes=5)
if is_django_db:
    seen['admin'] = admin_pages(periodic.id)

sent['group'].save()
seen['ours'] = outcome(app.GroupResult.restore(sys.argv[2]))
print(json.dumps({'seen': seen, 'saved': sent['group'].id}))
