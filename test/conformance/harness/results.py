"""Writes each test's outcome as it finishes, as a line of `test, outcome, seconds, note`."""
import os
import re

from .worker import OUT

RESULTS = {}


def short_name(nodeid):
    return nodeid.rpartition('t/integration/')[2] or nodeid


def record(report, tap_errors):
    result = RESULTS.setdefault(short_name(report.nodeid), {'outcome': '', 'seconds': 0.0, 'note': ''})
    result['seconds'] += report.duration
    crash = getattr(report.longrepr, 'reprcrash', None)
    if report.when == 'teardown':
        if report.failed:
            result.update(outcome='error', note=f'teardown: {crash.message if crash else report.longrepr}')
        if tap_errors:
            result['note'] += f' [{len(tap_errors)} handlers of task_received failed: {tap_errors[0]}]'
        write()
    elif report.when == 'call' or report.outcome != 'passed':
        result['outcome'] = outcome_of(report)
        if report.skipped and isinstance(report.longrepr, tuple):
            result['note'] = str(report.longrepr[2])
        elif report.failed and report.longrepr is not None:
            result['note'] = crash.message if crash else str(report.longrepr)
        else:
            result['note'] = getattr(report, 'wasxfail', '')


def outcome_of(report):
    if hasattr(report, 'wasxfail'):
        return 'xfailed' if report.skipped else 'xpassed'
    if report.failed and report.when == 'setup':
        return 'error'
    return 'timeout' if report.failed and report.timed_out else report.outcome


def write():
    path = os.path.join(OUT, 'results.tsv')
    with open(f'{path}.new', 'w', encoding='utf8') as table:
        table.write('test\toutcome\tseconds\tnote\n')
        for test, result in RESULTS.items():
            note = re.sub(r'\s+', ' ', result['note'])[:160].strip()
            table.write(f"{test}\t{result['outcome']}\t{result['seconds']:.2f}\t{note}\n")
    os.replace(f'{path}.new', path)
