"""The tasks of tasks.ts in Python. As a script, this is the producer that sends the programs from programs.ts.

The producer reads a JSON value a line and answers each with one. Its ids are counted, not random, so that two producers
that send the same program send the same ids.
"""
import copy
import itertools
import json
import os
import sys
import threading
import time

import redis
from celery import Celery, chain, chord, group
from celery.exceptions import Ignore, Reject
from celery.result import AsyncResult, GroupResult, ResultSet
from kombu.utils import uuid

URL = os.environ['INTEROP_BROKER']
app = Celery('twin', broker=URL, backend=URL)
app.conf.broker_connection_retry_on_startup = True
app.conf.update(json.loads(os.environ.get('INTEROP_PY_SETTINGS') or '{}'))
marks = redis.Redis.from_url(URL, decode_responses=True)


@app.task(name='t.echo')
def echo(*args, **kwargs):
    return [list(args), kwargs] if kwargs else list(args)


@app.task(name='t.one')
def one(x=None, *more):
    return x


@app.task(name='t.none')
def none(*args, **kwargs):
    return None


@app.task(name='t.ignored', ignore_result=True)
def ignored(*args, **kwargs):
    return 'ignored'


@app.task(name='t.late', acks_late=True)
def late(*args, **kwargs):
    return len(args)


@app.task(name='t.request', bind=True)
def request(self, *args, **kwargs):
    r = self.request
    return {'id': r.id, 'root_id': r.root_id, 'parent_id': r.parent_id, 'group': [r.group, r.group_index], 'headers': r.headers or {},
            'stamps': r.stamps, 'more': [r.retries, r.replaced_task_nesting, r.ignore_result, len(r.callbacks or []),
                                         len(r.errbacks or []), len(r.chain or []), bool(r.chord)]}


@app.task(name='t.fail')
def fail(*args, **kwargs):
    raise ValueError('no', len(args))


@app.task(name='t.fail_late', acks_late=True)
def fail_late(*args, **kwargs):
    raise KeyError('late')


@app.task(name='t.fail_ignored', ignore_result=True)
def fail_ignored(*args, **kwargs):
    raise ValueError('ignored')


@app.task(name='t.fail_kept', ignore_result=True, store_errors_even_if_ignored=True)
def fail_kept(*args, **kwargs):
    raise ValueError('kept')


@app.task(name='t.expected', throws=(KeyError,))
def expected(*args, **kwargs):
    raise KeyError('expected')


@app.task(name='t.retry', bind=True)
def retry(self, *args, **kwargs):
    if self.request.retries == 0:
        raise self.retry(countdown=0)
    return ['again', *args]


@app.task(name='t.retry_args', bind=True)
def retry_args(self, *args, **kwargs):
    if self.request.retries == 0:
        raise self.retry(args=('new',), kwargs={'k': 1}, countdown=0.1, exc=ValueError('once'))
    return [list(args), kwargs]


@app.task(name='t.retry_out', bind=True, max_retries=1)
def retry_out(self, *args, **kwargs):
    raise self.retry(countdown=0, exc=ValueError('out'))


@app.task(name='t.exhausted', bind=True, max_retries=0)
def exhausted(self, *args, **kwargs):
    raise self.retry(countdown=0)


@app.task(name='t.auto', autoretry_for=(ValueError,), max_retries=1, default_retry_delay=0)
def auto(*args, **kwargs):
    raise ValueError('auto')


@app.task(name='t.ignore')
def ignore(*args, **kwargs):
    raise Ignore()


@app.task(name='t.reject')
def reject(*args, **kwargs):
    raise Reject('why')


@app.task(name='t.reject_late', acks_late=True)
def reject_late(*args, **kwargs):
    raise Reject('why', requeue=False)


@app.task(name='t.requeue', bind=True, acks_late=True)
def requeue(self, *args, **kwargs):
    if not self.request.delivery_info.get('redelivered'):
        raise Reject('again', requeue=True)
    return 'second'


@app.task(name='t.state', bind=True)
def state(self, *args, **kwargs):
    self.update_state(state='PROGRESS', meta={'at': 1})
    return 'done'


@app.task(name='t.state_ignore', bind=True)
def state_ignore(self, *args, **kwargs):
    self.update_state(state='HALF', meta={'at': 2})
    raise Ignore()


def given(sig):
    """Copies the signature, because sending mutates it, which would change the stored arguments."""
    return app.signature(copy.deepcopy(sig))


@app.task(name='t.replace', bind=True)
def replace(self, *args, sig=None, **kwargs):
    raise self.replace(given(sig))


@app.task(name='t.add', bind=True)
def add(self, *args, sig=None, **kwargs):
    self.add_to_chord(given(sig))
    return 'added'


@app.task(name='t.spawn', bind=True)
def spawn(self, *args, sig=None, **kwargs):
    given(sig).delay()
    return 'spawned'


@app.task(name='t.spawn_result', bind=True)
def spawn_result(self, *args, sig=None, **kwargs):
    return given(sig).apply_async()


@app.task(name='t.spawn_fail', bind=True)
def spawn_fail(self, *args, sig=None, **kwargs):
    given(sig).delay()
    raise ValueError('spawned')


@app.task(name='t.err')
def err(request, exc, traceback):
    """An errback that the worker calls directly, with the failed request."""
    marks.rpush('marks', json.dumps([request.id, repr(exc), traceback is not None]))


@app.task(name='t.err_id')
def err_id(task_id):
    return ['failed', task_id]


@app.task(name='t.hold', bind=True)
def hold(self, *args, **kwargs):
    """Blocks until the test releases it."""
    while not marks.exists('go'):
        time.sleep(0.01)
    return 'held'


@app.task(name='t.sentinel', ignore_result=True)
def sentinel():
    pass


def build(spec):
    kind = spec['kind']
    parts = [build(part) for part in spec.get('parts', [])]
    if kind == 'task':
        kwargs = dict(spec.get('kwargs', {}))
        if 'sig' in spec:
            kwargs['sig'] = build(spec['sig'])
        sig = app.signature(spec['task'], args=tuple(spec.get('args', [])), kwargs=kwargs,
                            immutable=spec.get('immutable', False))
    elif kind == 'chain':
        sig = chain(*parts)
    elif kind == 'group':
        sig = group(parts)
    elif kind == 'chord':
        sig = chord(parts, build(spec['body']))
    elif kind == 'pipe':
        sig = parts[0]
        for part in parts[1:]:
            sig = sig | part
    elif kind in ('map', 'starmap'):
        sig = getattr(app.tasks[spec['task']], kind)(spec['items'])
    elif kind == 'chunks':
        sig = app.tasks[spec['task']].chunks(spec['items'], spec['size'])
    for link in spec.get('link', []):
        sig.link(build(link))
    for errback in spec.get('link_error', []):
        sig.link_error(build(errback))
    if 'set' in spec:
        sig.set(**spec['set'])
    if 'stamps' in spec:
        sig.stamp(**spec['stamps'])
    return sig


def told(value):
    """Converts a result's value to a form that does not depend on the worker that stored it."""
    if isinstance(value, BaseException):
        return {'error': type(value).__name__, 'module': type(value).__module__, 'args': repr(value.args), 'text': str(value)}
    if isinstance(value, (AsyncResult, GroupResult, ResultSet)):
        return {'result': value.as_tuple()}
    if isinstance(value, (list, tuple)):
        return [told(item) for item in value]
    if isinstance(value, dict):
        return {key: told(item) for key, item in value.items()}
    return value


def got(result):
    try:
        return {'value': told(result.get(timeout=0.02))}
    except Exception as exc:
        return {'raised': told(exc)}


def seen(result):
    """Returns a caller's view of a result, including its parents and children."""
    if result is None:
        return None
    if isinstance(result, ResultSet):
        return {'id': result.id, 'results': [seen(each) for each in result.results], 'parent': seen(result.parent),
                'completed': result.completed_count(), 'ready': result.ready(), 'failed': result.failed(),
                'successful': result.successful()}
    return {'id': result.id, 'state': result.state, 'result': told(result.result), 'traceback': result.traceback is not None,
            'children': told(result.children), 'parent': seen(result.parent),
            'extended': told([result.name, result.args, result.kwargs, result.retries, result.queue, result.worker]),
            'date_done': result.date_done is not None}


# Helpers that inspect a worker, for the programs that twin-member.long.test.ts passes to `Producer.run`.

heard = []
plays = itertools.count(1)
#: Fields of replies and events that vary between runs. Only their presence is compared.
OF_THE_RUN = {'clock', 'local_received', 'pid', 'runtime', 'time_start', 'timestamp', 'traceback', 'utcoffset', 'worker_pid'}
#: The fields that a celeriac worker adds to events; see docs/reference/compat.md.
ONLY_OURS = {('task-received', 'queue'), ('task-revoked', 'celeriac_name')}
ENDS = {'task-failed', 'task-revoked', 'task-succeeded'}


def until(condition):
    end = time.monotonic() + 60
    while True:
        found = condition()
        if found:
            return found
        if time.monotonic() > end:
            raise TimeoutError(condition.__name__)
        time.sleep(0.01)


def steady(value):
    """Masks the fields that vary between runs."""
    if isinstance(value, dict):
        return {str(key): item is not None if key in OF_THE_RUN else steady(item) for key, item in value.items()}
    return [steady(item) for item in value] if isinstance(value, (list, tuple)) else value


def ask(command, **arguments):
    """Returns the worker's reply."""
    with app.connection_for_write() as connection:
        replies = app.control.broadcast(command, arguments=arguments, reply=True, timeout=60, limit=1, connection=connection)
    [[reply]] = [each.values() for each in replies]
    return steady(reply)


def listen():
    """Starts collecting all events."""
    def capture():
        with app.connection_for_read() as connection:
            app.events.Receiver(connection, handlers={'*': heard.append}).capture(wakeup=False)
    threading.Thread(target=capture, daemon=True).start()
    until(lambda: (ask('heartbeat'), heard)[1])


def events(task_id):
    """Returns the events' fields in order, without those that the receiver adds."""
    return [[(key, value) for key, value in steady(event).items() if (event['type'], key) not in ONLY_OURS]
            for event in list(heard) if event.get('uuid') == task_id]


def pass_through():
    """Sends a sentinel task and waits for it. Once it has finished, all earlier tasks have too."""
    task_id = f'after-{next(plays)}'
    app.send_task('t.one', task_id=task_id)
    until(lambda: any(event['type'] == 'task-succeeded' for event in list(heard) if event.get('uuid') == task_id))


def end_of(task_id):
    """Waits until a task is finished, and returns its events and its result."""
    pass_through()
    result = app.AsyncResult(task_id)
    meta = {key: steady({key: value})[key] if key == 'traceback' else told(value) for key, value in result._get_task_meta().items()}
    return {'events': events(task_id), 'meta': {**meta, 'date_done': meta.get('date_done') is not None}, 'seen': seen(result),
            'info': told(result.info), 'failed': result.failed(), 'successful': result.successful(),
            'got': [got(result), told(result.get(propagate=False))] if result.ready() else None}


def play(name, *args, again=False, fails=False, **options):
    """`again`: it runs more than once. `fails`: its last event follows its ack, so the next task can end before it."""
    task_id = f'play-{next(plays)}'
    app.send_task(name, args, task_id=task_id, **options)
    if again or fails:
        until(lambda: any(event['type'] in ENDS for event in list(heard) if event.get('uuid') == task_id))
    return end_of(task_id)


def hold(task_id='held', **options):
    """Starts a task that runs until `let_go` is called."""
    app.signature('t.hold').apply_async(task_id=task_id, **options)
    until(lambda: ask('active'))


def let_go():
    marks.set('go', 1)
    until(lambda: not ask('active'))
    marks.delete('go')


class Producer:
    last = None
    names = globals()

    def send(self, number, spec, options=None, then=None, **_):
        counter = iter(range(1, 1_000_000))
        uuid.__defaults__ = (lambda: f'{number:08d}-0000-4000-8000-{next(counter):012d}',)
        self.last = None
        options = dict(options or {})
        for name in ('link', 'link_error'):
            if name in options:
                options[name] = build(options[name])
        sig = build(spec)
        self.last = sig.apply_async(**options)
        if then == 'revoke':
            self.last.revoke()
        elif then == 'save':
            if isinstance(self.last, GroupResult):
                self.last.save()
        return told(self.last)

    def run(self, code, **_):
        """Runs a program and returns its `answer` or its exception. Its variables persist for the next program."""
        self.names.pop('answer', None)
        try:
            exec(code, self.names)
        except Exception as exc:
            return {'raised': told(exc)}
        return told(self.names.get('answer'))

    def read(self, **_):
        if self.last is None:
            return None
        answer = {'seen': seen(self.last), 'got': got(self.last)}
        if isinstance(self.last, GroupResult):
            restored = GroupResult.restore(self.last.id, app=app)
            answer['restored'] = restored and restored.as_tuple()
        return answer


if __name__ == '__main__':
    from kombu.utils.json import dumps
    producer = Producer()
    for line in sys.stdin:
        order = json.loads(line)
        try:
            answer = dumps({'answer': getattr(producer, order.pop('do'))(**order)})
        except Exception as exc:
            answer = dumps({'error': repr(exc)})
        print(answer, flush=True)
