"""Reads the source of a task, and of the functions that it calls, to find what it needs from Python. See ../ranking.ts.

No code of the app runs: nothing is imported, and attributes are read without evaluating properties or lazy objects.
"""
import ast
import builtins
import collections
import datetime
import decimal
import functools
import importlib.util
import inspect
import linecache
import sys
import types
import uuid

import celery
from celery.local import Proxy

from celeriac_code import django_task_of, run_of, wrappers_of
from celeriac_sources import origin_of, own_methods, sent_name, split

# The levels of calls that are followed from the task's function.
MAX_DEPTH = 2

ORM = "django.db sqlalchemy sqlmodel flask_sqlalchemy peewee mongoengine tortoise pony".split()
# These names show the ORM even on a value of unknown type.
ORM_ATTRIBUTES = "objects refresh_from_db select_related prefetch_related select_for_update values_list get_or_create".split()
NETWORK = """
    requests requests_hardened requests_oauthlib httpx aiohttp urllib3 urllib.request http.client xmlrpc.client pycurl grpc
    websocket websockets socket.socket socket.create_connection smtplib imaplib poplib ftplib imap_tools paramiko ldap ldap3
    django.core.mail flask_mail anymail boto3 botocore google.cloud googleapiclient azure firebase_admin pywebpush stripe
    sendgrid twilio slack_sdk openai anthropic jira github gitlab elasticsearch opensearchpy
""".split()
# The packages whose work is easily done in Node.js. The standard library counts too.
PORTABLE = """
    celery kombu billiard redis psycopg psycopg2 pymysql MySQLdb pymongo sentry_sdk structlog loguru opentelemetry ddtrace
    prometheus_client statsd pydantic dateutil pytz orjson ujson simplejson yaml jwt django.conf django.utils.timezone
    django.utils.dateparse django.utils.encoding django.utils.text django.core.serializers.json
""".split()
PYTHON_ONLY = ["pickle", "_pickle", "shelve", "marshal", "ctypes"]
# The attributes of the values that a JSON message can hold.
PLAIN_TYPES = [str, bytes, int, float, list, dict, datetime.datetime, decimal.Decimal, uuid.UUID]
PLAIN_ATTRIBUTES = {name for kind in PLAIN_TYPES for name in dir(kind)}
# The methods that only query, send a task or work on a set, on whatever value they are called.
HARMLESS_METHODS = {*PLAIN_ATTRIBUTES, *ORM_ATTRIBUTES, *dir(set)} | set("""
    all filter filter_by exclude order_by annotate aggregate distinct only defer first last exists iterator none query scalars
    s si set delay apply_async delay_on_commit apply_async_on_commit
""".split())
# The functions that pass on the items of their arguments.
ITERATORS = "enumerate zip sorted reversed list tuple set".split()

FUNCTIONS = (ast.FunctionDef, ast.AsyncFunctionDef, ast.Lambda)
MISSING = object()


class Unloaded(str):
    """The dotted name of something that a function imports when it runs, and that the app has not imported yet."""


def needs_of(task):
    """Returns the nearest use of each kind: `orm`, `network`, `python`, `unread` and `handoff`. See `TaskNeeds` in ../python-app.ts."""
    reader = Reader(task)
    try:
        reader.read()
    except Exception as error:
        # An estimate must not keep an app from being adopted.
        reader.needs["unread"] = {"name": f"code that adopt cannot analyze ({type(error).__name__})", "via": []}
    return reader.needs


class Reader:
    """Reads the functions of one task, breadth first."""

    def __init__(self, task):
        self.task, self.needs, self.seen, self.queue = task, {}, set(), collections.deque()
        self.function = function_of(run_of(task))
        self.package = str(getattr(self.function, "__module__", "")).split(".")[0]

    def read(self):
        if type(self.function) is not types.FunctionType:
            return self.note("unread", "a callable that is not a function", [])
        is_bound = django_task_of(self.task) is None and inspect.ismethod(getattr(self.task, "_orig_run", self.task.run))
        self.follow(self.function, self.task if is_bound else MISSING, [])
        for wrapper in (getattr(each, "__func__", each) for each in wrappers_of(self.task)):
            if type(wrapper) is types.FunctionType and self.kind_of_module(wrapper.__globals__.get("__name__", "")) == "own":
                self.follow(wrapper, MISSING, ["a decorator"])
        while self.queue:
            self.read_function(*self.queue.popleft())
        # A method of a package matters only if it may hide network I/O. If the task uses neither the ORM nor a package, its
        # values come from its message and from the code that was read.
        method = self.needs.pop("method", None)
        if method is not None and ("orm" in self.needs or "python" in self.needs):
            self.needs.setdefault("unread", method)

    def note(self, kind, name, via):
        self.needs.setdefault(kind, {"name": name, "via": via})

    def note_method(self, name, text, via):
        """Notes the call of a method on a value whose class is not known."""
        if name not in HARMLESS_METHODS:
            self.note("unread" if name in own_methods() else "method", text, via)
        elif self.is_own_method(name, "orm"):
            # A model has given a usual name, such as `update`, to a method of its own.
            self.note("method", text, via)

    def is_own_method(self, name, kind):
        """Returns true if the app defines the method in a subclass of a model (`orm`) or of a client (`network`)."""
        return any(self.kind_of(owner) == kind for owner in own_methods().get(name, []))

    def read_local_method(self, expression, scope, text, via):
        """Judges the call of a method on a variable or a result by where that value comes from."""
        origins = list(scope.origins(expression.value, set()))
        is_io = origins and all(self.is_io(scope.lookup(root), names) for root, names in origins)
        if is_io and not self.is_own_method(expression.attr, "network"):
            return
        # An item of an argument may be any object, like the argument itself.
        if not via and expression.attr not in HARMLESS_METHODS and any(root in scope.parameters for root, _ in origins):
            self.note("unread", text, via)
        self.note_method(expression.attr, text, via)

    def is_io(self, value, names):
        """Returns true for `open` and for a network client, whose results are no objects of the app."""
        for name in names:
            if issubclass(type(value), (types.ModuleType, Unloaded)):
                value = attribute_of(value, name)
        return value is open or (value is not MISSING and self.kind_of(value) == "network")

    def follow(self, function, owner, via):
        if function in self.seen:
            return
        if len(via) > MAX_DEPTH:
            return self.note("unread", via[-1], via[:-1])
        self.seen.add(function)
        self.queue.append((function, owner, via))

    def read_function(self, function, owner, via):
        node = definition_of(function.__code__)
        if node is None:
            return self.note("unread", "code whose source is missing", via)
        scope, hints = Scope(function, node, owner), []
        for expression, is_called in references_in(node):
            root, names = split(expression)
            value = scope.lookup(root.id) if isinstance(root, ast.Name) else MISSING
            text = text_of(expression) if names or isinstance(root, ast.Name) else "a computed function"
            if value is not MISSING:
                self.read_reference(value, names, text, is_called, via)
            elif set(names) & set(ORM_ATTRIBUTES):
                hints.append(text)
            elif not names:
                if is_called and text not in scope.defined:
                    self.note("unread", text, via)
            elif not via and getattr(root, "id", None) in scope.parameters and root.id not in scope.assigned and names[0] not in PLAIN_ATTRIBUTES:
                self.note("unread", f"{text}, an attribute of an argument", via)
            if value is MISSING and names and is_called:
                self.read_local_method(expression, scope, text, via)
        for name in (sent_name(each) for each in ast.walk(node) if isinstance(each, ast.Call)):
            if name is not None and name not in self.task.app.tasks:
                self.note("handoff", name, via)
        # Last, because the name of a model says more.
        if hints:
            self.note("orm", hints[0], via)

    def read_reference(self, value, names, text, is_called, via):
        if value is self.task and names == ["replace"]:
            return self.note("handoff", text, via)
        owner = MISSING
        for index, name in enumerate([*names, None]):
            value = value._get_current_object() if issubclass(type(value), Proxy) else value
            kind = self.kind_of(value)
            if kind in ("orm", "network") and not issubclass(type(value), (types.ModuleType, Unloaded)):
                break
            if name is None:
                break
            member = attribute_of(value, name)
            if member is MISSING:
                if kind == "own" and is_called and index == len(names) - 1:
                    return self.note("unread", text, via)
                break
            # A method of a logger or a dict belongs to its object's package.
            if kind != "own" and not issubclass(type(value), (types.ModuleType, Unloaded)):
                break
            owner, value = MISSING if issubclass(type(value), (types.ModuleType, staticmethod)) else value, member
        if issubclass(type(value), type) and issubclass(value, BaseException):
            return
        # The rest of the chain was not resolved: it starts at a model, a property or an attribute that is set later.
        if name is not None and is_called and (kind in ("orm", "own") or issubclass(type(value), (property, functools.cached_property))):
            self.note_method(names[-1], text, via)
        if kind in ("orm", "python") or (kind == "network" and is_called):
            self.note(kind, text, via)
        elif kind == "own":
            self.read_own(value, owner, text, is_called, via)

    def read_own(self, value, owner, text, is_called, via):
        if issubclass(type(value), celery.Task):
            if not is_called:
                return  # It is only passed on, to be sent.
            owner, value = value if inspect.ismethod(getattr(value, "_orig_run", value.run)) else MISSING, value.run
        elif type(value) is staticmethod:
            owner = MISSING
        function = function_of(value)
        if type(function) is types.FunctionType:
            self.follow(function, owner, [*via, text])
        elif type(value) is Unloaded or (is_called and not is_record(value)):
            self.note("unread", text, via)

    def kind_of(self, value):
        """Returns `orm`, `network`, `python`, `portable`, or `own` for the app's code."""
        if type(value) is Unloaded:
            return self.kind_of_module(value)
        if issubclass(type(value), types.ModuleType):
            return self.kind_of_module(vars(value).get("__name__", ""))
        if issubclass(type(value), celery.Task):
            return "own"
        function = function_of(value)
        if type(function) in (types.FunctionType, types.BuiltinFunctionType):
            return self.kind_of_module(f"{function.__module__ or 'builtins'}.{function.__name__}")
        bases = (value if issubclass(type(value), type) else type(value)).__mro__
        kinds = [self.kind_of_module(f"{base.__module__}.{base.__name__}") for base in bases]
        # A lazy object of Django or Werkzeug may stand for anything.
        is_lazy = bases[0].__name__ in ("SimpleLazyObject", "LocalProxy")
        return "own" if is_lazy else next((kind for kind in kinds if kind in ("orm", "network")), kinds[0])

    def kind_of_module(self, path):
        package = path.split(".")[0]
        for kind, prefixes in (("orm", ORM), ("python", PYTHON_ONLY), ("portable", PORTABLE), ("network", NETWORK)):
            if any(f"{path}.".startswith(f"{prefix}.") for prefix in prefixes) and origin_of(package) != "own":
                return kind
        return "own" if package == self.package else origin_of(package) or "python"


class Scope:
    """Finds the value of a name in a function, as far as it is known before the function runs."""

    def __init__(self, function, node, owner):
        self.function, self.values, self.defined, self.assigned = function, {}, set(), set()
        arguments = node.args
        self.parameters = [each.arg for each in [*arguments.posonlyargs, *arguments.args, *arguments.kwonlyargs]]
        for name, cell in zip(function.__code__.co_freevars, function.__closure__ or ()):
            try:
                self.values[name] = cell.cell_contents
            except ValueError:
                self.values[name] = MISSING
        imported, self.sources = {}, collections.defaultdict(list)
        for each in ast.walk(node):
            for name, source in bindings_in(each):
                self.sources[name].append(source)
            if isinstance(each, ast.arg):
                self.values[each.arg] = MISSING
            elif isinstance(each, ast.Name) and isinstance(each.ctx, ast.Store):
                self.values[each.id] = MISSING
                self.assigned.add(each.id)
            elif isinstance(each, (ast.FunctionDef, ast.AsyncFunctionDef, ast.ClassDef)) and each is not node:
                self.values[each.name] = MISSING
                self.defined.add(each.name)
            elif isinstance(each, ast.Import):
                for alias in each.names:
                    path = alias.name if alias.asname else alias.name.split(".")[0]
                    imported[alias.asname or path] = module_named(path)
            elif isinstance(each, ast.ImportFrom):
                path = importlib.util.resolve_name("." * each.level + (each.module or ""), function.__globals__.get("__package__"))
                imported.update({alias.asname or alias.name: attribute_of(module_named(path), alias.name) for alias in each.names})
        self.values.update(imported)
        if owner is not MISSING and self.parameters:
            self.values[self.parameters.pop(0)] = owner

    def lookup(self, name):
        return collections.ChainMap(self.values, self.function.__globals__, vars(builtins)).get(name, MISSING)

    def origins(self, node, seen):
        """Yields the name and the attributes at which a value starts, through calls, indexes, variables and loops."""
        root, names = split(node)
        if isinstance(root, ast.Call):
            inner = root.args if getattr(root.func, "id", None) in ITERATORS else [root.func]
        elif isinstance(root, (ast.Subscript, ast.Await)):
            inner = [root.value]
        elif isinstance(root, ast.Name) and root.id in self.sources and root.id not in seen:
            seen.add(root.id)
            inner = self.sources[root.id]
        else:
            inner = []
            yield getattr(root, "id", None), names
        for each in inner:
            yield from self.origins(each, seen)


def bindings_in(node):
    """Returns each variable that an assignment, a loop or `with` sets, with the expression that it comes from."""
    if isinstance(node, (ast.For, ast.AsyncFor, ast.comprehension)):
        targets, source = [node.target], node.iter
    elif isinstance(node, ast.withitem) and node.optional_vars:
        targets, source = [node.optional_vars], node.context_expr
    elif isinstance(node, ast.Assign):
        targets, source = node.targets, node.value
    else:
        return []
    names = (each for target in targets for each in ast.walk(target) if isinstance(each, ast.Name))
    return [(each.id, source) for each in names if isinstance(each.ctx, ast.Store)]


def references_in(function):
    """Yields each name or chain of attributes that a function reads, and whether it is called. Type hints of arguments count."""
    arguments = function.args
    hints = [each.annotation for each in [*arguments.posonlyargs, *arguments.args, *arguments.kwonlyargs] if each.annotation]
    body = function.body if isinstance(function.body, list) else [function.body]
    stack = [(node, False) for node in reversed([*body, *hints])]
    while stack:
        node, is_called = stack.pop()
        children = list(ast.iter_child_nodes(node))
        if isinstance(node, (ast.Name, ast.Attribute)):
            yield node, is_called
            root = split(node)[0]
            children = [] if isinstance(root, ast.Name) else [root]
        elif is_called and not isinstance(node, ast.Lambda):
            yield node, True
        stack.extend((child, isinstance(node, ast.Call) and child is node.func) for child in reversed(children))


def text_of(node):
    """Returns the source of a reference, without arguments and indexes."""
    if isinstance(node, ast.Attribute):
        return f"{text_of(node.value)}.{node.attr}"
    if isinstance(node, ast.Call):
        return f"{text_of(node.func)}()"
    return f"{text_of(node.value)}[]" if isinstance(node, ast.Subscript) else getattr(node, "id", "(...)")


def module_named(path):
    return sys.modules.get(path) or Unloaded(path)


def attribute_of(value, name):
    if type(value) is Unloaded:
        return Unloaded(f"{value}.{name}")
    member = inspect.getattr_static(value, name, MISSING)
    if member is MISSING and issubclass(type(value), types.ModuleType):
        return module_named(f"{vars(value).get('__name__')}.{name}")
    return member


def function_of(value):
    """Returns the function beneath decorators, methods and partials. Any other value is returned as it is."""
    for _ in range(50):
        if type(value) in (types.MethodType, staticmethod, classmethod):
            value = value.__func__
        elif type(value) is functools.partial:
            value = value.func
        elif callable(value) and type(inspect.getattr_static(value, "__wrapped__", None)) in (types.FunctionType, types.MethodType):
            value = inspect.getattr_static(value, "__wrapped__")
        else:
            break
    return value


def is_record(value):
    """Returns true for a class that only holds data."""
    markers = ["__dataclass_fields__", "_fields", "_member_map_", "__total__", "__pydantic_fields__"]
    if not issubclass(type(value), type) or all(inspect.getattr_static(value, name, MISSING) is MISSING for name in markers):
        return False
    return not any(type(member) in (types.FunctionType, property) for name, member in vars(value).items() if not name.startswith("_"))


def definition_of(code):
    return definitions_in(code.co_filename).get((code.co_name, code.co_firstlineno))


@functools.lru_cache(maxsize=None)
def definitions_in(file):
    """Returns the functions of a file by their name and first line, which is that of the first decorator."""
    nodes = (node for node in ast.walk(ast.parse("".join(linecache.getlines(file)))) if isinstance(node, FUNCTIONS))
    return {(getattr(node, "name", "<lambda>"), [*getattr(node, "decorator_list", []), node][0].lineno): node for node in nodes}
