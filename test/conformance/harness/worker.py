"""The worker under test. It has its own process group, and restarts when a test needs a fresh or different worker."""
import collections
import contextlib
import glob
import os
import signal
import subprocess
import time
import types

from celery import Celery
from celery.utils.nodenames import anon_nodename
import redis

OUT = os.environ['CONFORMANCE_OUT']

# Seconds to wait for the worker's first reply. Only a hung worker takes this long.
START_LIMIT = 180
# Seconds that a worker has to exit before its process group is killed.
STOP_LIMIT = 8


def connect():
    return redis.Redis.from_url(os.environ['TEST_BROKER'])


def clean_broker():
    """Delete queued and unacknowledged tasks, but keep the bindings."""
    with connect() as client:
        waiting = [key for key in client.keys('celery*')
                   if not key.startswith((b'celery-task-', b'celery-taskset-'))]
        client.delete('unacked', 'unacked_index', 'unacked_mutex', *waiting)


class ExternalWorker:
    def __init__(self):
        self.process = None
        self.nodename = anon_nodename()
        self.starts = 0

    def start(self, **settings):
        """Start the worker and wait until it replies. `settings` are extra environment variables."""
        environment = dict(
            os.environ,
            CELERY_BROKER_URL=os.environ['TEST_BROKER'],
            CELERY_RESULT_BACKEND=os.environ['TEST_BACKEND'],
            CELERY_RESULT_EXTENDED='1',
            WORKER_NODENAME=self.nodename,
        )
        environment.update({'WORKER_CONCURRENCY': '1', **settings})
        self.starts += 1
        with open(os.path.join(OUT, 'worker.log'), 'ab') as log:
            log.write(b'\n===== start %d =====\n' % self.starts)
            log.flush()
            self.process = subprocess.Popen(
                os.environ['CONFORMANCE_WORKER'], shell=True, env=environment, start_new_session=True,
                stdin=subprocess.DEVNULL, stdout=log, stderr=subprocess.STDOUT)
        self._await_answer()

    def _await_answer(self):
        app = Celery('conformance-probe', set_as_current=False,
                     broker=os.environ['TEST_BROKER'], backend=os.environ['TEST_BACKEND'])
        deadline = time.monotonic() + START_LIMIT
        try:
            while time.monotonic() < deadline:
                if self.process.poll() is not None:
                    raise RuntimeError(f'the worker ended with {self.process.returncode} before it answered: see worker.log')
                if any(self.nodename in reply for reply in app.control.ping(timeout=0.5) or ()):
                    # The harness learns from events which tasks have succeeded.
                    app.control.enable_events(destination=[self.nodename], reply=True, timeout=5, limit=1)
                    return
        finally:
            app.close()
        raise RuntimeError(f'the worker did not answer within {START_LIMIT} s')

    def is_alive(self):
        return self.process is not None and self.process.poll() is None

    def stop(self, gently=True):
        process, self.process = self.process, None
        if process is None:
            return
        if gently and process.poll() is None:
            process.terminate()
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(STOP_LIMIT)
        with contextlib.suppress(ProcessLookupError, PermissionError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()

    def restart(self):
        self.stop(gently=False)
        clean_broker()
        self.start()

    def pids(self):
        """The process ids of the command and all its descendants."""
        if self.process is None:
            return set()
        children = collections.defaultdict(list)
        for stat in glob.glob('/proc/[0-9]*/stat'):
            with contextlib.suppress(OSError), open(stat) as line:
                # The state and the parent id follow the name, which may contain any character.
                children[int(line.read().rpartition(')')[2].split()[1])].append(int(stat.split('/')[2]))
        found, left = set(), [self.process.pid]
        while left:
            pid = left.pop()
            found.add(pid)
            left.extend(children[pid])
        return found


WORKER = ExternalWorker()


@contextlib.contextmanager
def start_worker(app, concurrency=1, shutdown_timeout=10.0, **_):
    """Counterpart: celery.contrib.testing.worker.start_worker, for tests that want a worker of their own.

    The suite's worker makes room for one with the settings that the test gave the app. It must end by itself on TERM.
    """
    conf = app.conf
    WORKER.stop(gently=False)
    clean_broker()
    WORKER.start(
        WORKER_CONCURRENCY=str(concurrency),
        CELERY_TASK_ACKS_LATE='1' if conf.task_acks_late else '0',
        CELERY_WORKER_DEDUPLICATE_SUCCESSFUL_TASKS='1' if conf.worker_deduplicate_successful_tasks else '0')
    try:
        yield types.SimpleNamespace(consumer=types.SimpleNamespace(amqheartbeat=conf.broker_heartbeat))
        process = WORKER.process
        if process.poll() is None:
            process.terminate()
        assert process.wait(shutdown_timeout) == 0, 'the worker did not end as it should'
    finally:
        WORKER.restart()
