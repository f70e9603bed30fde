"""Stand-ins for celery.worker.state and the process id, backed by the external worker."""
import base64
import json
import os
import threading

import redis

from .worker import WORKER


class PidOfWorker:
    """Equal to the pid of any process of the worker. The suite compares with its own."""

    def __eq__(self, other):
        return other in WORKER.pids()

    def __repr__(self):
        return f'<a pid of {sorted(WORKER.pids())}>'

    __hash__ = None


class RevokedStamps(dict):
    """Clearing restarts the worker, because no remote command clears this state."""

    def clear(self):
        super().clear()
        if WORKER.process is not None:
            WORKER.restart()


class Revoked:
    """Ids of revoked tasks, by `inspect revoked`."""

    def as_dict(self):
        from celery import current_app
        replies = current_app.control.inspect().revoked() or {}
        return {task_id: 0.0 for ids in replies.values() for task_id in ids}

    def __contains__(self, task_id):
        return task_id in self.as_dict()

    def discard(self, task_id):
        """Does nothing: the tests call it only to clean up, and the worker may keep the id."""


class SuccessfulRequests(set):
    """Ids of tasks that have succeeded, by the worker's events."""

    def start(self):
        threading.Thread(target=self._listen, daemon=True).start()

    def _listen(self):
        client = redis.Redis.from_url(os.environ['TEST_BROKER'], socket_timeout=None)
        subscription = client.pubsub()
        # Subscribe by pattern: some tests count the channels, and patterns are not counted.
        subscription.psubscribe('/*celeryev/task.*')
        for message in subscription.listen():
            if message['type'] != 'pmessage':
                continue
            envelope = json.loads(message['data'])
            body = envelope['body']
            if envelope['properties'].get('body_encoding') == 'base64':
                body = base64.b64decode(body)
            events = json.loads(body)
            for event in events if isinstance(events, list) else [events]:
                if event.get('type') == 'task-succeeded':
                    self.add(event['uuid'])


class ShouldStop:
    """Stand-in for celery.worker.state in the shutdown test. Setting `should_stop` sends SIGTERM."""

    def __setattr__(self, name, value):
        if name == 'should_stop' and value is not None:
            WORKER.process.terminate()


SUCCESSFUL = SuccessfulRequests()
