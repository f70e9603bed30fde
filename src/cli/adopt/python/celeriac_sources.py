"""Searches all of the app's own code: for its methods, for callers that pass `queue=`, and for tasks of Django. Runs none of it."""
import ast
import functools
import importlib.util
import inspect
import os
import re
import sys
import sysconfig
import types

from celeriac_code import django_task_of, is_django_task, run_of

# The methods of tasks, signatures and apps that accept a queue.
SENDERS = "apply_async apply_async_on_commit set signature subtask send_task using retry".split()
QUEUE_ARGUMENT = re.compile(rb"\bqueue(?:_name)?\s*=")
SKIPPED_FILES = re.compile(r"(?:\..*|tests?|test_.*|.*_test\.py|tests\.py|migrations|node_modules|(?:site|dist)-packages)$")


@functools.lru_cache(maxsize=None)
def origin_of(package):
    """Returns `portable` for the standard library, `python` for an installed package, `own`, or None if it is not found."""
    if package in sys.modules:
        known = vars(sys.modules[package])
        path = known.get("__file__") or next(iter(known.get("__path__") or []), None)
    else:
        # For a name without dots, this imports nothing.
        spec = importlib.util.find_spec(package) if package else None
        if spec is None:
            return None
        path = spec.origin if spec.has_location else next(iter(spec.submodule_search_locations or []), None)
    if path is None:
        return "portable"
    if {"site-packages", "dist-packages"} & set(path.split(os.sep)):
        return "python"
    return "portable" if os.path.realpath(path).startswith(os.path.realpath(sysconfig.get_path("stdlib")) + os.sep) else "own"


@functools.lru_cache(maxsize=None)
def own_modules():
    """Returns the app's modules that are loaded."""
    modules = {name: module for name, module in list(sys.modules.items()) if type(module) is types.ModuleType}
    return [module for name, module in modules.items() if name.split(".")[0] in modules and origin_of(name.split(".")[0]) == "own"]


def own_values():
    return (value for module in own_modules() for value in list(vars(module).values()))


@functools.lru_cache(maxsize=None)
def own_methods():
    """Maps the name of each method that the app's classes define to those classes."""
    modules = {vars(module).get("__name__") for module in own_modules()}
    classes = (value for value in own_values() if issubclass(type(value), type) and str(vars(value).get("__module__")) in modules)
    methods = {}
    for each in classes:
        for name, member in vars(each).items():
            if type(member) in (types.FunctionType, staticmethod, classmethod):
                methods.setdefault(name, []).append(each)
    return methods


def find_unregistered_tasks(tasks, found):
    registered = {each.module_path for each in map(django_task_of, tasks) if each is not None}
    for value in filter(is_django_task, own_values()):
        if value.module_path not in registered:
            found("unregistered", f"TASKS[{value.backend!r}]", value.module_path)


def own_files():
    """Yields the path of each source file, and its name for the report. A worker does not import all callers, such as views."""
    for module in map(vars, own_modules()):
        name, folders = module.get("__name__", ""), list(module.get("__path__") or [])
        if "." in name:
            continue
        if not folders and module.get("__file__"):
            yield module["__file__"], os.path.basename(module["__file__"])
        for top in folders:
            for folder, inner, files in os.walk(top):
                inner[:] = [each for each in inner if not SKIPPED_FILES.match(each)]
                paths = (os.path.join(folder, each) for each in files if each.endswith(".py") and not SKIPPED_FILES.match(each))
                yield from ((path, os.path.relpath(path, os.path.dirname(top))) for path in paths)


def find_callers(tasks, found):
    """Reports the calls that pass a queue. Files are not imported, so a task is recognized by its name or that of its function."""
    by_name = {task.name: [(task.name, "")] for task in tasks}
    by_place = {}
    for task in tasks:
        function = inspect.unwrap(run_of(task))
        code = getattr(function, "__code__", None)
        if code is not None:
            by_place.setdefault((code.co_filename, code.co_firstlineno), []).append((task.name, ""))
        by_name.setdefault(getattr(function, "__name__", ""), []).append((task.name, str(getattr(function, "__module__", ""))))
    for path, shown in own_files():
        try:
            with open(path, "rb") as file:
                source = file.read()
            nodes = list(ast.walk(ast.parse(source))) if QUEUE_ARGUMENT.search(source) else []
        except (OSError, SyntaxError, ValueError, RecursionError):
            continue  # Python cannot import this file either.
        imports = [(node.module or "", alias) for node in nodes if isinstance(node, ast.ImportFrom) for alias in node.names]
        imported = {alias.asname or alias.name: [*module.split("."), alias.name] for module, alias in imports}
        for call in sorted(filter(passes_queue, nodes), key=lambda each: each.lineno):
            first, *rest = target_of(call) or [""]
            *owners, name = [*imported.get(first, [first]), *rest]
            module = ".".join(filter(None, owners)) or shown[: -len(".py")].replace(os.sep, ".")
            candidates = by_name.get(name, [])
            if not candidates and getattr(call.func, "attr", None) == "retry":
                # `self.retry` and `current_task.retry` belong to the task whose function contains them.
                candidates = [each for line in enclosing_lines(call, nodes) for each in by_place.get((path, line), [])]
            # Functions of several modules may have one name.
            exact = [each for each in candidates if f".{each[1]}".endswith(f".{module}")]
            for task_name, _ in exact or candidates:
                found("caller", task_name, f"{shown}:{call.lineno}")


def enclosing_lines(call, nodes):
    """Returns the first line of each function around a call, which is that of its first decorator."""
    functions = (node for node in nodes if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef)))
    return [[*each.decorator_list, each][0].lineno for each in functions if each.lineno <= call.lineno <= each.end_lineno]


def passes_queue(node):
    if not isinstance(node, ast.Call) or getattr(node.func, "attr", getattr(node.func, "id", None)) not in SENDERS:
        return False
    return any(keyword.arg in ("queue", "queue_name") for keyword in node.keywords)


def sent_name(call):
    """Returns the name in `signature("name")` or `send_task("name")`, or None for any other call."""
    is_by_name = getattr(call.func, "attr", getattr(call.func, "id", None)) in ("signature", "Signature", "subtask", "send_task")
    first = call.args[0] if is_by_name and call.args else None
    return first.value if isinstance(first, ast.Constant) and isinstance(first.value, str) else None


def target_of(call):
    """Returns the names before the first call, such as `tasks` and `mail` for `tasks.mail.s(1).set(queue=name)`."""
    while isinstance(call.func, ast.Attribute) and isinstance(call.func.value, ast.Call):
        call = call.func.value
    if sent_name(call) is not None:
        return [sent_name(call)]
    root, names = split(call.func)
    return [root.id, *names][:-1] if isinstance(root, ast.Name) else []


def split(node):
    """Splits `a().b.c` into the node of `a()` and the names after it."""
    names = []
    while isinstance(node, ast.Attribute):
        node, names = node.value, [node.attr, *names]
    return node, names
