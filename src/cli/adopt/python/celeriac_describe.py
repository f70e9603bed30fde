"""Describes a Celery app for `celeriac adopt`. It opens no connections, though importing the app may.

Arguments: APP SETTING ...  The TypeScript type of the answer is declared in ../python-app.ts.
"""
import copy
import inspect
import random
import re
import sys

import celery
from celery import schedules
from celery.app.utils import find_app
from celery.exceptions import QueueNotFound
from kombu.transport.virtual.exchange import TopicExchange

from celeriac_code import django_task_of, find_task_code, find_worker_code, run_of
from celeriac_headers import add_header_settings
from celeriac_needs import needs_of
from celeriac_options import batch_of, django_queue_of, find_other_options, own_options
from celeriac_settings import Findings, settings_of
from celeriac_sources import find_callers, find_unregistered_tasks
from celeriac_types import hints_of, signature_of, typescript, union
from celeriac_values import path_of, plain

# Tasks

KINDS = {
    inspect.Parameter.KEYWORD_ONLY: "keyword", inspect.Parameter.VAR_POSITIONAL: "args", inspect.Parameter.VAR_KEYWORD: "kwargs",
}


def describe_parameter(parameter, hints):
    described = {"name": parameter.name, "kind": KINDS.get(parameter.kind, "positional"), "type": "unknown"}
    default = parameter.default
    if parameter.name in hints:
        described["type"] = typescript(hints[parameter.name])
        if default is None and "null" not in described["type"].split(" | "):
            described["type"] = union([described["type"], "null"])
    elif isinstance(default, (bool, str, int, float)):
        described["type"] = typescript(type(default))
    if parameter.kind is parameter.POSITIONAL_ONLY:
        described["isPositionalOnly"] = True
    if default is not parameter.empty:
        described["default"] = plain(default)
    return described


def describe_lock(task, parameters, settings, found):
    """Returns the task's python_lock option, and adds the URL of the lock's Redis to the settings."""
    bases = {path_of(base): base for base in type(task).__mro__}
    params = [{"args": "*", "kwargs": "**"}.get(each["kind"], "") + each["name"] for each in parameters]
    if "celery_once.tasks.QueueOnce" in bases:
        base, makes_key = bases["celery_once.tasks.QueueOnce"], "get_key"
        lock = {"library": "celery-once", "params": params}
        if task.once.get("keys") is not None:
            lock["keys"] = list(task.once["keys"])
        if task.unlock_before_run():
            lock["unlock_before_run"] = True
        once = getattr(task.app.conf, "ONCE", None) or {}
        url = once.get("settings", {}).get("url")
        is_usual = once.get("backend") in ("celery_once.backends.Redis", "celery_once.backends.redis.Redis")
        if url and url != task.app.conf.broker_url:
            settings["celeriac_once_url"] = url
    elif "celery_singleton.singleton.Singleton" in bases:
        base, makes_key = bases["celery_singleton.singleton.Singleton"], "generate_lock"
        lock = {"library": "celery-singleton"}
        if task.unique_on:
            lock.update(params=params, keys=[task.unique_on] if isinstance(task.unique_on, str) else list(task.unique_on))
        config = task.singleton_config
        if config.key_prefix != "SINGLETONLOCK_":
            lock["key_prefix"] = config.key_prefix
        is_usual = config.backend_class.__module__.startswith("celery_singleton.")
        if task.app.conf.get("singleton_backend_url"):
            settings["celeriac_singleton_url"] = config.backend_url
    else:
        return {}
    if not is_usual or getattr(type(task), makes_key) is not getattr(base, makes_key):
        found("lock", lock["library"], task.name)
    return {"python_lock": lock}


def describe_task(task, app, settings, found):
    function = inspect.unwrap(run_of(task))
    batch, django_task = batch_of(task), django_task_of(task)
    # The function of a batch task takes a list of requests, which says nothing about the arguments or the result of a call.
    run, hints = (run_of(task), hints_of(function)) if batch is None else (lambda *args, **kwargs: None, {})
    parameters = [describe_parameter(each, hints) for each in signature_of(run).parameters.values()]
    is_bound = batch is None and inspect.ismethod(getattr(task, "_orig_run", task.run))  # autoretry_for wraps `run`
    if django_task is not None:
        is_bound = bool(getattr(django_task, "takes_context", False))
        parameters = parameters[1:] if is_bound else parameters
    find_task_code(task, app, found)
    find_other_options(task, app, found)
    if [each["name"] for each in parameters][:2] == ["request", "exc"]:
        found("errback", task.name)
    return {
        "name": task.name,
        "doc": (inspect.getdoc(function) or "").split("\n\n")[0],
        "isBound": is_bound,
        "parameters": parameters,
        "result": typescript(hints["return"]) if "return" in hints else "unknown",
        "options": {**own_options(task, app), **describe_lock(task, parameters, settings, found)},
        **({} if batch is None else {"batch": batch}),
    }


def advise_sending_on_commit(found):
    """Adds one note for any Django app. Whether a call runs inside a transaction cannot be read from its source."""
    settings = getattr(sys.modules.get("django.conf"), "settings", None)
    if settings is not None and settings.configured:
        found("commit", "transaction.on_commit")


# Routes


def find_health_check(app, found):
    """django-health-check sends its task to each declared queue, and reports an outage if no worker of one runs it."""
    name = "health_check.contrib.celery.tasks.add"
    if name in app.tasks:
        queues = [queue.name for queue in app.amqp.queues.values()]
        found("health", name, *queues, is_blocker=len(queues) > 1)


def tasks_by_queue(app, names, found):
    """Returns the tasks that Python sends to each queue, in a call without options or from beat."""
    router = copy.copy(app.amqp.router)
    ask = router.query_router

    def ask_safely(*args):
        try:
            return ask(*args)
        except Exception:
            return None  # A router that needs the arguments of a call.

    router.query_router = ask_safely
    calls = [(name, {"queue": django_queue_of(app.tasks[name])}) for name in names]
    calls += [(entry["task"], entry.get("options") or {}) for entry in beat_entries(app).values() if entry.get("task") in names]
    tasks = {}
    for name, given in calls:
        task = app.tasks[name]
        options = {option: given.get(option) or getattr(task, option, None) for option in ("queue", "exchange", "routing_key")}
        random.seed(0)  # A router that sends a random share of the calls elsewhere must answer the same on each run.
        try:
            route = router.route({option: value for option, value in options.items() if value}, name, (), {}, task)
            queues = queues_of(route, app)
        except QueueNotFound as error:
            # Celery raises it while it handles the KeyError for the queue's name.
            found("queue", str((error.__context__ or error).args[0]), name)
            continue
        except Exception:
            continue  # Python cannot send this call either.
        for queue in queues:
            tasks.setdefault(queue, set()).add(name)
    return {queue: sorted(tasks[queue]) for queue in sorted(tasks)}


def queues_of(route, app):
    """Returns the queue that a route names, and the declared queues that its exchange and routing key lead to."""
    queue = route.get("queue") or app.amqp.default_queue
    exchange, key = getattr(route.get("exchange"), "name", route.get("exchange")), route.get("routing_key")
    if queue.exchange is not None and queue.exchange.type != "direct":
        exchange, key = exchange or queue.exchange.name, key or queue.routing_key

    def matches(bound):
        if bound.exchange is None or bound.exchange.name != exchange:
            return False
        if bound.exchange.type == "topic":
            return re.match(TopicExchange(None).key_to_pattern(bound.routing_key or ""), key) is not None
        return bound.exchange.type == "fanout" or bound.routing_key == key

    bound = [each for each in app.amqp.queues.values() if exchange and key and any(map(matches, each.bindings or [each]))]
    return [each.alias or each.name for each in bound or [queue]]


# Beat


def beat_entries(app):
    return {name: dict(entry) for name, entry in (app.conf.beat_schedule or {}).items()}


def describe_schedule(schedule):
    if type(schedule) is schedules.crontab:
        parts = {name: getattr(schedule, f"_orig_{name}") for name in ("minute", "hour", "day_of_week", "day_of_month", "month_of_year")}
        texts = {name: str(part) if isinstance(part, (str, int)) else ",".join(map(str, sorted(part))) for name, part in parts.items()}
        return {"__type__": "crontab", **texts}
    seconds = plain(schedule.run_every if type(schedule) is schedules.schedule else schedule)
    if isinstance(seconds, (int, float)):
        return seconds
    # The repr of another class may contain an address, which would differ on each run.
    return repr(schedule) if isinstance(schedule, schedules.solar) else path_of(schedule)


def beat_settings(app, known):
    """Returns what the console needs to show Python's schedule. Arguments are left out, because they may be secret."""
    entries = {
        str(name): {"task": str(entry.get("task")), "schedule": describe_schedule(entry.get("schedule"))}
        for name, entry in beat_entries(app).items()
    }
    settings = {"celeriac_python_beat_schedule": entries} if entries else {}
    # redbeat also reads its settings in uppercase, and a lock key that is set to None turns the lock off.
    given = {name: app.conf.first(name, name.upper()) for name in known if name.startswith("redbeat_")}
    settings.update({name: plain(value) for name, value in given.items() if value is not None})
    if any(str(key).lower() == "redbeat_lock_key" for key in app.conf.keys()):
        settings.setdefault("redbeat_lock_key", None)
    if "redbeat" in str(app.conf.beat_scheduler).lower():
        settings.setdefault("redbeat_key_prefix", "redbeat:")
    return settings


def main(answer):
    app_name, *known = sys.argv[1:]
    app = find_app(app_name)
    app.loader.import_default_modules()
    app.finalize(auto=True)
    found = Findings()
    settings = {**settings_of(app, known, found), **beat_settings(app, known)}
    names = sorted(name for name in app.tasks if not name.startswith("celery."))
    tasks = [describe_task(app.tasks[name], app, settings, found) for name in names]
    find_worker_code(app, found)
    advise_sending_on_commit(found)
    add_header_settings(app, settings, found)
    # Before the tasks are routed, which declares further queues.
    find_health_check(app, found)
    if names:
        settings["celeriac_python_queues"] = tasks_by_queue(app, names, found)
    find_callers([app.tasks[name] for name in names], found)
    find_unregistered_tasks([app.tasks[name] for name in names], found)
    needs = {name: needs_of(app.tasks[name]) for name in names}
    described = {"settings": settings, "tasks": tasks, "needs": needs, "findings": found.list()}
    answer({"name": str(app.main or app_name), "celery": celery.__version__, **described})
