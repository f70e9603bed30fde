"""Usage: python send.py single|bulk <redis-url> <count> < calls.json

Sends <count> tasks twice, and prints the cost of the second pass.
"""
import json
import sys
import time
from itertools import cycle, islice

from celery import Celery, group

mode, url, count = sys.argv[1], sys.argv[2], int(sys.argv[3])
calls = cycle((call['name'], call['args'], call['kwargs']) for call in json.load(sys.stdin))
app = Celery('bench', broker=url)


def send_all():
    if mode == 'single':
        for call in islice(calls, count):
            app.send_task(*call)
    else:
        for _ in range(count // 1000):
            group([app.signature(*call) for call in islice(calls, 1000)]).apply_async()


send_all()
cpu, start = time.process_time(), time.perf_counter()
send_all()
print(json.dumps({'seconds': time.perf_counter() - start, 'cpuMicroseconds': (time.process_time() - cpu) * 1e6}))
