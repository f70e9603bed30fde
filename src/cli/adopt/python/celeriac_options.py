"""Reads the options of a task, and reports those of its decorator that are not translated."""
import inspect

import celery
from kombu import Queue

from celeriac_code import HOOKS, annotated_names, decorator_of, django_task_of, wrappers_of
from celeriac_values import path_of, plain

OPTIONS = """
    queue exchange routing_key priority serializer compression expires time_limit soft_time_limit ignore_result
    max_retries default_retry_delay retry_backoff retry_backoff_max retry_jitter acks_late acks_on_failure_or_timeout
    reject_on_worker_lost store_errors_even_if_ignored track_started rate_limit trail send_events resultrepr_maxsize
""".split()
ERROR_OPTIONS = ["autoretry_for", "dont_autoretry_for", "throws"]
RETRY_KWARGS = {"max_retries": "max_retries", "countdown": "default_retry_delay"}
BATCH_OPTIONS = {"flush_every": "size", "flush_interval": "wait"}
# The options that are dicts, with the keys that are translated.
DICT_OPTIONS = {"retry_kwargs": RETRY_KWARGS, "once": ["keys", "unlock_before_run"]}
# The attributes of a task's class that are translated, reported as methods, or set by Celery itself.
HANDLED = {*OPTIONS, *ERROR_OPTIONS, *DICT_OPTIONS, *HOOKS, "unique_on", "app", "name", "run", "request_stack"}
# The options that Celery or a supported lock package reads, although `Task` has no such attribute.
UNDECLARED_OPTIONS = ["delivery_mode", "immediate", "mandatory", "raise_on_duplicate", "lock_expiry"]
# The variables in which Celery's wrapper keeps the options `pydantic_*`, with their defaults. Celery: app/base.py, 5.7.0
PYDANTIC_DEFAULTS = {"strict": False, "context": {}, "dump_kwargs": {"mode": "json"}}


def app_defaults(app):
    return {"typing": app.strict_typing, **{attribute: app.conf.get(setting) for attribute, setting in celery.Task.from_config}}


def own_options(task, app):
    """Returns the options that the decorator, a base class or an annotation sets differently from the app's defaults."""
    defaults = app_defaults(app)
    options = {}
    for name in OPTIONS:
        usual = defaults.get(name, getattr(celery.Task, name, None))
        value = getattr(task, name, None)
        if value != usual and (value is not None or name == "max_retries"):
            options[name] = value.alias or value.name if isinstance(value, Queue) else plain(value)
    for name in ERROR_OPTIONS:
        errors = getattr(task, name, None)
        if errors:
            # Celery passes `throws` to isinstance(), so one class works too.
            options[name] = [error.__name__ for error in ([errors] if isinstance(errors, type) else errors)]
    if django_queue_of(task):
        options["queue"] = django_queue_of(task)
    retries = getattr(task, "retry_kwargs", None) or {}
    options.update({option: plain(retries[name]) for name, option in RETRY_KWARGS.items() if name in retries})
    return options


def django_queue_of(task):
    """Returns the queue that `enqueue()` of a Django task passes to Celery, or None."""
    django_task = django_task_of(task)
    if django_task is None:
        return None
    # django-tasks-celery 0.1.1 leaves the queue "default" to Celery's routes. django-tasks-fennel 0.1 passes it on.
    is_routed = django_task.queue_name == "default" and not type(django_task).__module__.startswith("django_tasks_fennel")
    return None if is_routed else django_task.queue_name


def batch_of(task):
    """Returns the size and the wait of a task of celery-batches, or None for any other task."""
    if "celery_batches.Batches" not in map(path_of, type(task).__mro__):
        return None
    return {field: plain(getattr(task, name)) for name, field in BATCH_OPTIONS.items()}


def find_other_options(task, app, found):
    defaults = app_defaults(app)
    # `@app.task` creates a class with each of its options as an attribute. Celery then adds the app's defaults to it.
    attributes = vars(type(task))
    given = [name for name in attributes if not name.startswith("_")] if attributes.get("_decorated") else []
    handled = {*HANDLED, *annotated_names(task, app), *([*BATCH_OPTIONS, "typing"] if batch_of(task) else [])}
    for name in {*given, *defaults} - handled:
        if name not in defaults:
            found("untranslated" if hasattr(celery.Task, name) or name in UNDECLARED_OPTIONS else "attribute", name, task.name)
        elif getattr(task, name, None) != defaults[name] and not is_derived(task, name):
            found("untranslated", name, task.name)
    for name, translated in DICT_OPTIONS.items():
        value = attributes.get(name)
        for key in set(value) - set(translated) if isinstance(value, dict) else []:
            found("untranslated", f"{name}[{key!r}]", task.name)
    for wrapper in wrappers_of(task):
        if decorator_of(wrapper) == "celery.app.base.pydantic_wrapper":
            for name in pydantic_options(wrapper):
                found("untranslated", name, task.name)


def is_derived(task, name):
    """Returns true if the option only repeats `acks_on_failure_or_timeout`, as Celery 5.7 makes it."""
    return name in ("acks_on_failure", "acks_on_timeout") and getattr(task, name) == (task.acks_on_failure_or_timeout is not False)


def pydantic_options(wrapper):
    """These options leave no attribute on the task. They only make Celery wrap its function."""
    variables = dict(inspect.getclosurevars(wrapper).nonlocals)
    if "validate_argument" in variables:
        variables.update(inspect.getclosurevars(variables["validate_argument"]).nonlocals)
    return ["pydantic", *(f"pydantic_{name}" for name, usual in PYDANTIC_DEFAULTS.items() if variables.get(name, usual) != usual)]
