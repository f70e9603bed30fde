"""Usage: python publish.py <redis-url> <count>: publishes <count> tasks as one group and prints the cost."""
import json
import sys
import time

from celery import Celery, group

url, count = sys.argv[1], int(sys.argv[2])
app = Celery('bench', broker=url)


@app.task(name='bench.add')
def add(x, y):
    return x + y


def publish(length):
    group(add.s(x, 1) for x in range(length)).apply_async()


publish(min(count, 500))
cpu, start = time.process_time(), time.perf_counter()
publish(count)
seconds, cpu = time.perf_counter() - start, time.process_time() - cpu
print(json.dumps({'tasks': count, 'seconds': seconds, 'cpuMicroseconds': cpu * 1e6 / count}))
