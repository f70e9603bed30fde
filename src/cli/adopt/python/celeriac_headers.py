"""Finds the headers that add-ons attach to the app's messages, and other code that may attach some."""
import importlib.util
import inspect
import sys

from celery import signals

from celeriac_code import CARRIED_OVER, decorator_of, handlers_of
from celeriac_values import path_of

SCOPE, PASSED = "celeriac_scope_headers", "celeriac_passed_headers"


def guid_headers():
    return [sys.modules["django_guid.config"].settings.guid_header_name]


def correlation_header_of(handler):
    """Version 4 takes the name as an argument. With version 5, the app copies the handler and a constant from the README."""
    if inspect.isfunction(handler) and handler.__name__ == "transfer_correlation_id" and is_used("asgi_correlation_id"):
        return inspect.getclosurevars(handler).nonlocals.get("header_key") or handler.__globals__.get("CORRELATION_ID_HEADER")
    return None


def correlation_headers():
    names = map(correlation_header_of, handlers_of(signals.before_task_publish))
    return [next(filter(None, names), "CORRELATION_ID")]


def datadog_headers():
    return [f"x-datadog-{name}" for name in ("trace-id", "parent-id", "sampling-priority", "origin", "tags")]


# The package, the module whose import shows that the app uses it, the setting, and its headers. The comments name the
# versions whose source was read.
ADD_ONS = [
    ("tenant-schemas-celery", "tenant_schemas_celery.app", SCOPE, lambda: ["_schema_name"]),  # 5.0.0
    ("django-structlog", "django_structlog.celery.receivers", PASSED, lambda: ["__django_structlog__"]),  # 11.0.0
    ("django-guid", "django_guid.integrations.celery.signals", PASSED, guid_headers),  # 3.6.1
    ("asgi-correlation-id", "asgi_correlation_id", PASSED, correlation_headers),  # 4.3.4, 5.0.1
    ("elastic-apm", "elasticapm.contrib.celery", PASSED, lambda: ["elasticapm"]),  # 6.26.3
    ("ddtrace", "ddtrace", PASSED, datadog_headers),  # 4.18.0
]
KNOWN_CODE = (*CARRIED_OVER, *(module.partition(".")[0] + "." for _, module, *_ in ADD_ONS))


def is_used(module):
    # `ddtrace-run` imports its package before the app, which need not mention it.
    return module in sys.modules or (module == "ddtrace" and importlib.util.find_spec(module) is not None)


def add_header_settings(app, settings, found):
    """Adds the headers of known add-ons to those that the app's settings list, and reports other code that may add some."""
    for package, module, setting, read_headers in ADD_ONS:
        if is_used(module):
            headers, own = read_headers(), settings.get(setting, [])
            settings[setting] = list(dict.fromkeys([*(own if isinstance(own, list) else [own]), *headers]))
            found("scope" if setting == SCOPE else "passed", package, *headers)
    tasks = [task for name, task in app.tasks.items() if not name.startswith("celery.")]
    find_overrides([app], ["send_task"], found)
    find_overrides([app.amqp], ["as_task_v2", "_create_task_sender"], found)
    find_overrides(tasks, ["apply_async", "delay"], found)
    for handler in handlers_of(signals.before_task_publish):
        if not path_of(handler).startswith(KNOWN_CODE) and not correlation_header_of(handler):
            found("sender", f"{path_of(handler)} (before_task_publish)")


def find_overrides(instances, methods, found):
    """Reports the unknown code that replaces these methods, in a subclass or by a patch of a class or an instance."""
    # By `__class__`, because the app may be a proxy.
    owners = {id(owner): owner for instance in instances for owner in (instance, *instance.__class__.__mro__)}
    for owner in owners.values():
        for method in vars(owner).keys() & methods:
            if isinstance(owner, type) and not owner.__module__.startswith(KNOWN_CODE):
                found("sender", f"{path_of(owner)}.{method}")
                continue
            for author in authors_of(vars(owner)[method]):
                if not author.startswith(KNOWN_CODE):
                    found("sender", f"{author} ({method})")


def authors_of(function):
    """Returns the names of a function and of the decorators around it."""
    wrappers = []
    innermost = inspect.unwrap(function, stop=wrappers.append)
    # A wrapper of the package wrapt, which ddtrace uses, keeps its function in this attribute.
    return [decorator_of(getattr(layer, "_self_wrapper", layer)) for layer in (*wrappers, innermost)]
