"""The pytest plugin: loaded before the suite's conftest, so that the worker it imports is ours."""
import gc
import os
import signal
import time
import types

import pytest
import redis

import celery.contrib.pytest as contrib_pytest
import celery.contrib.testing.worker as contrib_worker
from celery import result, signals
from celery.backends.redis import ResultConsumer
from celery.worker import state

from . import results
from .state import SUCCESSFUL, PidOfWorker, Revoked, RevokedStamps, ShouldStop
from .wire_tap import TAP
from .worker import START_LIMIT, WORKER, connect, start_worker

pytest_plugins = ['celery.contrib.pytest']

# Time limits in seconds for a test and its teardown. A test may wait minutes to show that something does not happen.
TEST_LIMIT = 300
TEARDOWN_LIMIT = 60

# Celery only logs errors from signal handlers, so these tests would otherwise pass with their stamps missing.
STRICT_TAP = {
    'test_all_tasks_of_canvas_are_stamped',
    'test_task_received_has_access_to_stamps',
    'test_stamps_remain_on_task_retry',
}


class PatientRedis(redis.StrictRedis):
    """The suite waits up to a minute in BLPOP; redis-py 8 gives up after 5 s."""

    def __init__(self, *args, **kwargs):
        super().__init__(*args, **{'socket_timeout': None, **kwargs})


def flush_after(cls, name):
    """Deliver a task's signals before its result, as happens within one process."""
    original = getattr(cls, name)

    def get(self, *args, **kwargs):
        try:
            return original(self, *args, **kwargs)
        finally:
            TAP.flush()
    setattr(cls, name, get)


def patient_count(original, get_connection):
    """With timeout=0 the helper checks only once, which is a race if the worker is another process."""
    def await_redis_count(expected_count, redis_key='redis-count', timeout=60):
        deadline = time.monotonic() + 20
        while timeout == 0 and time.monotonic() < deadline:
            if int(get_connection().get(redis_key) or 0) >= expected_count:
                break
            time.sleep(0.05)
        return original(expected_count, redis_key=redis_key, timeout=timeout)
    return await_redis_count


def after_subscription(original):
    """Celery's get() sends SUBSCRIBE, and then GET on another connection without waiting for the reply.

    If Redis serves the GET first, get() misses a result that is stored between the two. On loopback,
    Redis has served the SUBSCRIBE by the time it answers a later PING.
    """
    def on_wait_for_pending(self, *args, **kwargs):
        self.backend.client.ping()
        return original(self, *args, **kwargs)
    return on_wait_for_pending


def with_parent_check(original):
    """Celery's get() looks for a parent's error before it subscribes, and after each wait for a message.

    If the parent and the result both fail in between, 5.7 never waits, and raises the result's error
    instead of the parent's.
    """
    def _wait_for_pending(self, *args, on_interval=None, **kwargs):
        has_waited = False
        for event in original(self, *args, on_interval=on_interval, **kwargs):
            has_waited = True
            yield event
        if on_interval and not has_waited:
            on_interval()
    return _wait_for_pending


@pytest.fixture(scope='session')
def celery_session_worker(celery_session_app, celery_includes, celery_class_tasks):
    """Counterpart: celery.contrib.pytest.celery_session_worker."""
    for module in celery_includes:
        celery_session_app.loader.import_task_module(module)
    for task in celery_class_tasks:
        celery_session_app.register_task(task)
    celery_session_app.finalize()
    celery_session_app.set_default()
    celery_session_app.set_current()
    with connect() as client:
        client.flushdb()
    SUCCESSFUL.start()
    WORKER.start()
    TAP.start(celery_session_app)
    try:
        yield WORKER
    finally:
        TAP.stop()
        WORKER.stop()


# Some tests name no fixture and still expect a worker.
@pytest.fixture(autouse=True, scope='session')
def _worker(celery_session_worker):
    yield celery_session_worker


@pytest.fixture(autouse=True)
def _own_signals(request, _worker):
    """Handlers that a test connects do not outlive it."""
    # A discarded result stays subscribed until it is garbage collected, and some tests count the channels.
    gc.collect()
    if not WORKER.is_alive():
        WORKER.restart()
    used = [signals.task_received, signals.before_task_publish]
    saved = [list(used_signal.receivers or ()) for used_signal in used]
    TAP.pending.clear()
    TAP.handler_errors.clear()
    yield
    TAP.flush()
    for used_signal, receivers in zip(used, saved):
        used_signal.receivers = receivers
        used_signal.sender_receivers_cache.clear()
    if TAP.handler_errors and request.node.originalname in STRICT_TAP:
        pytest.fail(f'a handler of task_received failed: {TAP.handler_errors[0]}')


# The suite's conftest takes these names when it is imported, before any hook is called.
contrib_pytest.celery_session_worker = celery_session_worker
contrib_worker.start_worker = start_worker
redis.StrictRedis = PatientRedis


def pytest_configure(config):
    for marker in ('flaky', 'timeout', 'amqp', 'celery'):
        config.addinivalue_line('markers', f'{marker}(*args, **kwargs): of the suite')
    state.revoked_stamps = RevokedStamps()
    state.successful_requests = SUCCESSFUL
    state.revoked = Revoked()
    flush_after(result.AsyncResult, 'get')
    flush_after(result.ResultSet, 'get')
    ResultConsumer.on_wait_for_pending = after_subscription(ResultConsumer.on_wait_for_pending)
    ResultConsumer._wait_for_pending = with_parent_check(ResultConsumer._wait_for_pending)


def read_excluded():
    with open(os.environ['CONFORMANCE_EXCLUDED'], encoding='utf8') as lines:
        rows = [line.rstrip('\n').split('\t') for line in lines]
    return {row[0]: row[1] for row in rows[1:] if row != ['']}


def pytest_collection_modifyitems(items):
    excluded = read_excluded()
    for module in {item.module for item in items}:
        name = module.__name__.rpartition('.')[2]
        if name == 'test_inspect':
            module.os = types.SimpleNamespace(getpid=PidOfWorker)
        if name == 'test_prefork_shutdown':
            module.state = ShouldStop()
        if hasattr(module, 'await_redis_count'):
            module.await_redis_count = patient_count(module.await_redis_count, module.get_redis_connection)
    for item in items:
        test = results.short_name(item.nodeid)
        reason = excluded.get(test, excluded.get(test.partition('[')[0]))
        if reason:
            item.add_marker(pytest.mark.skip(reason=reason))


class Limit:
    """Interrupts a test phase that takes too long. Repeats every 5 s, because a subtest may swallow the error."""

    def __init__(self, item, phase, seconds):
        self.item, self.phase, self.seconds = item, phase, seconds

    def __enter__(self):
        self.before = signal.signal(signal.SIGALRM, self.fire)
        signal.setitimer(signal.ITIMER_REAL, self.seconds, 5.0)

    def fire(self, *_):
        self.item.timed_out = True
        pytest.fail(f'the {self.phase} took more than {self.seconds} s')

    def __exit__(self, *_):
        signal.setitimer(signal.ITIMER_REAL, 0)
        signal.signal(signal.SIGALRM, self.before)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_setup(item):
    with Limit(item, 'setup', START_LIMIT):
        return (yield)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item):
    with Limit(item, 'test', TEST_LIMIT):
        return (yield)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_teardown(item, nextitem):
    with Limit(item, 'teardown', TEARDOWN_LIMIT):
        return (yield)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item, nextitem):
    """After a failed test the next one gets another worker and empty queues."""
    ended = yield
    outcome = results.RESULTS.get(results.short_name(item.nodeid), {}).get('outcome')
    if nextitem is not None and (outcome in ('failed', 'error', 'timeout') or not WORKER.is_alive()):
        WORKER.restart()
    return ended


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item, call):
    report = yield
    report.timed_out = getattr(item, 'timed_out', False)
    return report


def pytest_runtest_logreport(report):
    # A failed subtest also fails its test.
    if type(report).__name__ != 'SubtestReport':
        results.record(report, TAP.handler_errors)
