"""Finds the Python code around a task's function, which does not run in a celeriac worker."""
import inspect
import sys
import types
import weakref

from celery import signals
from celery.app.annotations import resolve_all
from kombu import serialization

from celeriac_values import path_of

HOOKS = ["__call__", "apply_async", "before_start", "on_success", "on_failure", "on_retry", "after_return", "on_replace", "retry"]
CARRIED_OVER = ("celery.", "celery_once.", "celery_singleton.", "builtins")
MODEL_SIGNALS = ["pre_save", "post_save", "pre_delete", "post_delete", "m2m_changed"]


def annotated_names(task, app):
    """Returns the attributes that `task_annotations` sets, which are reported with the settings."""
    return {name for annotation in resolve_all(app.annotations, task) for name in annotation}


def run_of(task):
    """Returns the function that the app has declared as the task, with its decorators."""
    django_task = django_task_of(task)
    return task.run if django_task is None else django_task.func


def wrappers_of(task):
    return wrappers_around(run_of(task))


def wrappers_around(function):
    wrappers = []
    inspect.unwrap(function, stop=wrappers.append)
    return wrappers


def is_django_task(value):
    """Returns true for what Django's `@task` returns, or that of its backport django-tasks."""
    return any(base.__name__ == "Task" and base.__module__.startswith(("django.tasks.", "django_tasks.")) for base in type(value).__mro__)


def django_task_of(task):
    """Returns the Django task that a Celery task runs, or None. Its backend registers a closure over it."""
    wrappers = [*wrappers_around(task.run), inspect.unwrap(task.run)]
    enclosed = (value for wrapper in wrappers for value in closure_of(wrapper) if is_django_task(value))
    # An ordinary task may enclose one too, to send it.
    return next((each for each in enclosed if task.name.endswith(each.module_path)), None)


def closure_of(function):
    function = function.__func__ if type(function) is types.MethodType else function
    for cell in function.__closure__ or () if type(function) is types.FunctionType else ():
        try:
            yield cell.cell_contents
        except ValueError:
            pass  # A variable of the enclosing function has no value.


def find_task_code(task, app, found):
    annotated = annotated_names(task, app)
    for base in type(task).__mro__:
        is_own = base is type(task)
        hooks = [name for name in HOOKS if name in vars(base) and not (is_own and name in annotated)]
        if hooks and not base.__module__.startswith(CARRIED_OVER):
            found("base", ", ".join(hooks) if is_own else f"{path_of(base)} ({', '.join(hooks)})", task.name)
    django_task = django_task_of(task)
    if django_task is not None:
        found("django", f"TASKS[{django_task.backend!r}]", task.name)
    for decorator in map(decorator_of, wrappers_of(task)):
        if not decorator.startswith(CARRIED_OVER):
            found("decorator", decorator, task.name)
    innermost = inspect.unwrap(run_of(task))
    if is_bare_wrapper(innermost) and not decorator_of(innermost).startswith(CARRIED_OVER):
        found("decorator", f"{decorator_of(innermost)} (without functools.wraps)", task.name)


def is_bare_wrapper(function):
    """Recognizes a wrapper without `functools.wraps` by its usual form: `*args`, `**kwargs` and a function in its closure."""
    function = function.__func__ if inspect.ismethod(function) else function
    variadic = inspect.CO_VARARGS | inspect.CO_VARKEYWORDS
    if not inspect.isfunction(function) or function.__code__.co_flags & variadic != variadic:
        return False
    # By `type`, which does not evaluate a proxy.
    return types.FunctionType in map(type, closure_of(function))


def decorator_of(wrapper):
    """Returns the name of the decorator that has made a wrapper. The wrapper itself has taken the name of the task."""
    wrapper = wrapper.__func__ if type(wrapper) is types.MethodType else wrapper
    if type(wrapper) is not types.FunctionType:
        return path_of(type(wrapper))
    code, scope = wrapper.__code__, wrapper.__globals__
    if "self" in code.co_freevars:
        # An object that decorates, such as Django's `atomic`. Those of `contextlib.contextmanager` have a function.
        owner = wrapper.__closure__[code.co_freevars.index("self")].cell_contents
        return path_of(owner.func if type(owner).__module__ == "contextlib" and hasattr(owner, "func") else type(owner))
    # Not by `co_qualname`, which needs Python 3.11: the name must not depend on the version.
    outer = [each.__code__.co_name for each in scope.values() if type(each) is types.FunctionType and defines(each.__code__, code)]
    return f"{scope.get('__name__')}.{min(outer, default=code.co_name)}"


def defines(outer, code):
    return any(each is code or defines(each, code) for each in outer.co_consts if isinstance(each, types.CodeType))


def handlers_of(signal):
    """Returns the handlers of a signal of Celery or Django."""
    receivers = [receiver() if isinstance(receiver, weakref.ReferenceType) else receiver for _, receiver, *_ in signal.receivers]
    return [receiver for receiver in receivers if receiver is not None]


def find_worker_code(app, found):
    for name in sorted(signals.__all__):
        if name.startswith(("beat_", "eventlet_")) or name in ("import_modules", "user_preload_options"):
            continue
        for receiver in map(path_of, handlers_of(getattr(signals, name))):
            if not receiver.startswith("celery."):
                found("signal", name, receiver)
    models = sys.modules.get("django.db.models.signals")
    for name in MODEL_SIGNALS if models else []:
        if any(not receiver.startswith("django.") for receiver in map(path_of, handlers_of(getattr(models, name)))):
            found("model", models.__name__, name)
    for steps in app.steps.values():
        for step in steps:
            found("bootstep", step if isinstance(step, str) else path_of(step))
    for name, detail in own_serializers():
        found("serializer", name, detail)


def own_serializers():
    """Yields the name of each serializer that the app has registered, with a detail for the report."""
    for name, content_type in serialization.registry.name_to_type.items():
        if name not in ("json", "pickle", "yaml", "msgpack"):
            yield name, content_type
        elif name == "json" and not path_of(serialization.registry._encoders[name].encoder).startswith("kombu."):
            yield name, "replaced by the app"
