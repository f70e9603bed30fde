"""Runs `celery` commands (a JSON list of argument lists) in one process, and prints their outcomes as JSON."""
import json
import sys

from celery.bin.celery import celery
from click.testing import CliRunner


def run(args):
    # -C disables colors. Otherwise piped output is colored and then stripped, which leaves an empty line.
    result = CliRunner().invoke(celery, ['-A', 'interop_app', '-C', *args], prog_name='celery')
    return {'code': result.exit_code, 'stdout': result.stdout, 'stderr': result.stderr}


print(json.dumps([run(args) for args in json.loads(sys.argv[1])]))
