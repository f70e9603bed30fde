"""A task for each rule of the ranking. The test writes the modules `late`, `requests` and `imaging`."""
import dataclasses
import functools
import json
import pickle
import sys

import django
from celery import Celery, Task, group, shared_task, signature
from celery.utils.log import get_task_logger
from django.conf import settings
from django.db import models, transaction
from django.utils.functional import SimpleLazyObject

settings.configure(INSTALLED_APPS=["django.contrib.contenttypes", "django.contrib.auth"])
django.setup()
sys.path.insert(0, "site-packages")

import requests
from django.contrib.auth.models import User

app = Celery("ranked", broker="redis://127.0.0.1:1/0")
logger = get_task_logger(__name__)
session = requests.Session()
client = SimpleLazyObject(lambda: open("ran", "w"))
HANDLERS = {}


@dataclasses.dataclass
class Options:
    url: str


class Service:
    def run(self): load(1)


class Shop(requests.Session):
    def sync(self): load(1)


class Item(models.Model):
    class Meta: app_label = "auth"
    def resolve(self): fetch(self.url)
    def read(self): fetch(self.url)
    def update(self): fetch(self.url)
    @classmethod
    def resolve_all(cls): fetch("all")


def load(pk): return User.objects.get(pk=pk)
def inner(): load(1)
def outer(): inner()
@functools.lru_cache
def fetch(url): return session.get(url)
def relay(url): fetch(url)
def far_relay(url): relay(url)


def with_user(function):
    @functools.wraps(function)
    def wrapper(pk): return function(User(pk=pk))
    return wrapper


# Can move whole

@app.task
def add(x, y):
    open("ran", "w")
    return x + y

@app.task(bind=True, autoretry_for=[OSError])
def ping(self, options):
    options = Options(**options)
    logger.info(json.dumps([self.request.id, settings.DEBUG]))
    requests.post(options.url).raise_for_status()
    raise self.retry()

@app.task
def download(url):
    from urllib.request import urlopen
    with urlopen(url) as response, open("copy") as file:
        return [urlopen(url).read().decode(), response.read(), file.read()]

@shared_task
def notify(urls): return list(map(fetch, urls.split()))

@app.task
def fan_out(ids):
    catches.delay(0)
    group(catches.s(pk) for pk in ids).delay()

@app.task
def recursive(n): return n and recursive(n - 1)

@app.task
def shadowed(requests, load):
    for row in load: row.update(name=row["name"].strip())
    return requests.get(load)


# Port or split

@app.task
def deliver(pk): relay(load(pk).url)

@app.task
@with_user
def mail(user):
    from django.core.mail import send_mail
    send_mail(user.email)

@app.task
def thumbnail(url):
    import imaging
    from urllib.request import urlopen
    imaging.shrink(urlopen(url))

class Sync(Task):
    name = "ranked.Sync"
    def run(self): self.push(User.objects.all())
    def push(self, users): requests.post(users)

app.register_task(Sync())


# Port

@shared_task
def catches(pk):
    try:
        load(pk)
    except requests.Timeout:
        raise requests.Timeout()

@app.task
def direct(): catches(1)

@app.task
def by_name(name):
    model = HANDLERS[name]
    model.objects.all()

@app.task
def far(url):
    with transaction.atomic():
        far_relay(url)

@app.task
def unpickle(data): pickle.loads(data)


@app.task
def method(pk):
    item = Item.objects.filter(pk=pk).first()
    item.full_clean()
    item.resolve()

@app.task
def each_item():
    for item in Item.objects.all(): item.update()

@app.task
def class_method(): Item.resolve_all()

@app.task
def inherited(pk): load(pk).email_user("hello")


# Already split

@app.task(bind=True)
def replaced(self, pk): return self.replace(notify.s(load(pk).url))

@app.task
def chained(pk): (catches.s(pk) | signature("node.post")).delay()


# Not read

@app.task
def each_handler():
    for handler in HANDLERS.values(): handler.resolve()

@app.task
def deep(): outer()

@app.task
def service(): Service().run()

@app.task
def own_client(): Shop().sync()

@app.task
def computed(name): HANDLERS[name]()

@app.task
def lazy(): client.send()

@app.task
def pickled(user): user.save()

@app.task
def each_pickled(users):
    for _, user in enumerate(users.values()): user.save()

@app.task
def imports_late():
    from late import work
    work()

exec("@app.task\ndef generated(): pass")
