"""Python's side of `celeriac adopt --verify`. Answers with the app's settings, then runs one command per line of stdin.

Arguments: APP SETTING ...  The commands' TypeScript types are declared in ../verify/python-side.ts.

It uses the app's own connections, serializers and result backend, but starts no worker: that would run the app's
bootsteps, and restore other workers' unacknowledged messages.
"""
import datetime
import json
import signal
import sys
import traceback
import types

import celery
from celery.app.routes import Router
from celery.app.task import Context
from celery.app.utils import find_app
from celery.backends.base import DisabledBackend
from celery.utils.dispatch import Signal
from kombu import Queue
from kombu.serialization import prepare_accept_content, registry

from celeriac_code import own_serializers
from celeriac_headers import add_header_settings
from celeriac_settings import Findings, settings_of
from celeriac_values import path_of, plain

# Swallows the event of `task_send_sent_event`.
NO_EVENTS = types.SimpleNamespace(publish=lambda *args, **kwargs: None)


def mute_celery_signals():
    """Keeps only Celery's own handlers, and those of `on_after_configure`, which may change the settings."""
    live_receivers = Signal._live_receivers

    def own_receivers(self, sender):
        receivers = live_receivers(self, sender)
        if self.name == "app.on_after_configure":
            return receivers
        return [receiver for receiver in receivers if path_of(receiver).startswith("celery.")]

    Signal._live_receivers = own_receivers


def mute_model_signals():
    """Storing a result in Django's database would send `post_save` and the like."""
    signals = sys.modules.get("django.db.models.signals")
    if signals is not None:
        signals.ModelSignal.send = lambda self, sender, **named: []


def other_serializers(app):
    """Describes the serializers that the app registers or its tasks use, except the defaults, which all probes use."""
    own = dict(own_serializers())
    used = {task.serializer for task in app.tasks.values()}
    # A call or a route can choose any serializer that workers accept.
    accepted = {name for name in own if {name, registry.name_to_type[name]} & (set(app.conf.accept_content or ()) - {"application/json"})}
    names = {*own, *used} - {app.conf.task_serializer, None} - ({app.conf.result_serializer} - used)
    return [{"name": name, "isOwn": name in own, "isUsed": name in used | accepted} for name in sorted(names)]


class Commands:
    def __init__(self, app):
        self.app = app
        self.requests = {}

    def connect_broker(self):
        for connection in (self.app.connection_for_write(), self.app.connection_for_read()):
            with connection:
                connection.ensure_connection(max_retries=0)

    def connect_backend(self, id):
        """Returns false if the app stores no results."""
        if isinstance(self.app.backend, DisabledBackend):
            return False
        self.app.backend.get_task_meta(id, cache=False)
        return True

    def send(self, queue, task, id, args, kwargs, priority, ignore_result, **options):
        # Without the app's routes and exchanges, which could lead to one of its queues.
        router = Router([], {}, app=self.app)
        # An AsyncResult would open the result backend, whose failure has been reported by then.
        no_result = (lambda id: types.SimpleNamespace()) if ignore_result else None
        self.app.send_task(
            task, args, kwargs, task_id=id, queue=Queue(queue), router=router, declare=[],
            priority=priority, ignore_result=ignore_result, result_cls=no_result, retry=False, event_dispatcher=NO_EVENTS,
            **options,
        )

    def receive(self, queue):
        """Returns the next call in the queue, or None."""
        with self.app.connection_for_read() as connection:
            accept = prepare_accept_content(self.app.conf.accept_content)
            message = Queue(queue)(connection.default_channel).get(no_ack=True, accept=accept)
            if message is None:
                return None
            body = message.decode()
        fields = dict(message.headers, args=body[0], kwargs=body[1]) if "task" in message.headers else body
        self.requests[fields["id"]] = Context(fields, hostname="verify", properties=message.properties, delivery_info=message.delivery_info)
        return plain({"headers": message.headers, **{name: fields[name] for name in ("id", "args", "kwargs")}})

    def store(self, id, result, error):
        """Stores the outcome of a call that `receive` has returned."""
        if error is None:
            self.app.backend.mark_as_done(id, result, request=self.requests[id])
            return
        try:
            raise ValueError(error)
        except ValueError as exception:
            self.app.backend.mark_as_failure(id, exception, traceback.format_exc(), request=self.requests[id], call_errbacks=False)

    def read(self, id):
        meta = self.app.backend.get_task_meta(id, cache=False)
        result, time = meta["result"], meta.get("date_done")
        if isinstance(result, BaseException):
            result = {"type": type(result).__name__, "args": result.args}
        if isinstance(time, str):
            time = datetime.datetime.fromisoformat(time.replace("Z", "+00:00"))
        # Times are only compared with each other, so any zone will do for those that have none.
        seconds = time and time.replace(tzinfo=time.tzinfo or datetime.timezone.utc).timestamp()
        return {"state": meta["status"], "result": plain(result), "seconds": seconds}

    def purge(self, queue):
        with self.app.connection_for_write() as connection:
            connection.default_channel.queue_purge(queue)

    def forget(self, id):
        self.app.backend.forget(id)


def main(answer):
    # Ctrl+C reaches both processes, and celeriac still needs this one to clean up.
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    app_name, *known = sys.argv[1:]
    mute_celery_signals()
    app = find_app(app_name)
    app.loader.import_default_modules()
    mute_model_signals()
    found = Findings()
    app.finalize(auto=True)
    settings = settings_of(app, known, found)
    add_header_settings(app, settings, found)
    answer({"celery": celery.__version__, "settings": settings, "findings": found.list(), "serializers": other_serializers(app)})
    commands = Commands(app)
    for line in sys.stdin:
        name, arguments = json.loads(line)
        try:
            answer({"value": getattr(commands, name)(**arguments)})
        except Exception as error:
            answer({"error": f"{type(error).__name__}: {error}"})
