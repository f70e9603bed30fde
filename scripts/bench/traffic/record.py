"""Publishes the realistic traffic with Celery and Sentry's SDK, and prints the expected results as a JSON list.

The seed fixes the tasks and their arguments. Celery and Sentry generate their own ids and timestamps.
Usage: python record.py <redis-url>, with ../workers on PYTHONPATH. record.mjs runs it.
"""

import json
import random
import sys

import sentry_sdk
from celery import Celery
from realistic_tasks import TASKS
from sentry_sdk.integrations.celery import CeleryIntegration
from sentry_sdk.transport import Transport

SEED = 1
MESSAGES = 250

WORDS = """
    the your our order invoice delivery account payment has been will be is was for with from and of to in on please
    confirm update shipped refund address customer support subscription renewal report March 2026 thanks team
    café résumé Müller Straße São José naïve déjà crème Zürich 49,90€ don't it's O'Brien "urgent" "Pro" “welcome”
""".split()
NAMES = ["Zoë Müller", "Seán O'Brien", "José Núñez", "Anna Smith", "François Lefèvre", 'Robert "Bob" Miller']

rng = random.Random(SEED)


def text(min_words, max_words):
    return " ".join(rng.choices(WORDS, k=rng.randint(min_words, max_words))).capitalize()


def paragraphs(min_count, max_count):
    return [text(15, 60) + "." for _ in range(rng.randint(min_count, max_count))]


def number():
    return rng.randrange(1, 10_000_000)


def order():
    lines = [
        {"sku": f"SKU-{number()}", "title": text(2, 6), "quantity": rng.randint(1, 5), "cents": rng.randint(99, 19_999)}
        for _ in range(rng.randint(1, 12))
    ]
    customer = {"id": number(), "name": rng.choice(NAMES), "street": text(2, 4), "company": None}
    return {"number": number(), "customer": customer, "lines": lines, "taxRate": 0.19, "note": text(0, 20)}


def email():
    body = "\n\n".join([f"Dear {rng.choice(NAMES)},", *paragraphs(1, 6)])
    return [], {"to": f"user{number()}@example.com", "subject": text(3, 9), "body": body}


def webhook():
    payload = json.dumps({"event": "order.updated", "data": order()}, ensure_ascii=False)
    return [f"https://example.com/hooks/{number()}", payload], {"attempt": rng.randint(1, 3)}


# Task name: its share of the traffic in percent, and a function that returns args and kwargs.
CALLS = {
    "mail.tasks.send_email": (25, email),
    "orders.tasks.sync_order": (20, lambda: ([order()], {})),
    "integrations.webhooks.deliver_webhook": (15, webhook),
    "search.tasks.index_document": (10, lambda: ([number()], {"title": text(3, 9), "paragraphs": paragraphs(3, 15)})),
    "media.tasks.resize_image": (10, lambda: ([f"uploads/{number()}/{text(1, 3)}.jpg", [160, 640, 1280]], {})),
    "accounts.tasks.refresh_account": (20, lambda: ([number()], {"force": rng.random() < 0.5})),
}


class NullTransport(Transport):
    """Discards Sentry's events, since only its message headers are needed."""

    def capture_envelope(self, envelope):
        pass


sentry_sdk.init(
    dsn="http://5f3c9a1e7b2d4c8fa6e0b9d17c42e8ab@127.0.0.1/1",
    transport=NullTransport,
    integrations=[CeleryIntegration()],
    environment="production",
    release="shop@4.12.0",
    traces_sample_rate=1.0,
)
app = Celery("shop", broker=sys.argv[1])
tasks = {name: app.task(name=name)(function) for name, function in TASKS.items()}

results = []
for name in rng.choices(list(CALLS), [share for share, _ in CALLS.values()], k=MESSAGES):
    args, kwargs = CALLS[name][1]()
    sentry_sdk.continue_trace({})
    with sentry_sdk.start_span(name=f"/api/v1/{name.split('.')[0]}/{{id}}", parent_span=None):
        # The default origin would put this machine's name into the recording.
        tasks[name].apply_async(args, kwargs, headers={"origin": "gen4242@bench"})
    results.append(TASKS[name](*args, **kwargs))
print(json.dumps(results))
