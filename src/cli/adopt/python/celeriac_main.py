"""Runs one of the programs in this folder, in the app's own Python (3.8 or later). See ../python-program.ts."""
import json
import os
import sys
import types


def run(sources):
    """Loads `sources`, a dict of modules in the order of their imports, and calls `main` of the last one."""
    # Redirect stdout to stderr, so that what the app prints does not mix with the answers.
    answers = os.fdopen(os.dup(1), "w")
    os.dup2(2, 1)

    def answer(value):
        answers.write("\n" + json.dumps({"answer": value}) + "\n")
        answers.flush()

    for name, source in sources.items():
        module = sys.modules[name] = types.ModuleType(name)
        exec(compile(source, f"{name}.py", "exec"), vars(module))
    module.main(answer)
    # Threads that the app has started must not keep the process alive.
    os._exit(0)
