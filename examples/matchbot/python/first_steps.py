"""Checks a new installation: its health, a sum, progress, a task that retries, and a task that fails."""

import json
import os
from urllib.request import urlopen

from celery_app import add, count, stumble

for part in ("redis", "celery"):
    with urlopen(f"{os.environ['MANAGER_URL']}/health-check/{part}") as health:
        print(f"{health.url}: {json.load(health)['status']}")

print("add(2, 2):", add.delay(2, 2).get(timeout=60))
print("count(5):", count.delay(5).get(timeout=60))
print("stumble(2):", stumble.delay(2).get(timeout=60))
# Out of retries: with SENTRY_DSN set, this error appears in Sentry.
print("stumble(9) fails on purpose:", type(stumble.delay(9).get(timeout=60, propagate=False)).__name__)
