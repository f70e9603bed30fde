"""Describes a Celery app as JSON, for `celeriac adopt`. Runs in the app's own Python (3.8 or later) and opens no connections.

Usage: python - APP SETTING ...  with this file on stdin. The JSON is the last line of stdout.
Its TypeScript type is declared in python-app.ts.
"""
import collections.abc
import datetime
import decimal
import enum
import inspect
import json
import math
import os
import re
import sys
import types
import typing
import uuid
import weakref
from urllib.parse import quote, urlencode

# Redirect stdout to stderr, so that output printed while the app is imported does not mix with the JSON.
answer = os.fdopen(os.dup(1), "w")
os.dup2(2, 1)

import celery
from celery import signals
from celery.app import backends
from celery.app.annotations import resolve_all
from celery.app.defaults import DEFAULTS
from celery.app.utils import find_app
from kombu import Exchange, Queue, serialization
from kombu.common import Broadcast


# Values


def path_of(value):
    named = value if hasattr(value, "__qualname__") else type(value)
    return f"{getattr(named, '__module__', '')}.{named.__qualname__}"


def plain(value):
    """Converts a value to JSON data. An object that JSON cannot represent becomes {"__python__": its name}."""
    if isinstance(value, enum.Enum):
        return plain(value.value)
    if isinstance(value, float) and not math.isfinite(value):
        return {"__python__": f"float('{value}')"}
    if value is None or isinstance(value, (str, bool, int, float)):
        return value
    if isinstance(value, datetime.timedelta):
        return value.total_seconds()
    if isinstance(value, (datetime.tzinfo, os.PathLike)):
        return str(value)
    if isinstance(value, Queue):
        return plain_queue(value)
    if isinstance(value, Exchange):
        return value.name
    if isinstance(value, re.Pattern):
        return {"__python__": f"re.compile({value.pattern!r})"}
    if isinstance(value, collections.abc.Mapping):
        if any(isinstance(key, re.Pattern) for key in value):
            return [[plain(key), plain(item)] for key, item in value.items()]
        return {str(plain(key)): plain(item) for key, item in value.items()}
    if isinstance(value, (set, frozenset)):
        return sorted(map(plain, value), key=json.dumps)
    if isinstance(value, (list, tuple)):
        return [plain(item) for item in value]
    return {"__python__": path_of(value)}


def plain_binding(bound):
    fields = {"routing_key": bound.routing_key} if bound.routing_key else {}
    if bound.exchange is not None and bound.exchange.name:
        fields.update(exchange=bound.exchange.name, exchange_type=bound.exchange.type)
    return fields


def plain_queue(queue):
    if isinstance(queue, Broadcast):
        # A broadcast queue's real name is random, so use its alias.
        return {"name": queue.alias, "exchange": queue.exchange.name, "exchange_type": "fanout", "broadcast": True}
    fields = {"name": queue.name, **plain_binding(queue)}
    if queue.alias:
        fields["alias"] = queue.alias
    if queue.bindings:
        fields["bindings"] = sorted(map(plain_binding, queue.bindings), key=json.dumps)
    return fields


# Settings


def changed_settings(conf, known):
    """Returns the settings that differ from the defaults, as the installed Celery version resolves them."""
    # Celery derives these from task_default_queue, as celeriac does.
    defaults = dict(DEFAULTS, task_default_exchange=conf.task_default_queue, task_default_routing_key=conf.task_default_queue)
    defaults.update(broker_read_url=conf.broker_url, broker_write_url=conf.broker_url)
    settings = {name: plain(getattr(conf, name)) for name in DEFAULTS if getattr(conf, name) != defaults[name]}
    for name in known:
        if name.startswith("celeriac_") and conf.get(name) is not None:
            settings[name] = plain(conf.get(name))
    return settings


def result_store(app, found):
    """Returns the settings that locate the result backend, including those from Django's settings."""
    if not app.conf.result_backend:
        return {}
    backend, _ = backends.by_url(app.conf.result_backend, app.loader)
    bases = {path_of(base) for base in backend.__mro__}
    if not backend.__module__.startswith(("celery.", "django_celery_results.")):
        found("backend", path_of(backend))
    if "django_celery_results.backends.database.DatabaseBackend" in bases:
        return {"result_backend": "django-db", "celeriac_django_database_url": django_database_url(backend)}
    if "django_celery_results.backends.cache.CacheBackend" in bases:
        return {"result_backend": "django-cache", "celeriac_django_cache_url": django_cache_url(app)}
    return {}


def django_database_url(backend):
    from django.db import connections, router

    connection = connections[router.db_for_write(backend.TaskModel)]
    database = connection.settings_dict
    if connection.vendor == "sqlite":
        return "sqlite:///" + quote(os.path.abspath(database["NAME"]))
    if connection.vendor not in ("postgresql", "mysql"):
        return {"__python__": database["ENGINE"]}
    options = database["OPTIONS"]
    query = {name: options[name] for name in ("sslmode", "ssl_mode", "sslrootcert", "sslcert", "sslkey", "options") if options.get(name)}
    if isinstance(options.get("ssl"), dict):
        query.update({f"ssl_{name}": options["ssl"][name] for name in ("ca", "cert", "key") if options["ssl"].get(name)})
    host = database["HOST"] or "localhost"
    if host.startswith("/"):
        query["host" if connection.vendor == "postgresql" else "unix_socket"], host = host, "localhost"
    login = ":".join(quote(str(part or ""), safe="") for part in (database["USER"], database["PASSWORD"])).rstrip(":")
    scheme = "postgres" if connection.vendor == "postgresql" else "mysql"
    address = (f"[{host}]" if ":" in host else host) + (f":{database['PORT']}" if database["PORT"] else "")
    return with_query(f"{scheme}://{login and login + '@'}{address}/{quote(database['NAME'], safe='')}", query)


def django_cache_url(app):
    from django.conf import settings

    cache = settings.CACHES[app.conf.cache_backend or "default"]
    if "redis" not in cache["BACKEND"].lower() or cache.get("KEY_FUNCTION"):
        return {"__python__": cache["BACKEND"]}
    location = cache["LOCATION"]
    url = re.split("[;,]", location)[0] if isinstance(location, str) else location[0]
    password = {name.lower(): value for name, value in cache.get("OPTIONS", {}).items()}.get("password")
    if password and "@" not in url:
        url = url.replace("://", f"://:{quote(password, safe='')}@", 1)
    return with_query(url, {name.lower(): cache[name] for name in ("KEY_PREFIX", "VERSION") if cache.get(name)})


def with_query(url, query):
    return url + ("&" if "?" in url else "?") + urlencode(query, quote_via=quote) if query else url


# Types

SCALARS = [
    (bool, "boolean"), (str, "string"), ((int, float), "number"), ((bytes, bytearray), "Uint8Array"),
    (datetime.datetime, "Date"), (datetime.date, "PlainDate"), (datetime.time, "PlainTime"),
    (decimal.Decimal, "Decimal"), (uuid.UUID, "Uuid"), (type(None), "null"),
]


def union(members):
    members = list(dict.fromkeys(members))
    return "unknown" if "unknown" in members or not members else " | ".join(members)


def literal(value):
    value = plain(value)
    return "unknown" if isinstance(value, (dict, list)) else json.dumps(value)


def hints_of(owner):
    """Resolves type hints. If one fails, such as a name imported under TYPE_CHECKING, the others are still returned."""
    try:
        return typing.get_type_hints(owner)
    except Exception:
        scope = vars(sys.modules.get(getattr(owner, "__module__", None), typing))
        hints = {}
        for name, hint in getattr(owner, "__annotations__", {}).items():
            try:
                hints.update(typing.get_type_hints(types.SimpleNamespace(__annotations__={name: hint}), scope))
            except Exception:
                pass
        return hints


def typescript(hint, outer=()):
    """Returns the TypeScript type of the value that celeriac receives for a Python type hint."""
    if hint in outer:
        return "unknown"
    inner = lambda each: typescript(each, (*outer, hint))
    origin, members = typing.get_origin(hint) or hint, typing.get_args(hint)
    if hasattr(hint, "__supertype__"):
        return inner(hint.__supertype__)
    if origin is typing.Literal:
        return union(map(literal, members))
    if origin is typing.Union or origin is getattr(types, "UnionType", typing.Union):
        return union(map(inner, members))
    if not isinstance(origin, type):
        return "unknown"
    if issubclass(origin, enum.Enum):
        return union(map(literal, origin))
    for classes, name in SCALARS:
        if issubclass(origin, classes):
            return name
    if hasattr(origin, "__total__"):
        optional = getattr(origin, "__optional_keys__", ())
        return object_type((name, name in optional, inner(each)) for name, each in hints_of(origin).items())
    if hasattr(origin, "model_fields"):
        # Celery sends a model as pydantic's JSON, in which dates, decimals, UUIDs and bytes are strings.
        fields = object_type((name, not field.is_required(), inner(field.annotation)) for name, field in origin.model_fields.items())
        return re.sub(r'(?<!["\w])(Date|PlainDate|PlainTime|Decimal|Uuid|Uint8Array)(?!["\w])', "string", fields)
    if issubclass(origin, collections.abc.Mapping):
        return f"Record<string, {inner(members[1]) if len(members) == 2 else 'unknown'}>"
    if origin is tuple and members and members[-1] is not Ellipsis:
        return f"[{', '.join(map(inner, members))}]"
    if origin in (list, tuple, set, frozenset) or (origin.__module__ == "collections.abc" and hasattr(origin, "__iter__")):
        return f"Array<{inner(members[0]) if members else 'unknown'}>"
    return "unknown"


def object_type(fields):
    members = [f"{json.dumps(name)}{'?' * optional}: {kind}" for name, optional, kind in fields]
    return "{ " + "; ".join(members) + " }" if members else "Record<string, unknown>"


# Tasks

KINDS = {
    inspect.Parameter.KEYWORD_ONLY: "keyword", inspect.Parameter.VAR_POSITIONAL: "args", inspect.Parameter.VAR_KEYWORD: "kwargs",
}
OPTIONS = """
    queue exchange routing_key priority serializer compression expires time_limit soft_time_limit ignore_result
    max_retries default_retry_delay retry_backoff retry_backoff_max retry_jitter acks_late acks_on_failure_or_timeout
    reject_on_worker_lost store_errors_even_if_ignored track_started rate_limit trail send_events resultrepr_maxsize
""".split()
ERROR_OPTIONS = ["autoretry_for", "dont_autoretry_for", "throws"]
HOOKS = ["__call__", "apply_async", "before_start", "on_success", "on_failure", "on_retry", "after_return", "on_replace", "retry"]
CARRIED_OVER = ("celery.", "celery_once.", "celery_singleton.", "builtins")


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


def own_options(task, app):
    """Returns the options that the decorator, a base class or an annotation sets differently from the app's defaults."""
    from_settings = {attribute: app.conf.get(setting) for attribute, setting in celery.Task.from_config}
    options = {}
    for name in OPTIONS:
        usual = from_settings[name] if name in from_settings else getattr(celery.app.task.Task, name, None)
        value = getattr(task, name, None)
        if value != usual and (value is not None or name == "max_retries"):
            options[name] = value.alias or value.name if isinstance(value, Queue) else plain(value)
    for name in ERROR_OPTIONS:
        if getattr(task, name, None):
            options[name] = [error.__name__ for error in getattr(task, name)]
    retries = getattr(task, "retry_kwargs", None) or {}
    for name, option in (("max_retries", "max_retries"), ("countdown", "default_retry_delay")):
        if name in retries:
            options[option] = plain(retries[name])
    return options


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
    function = inspect.unwrap(task.run)
    hints = hints_of(function)
    parameters = [describe_parameter(each, hints) for each in inspect.signature(task.run).parameters.values()]
    # task_annotations are reported with the settings.
    annotated = {name for annotation in resolve_all(app.annotations, task) for name in annotation}
    for base in type(task).__mro__:
        is_own = base is type(task)
        hooks = [name for name in HOOKS if name in vars(base) and not (is_own and name in annotated)]
        if hooks and not base.__module__.startswith(CARRIED_OVER):
            found("base", ", ".join(hooks) if is_own else f"{path_of(base)} ({', '.join(hooks)})", task.name)
    if [each["name"] for each in parameters][:2] == ["request", "exc"]:
        found("errback", task.name)
    return {
        "name": task.name,
        "doc": (inspect.getdoc(function) or "").split("\n\n")[0],
        "isBound": inspect.ismethod(getattr(task, "_orig_run", task.run)),  # autoretry_for wraps `run`
        "parameters": parameters,
        "result": typescript(hints["return"]) if "return" in hints else "unknown",
        "options": {**own_options(task, app), **describe_lock(task, parameters, settings, found)},
    }


# Code that runs in the Python worker


def find_worker_code(app, found):
    for name in sorted(signals.__all__):
        if name.startswith(("beat_", "eventlet_")) or name in ("import_modules", "user_preload_options"):
            continue
        for _, receiver in getattr(signals, name).receivers:
            receiver = receiver() if isinstance(receiver, weakref.ReferenceType) else receiver
            if receiver is not None and not path_of(receiver).startswith("celery."):
                found("signal", name, path_of(receiver))
    for steps in app.steps.values():
        for step in steps:
            found("bootstep", step if isinstance(step, str) else path_of(step))
    for name, content_type in serialization.registry.name_to_type.items():
        if name not in ("json", "pickle", "yaml", "msgpack"):
            found("serializer", name, content_type)


def describe(app_name, known_settings):
    app = find_app(app_name)
    app.loader.import_default_modules()
    app.finalize(auto=True)
    findings = collections.defaultdict(set)

    def found(kind, subject, *details):
        findings[kind, subject].update(details)

    settings = {**changed_settings(app.conf, known_settings), **result_store(app, found)}
    names = sorted(name for name in app.tasks if not name.startswith("celery."))
    tasks = [describe_task(app.tasks[name], app, settings, found) for name in names]
    find_worker_code(app, found)
    return {
        "name": str(app.main or app_name),
        "celery": celery.__version__,
        "settings": settings,
        "tasks": tasks,
        "findings": [{"kind": kind, "subject": subject, "details": sorted(findings[kind, subject])} for kind, subject in sorted(findings)],
    }


answer.write("\n" + json.dumps(describe(sys.argv[1], sys.argv[2:])) + "\n")
answer.flush()
# Threads that the app has started must not keep the process alive.
os._exit(0)
