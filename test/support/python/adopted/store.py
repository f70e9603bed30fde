"""An app with all that `celeriac adopt` has to understand. The tests copy it, and change the copy."""
import datetime
import decimal
import enum
import os
import re
import ssl
import uuid
from types import SimpleNamespace
from typing import TYPE_CHECKING, Literal, Optional, TypedDict

import pydantic
from celery import Celery, Task, signals
from celery.schedules import crontab
from celery_once import QueueOnce
from celery_singleton import Singleton
from kombu import Exchange, Queue

if TYPE_CHECKING:
    from nowhere import Customer

print("an app may print while it is imported")


def route_by_size(name, args, kwargs, options, task=None, **more):
    return "large" if name == "store.resize" and args[0].endswith(".tiff") else None


def alert(*args, **kwargs):
    pass


app = Celery("store")
app.config_from_object(
    SimpleNamespace(
        TIME_ZONE="Europe/Rome",
        CELERY_BROKER_URL=os.environ["STORE_BROKER"],
        CELERY_RESULT_BACKEND=os.environ["STORE_BACKEND"],
        CELERY_RESULT_EXPIRES=datetime.timedelta(hours=2),
        CELERY_REDIS_BACKEND_USE_SSL={"ssl_cert_reqs": ssl.CERT_REQUIRED} if os.environ.get("STORE_TLS") else None,
        # An old name, which Celery 5.7 obeys here and 5.6 ignores.
        CELERY_SEND_TASK_SENT_EVENT=True,
        CELERY_TASK_QUEUES=[Queue("celery"), Queue("web", Exchange("web"), routing_key="web")],
        CELERY_TASK_ROUTES=(route_by_size, {"store.mail.*": {"queue": "web"}, "store.reset_password": "web", re.compile("video"): "video"}),
        CELERY_TASK_ANNOTATIONS={"*": {"trail": False, "on_failure": alert}},
        CELERY_WORKER_SEND_TASK_EVENTS=True,
        CELERY_WORKER_CONCURRENCY=2,
        CELERY_IMPORTS=["json"],
        CELERY_BEAT_SCHEDULE={
            "often": {"task": "store.report", "schedule": datetime.timedelta(minutes=1), "args": ["hunter2"]},
            "reset passwords": {"task": "store.user.delete", "schedule": crontab(minute=[30, 0], hour=4, day_of_week="mon"), "options": {"queue": "night"}},
        },
    ),
    namespace="CELERY",
)
app.conf.ONCE = {"backend": "celery_once.backends.Redis", "settings": {"url": os.environ["STORE_LOCKS"]}}
signals.task_prerun.connect(alert)


class Audited(Task):
    def on_success(self, *args):
        pass


class Size(enum.Enum):
    SMALL = "small"
    LARGE = "large"


class Line(TypedDict):
    sku: str
    price: decimal.Decimal


class Address(pydantic.BaseModel):
    city: str
    since: Optional[datetime.date] = None


@app.task(bind=True, base=Audited, max_retries=5, acks_late=True, autoretry_for=(OSError,), time_limit=60)
def resize(self, image_path: str, max_width=800, *, size: Optional[Size] = None) -> list[int]:
    """Scales an image. */ is no end.

    More.
    """


@app.task(queue="web", priority=3)
def report(total):
    return f"report of {total}"


@app.task(name="store.bill", pydantic=True)
def bill(order: uuid.UUID, lines: "list[Line]", to: Address, who: "Customer", when: datetime.datetime, how: Literal["a", 1]) -> None:
    pass


@app.task(name="store.mail.delete")
def delete_mail(default: int, task: bool = False, *rest: str, new=len, **headers):
    pass


@app.task(name="store.user.delete")
def delete_user(api_key="hunter2"):
    pass


@app.task(name="store.score")
def score(points=0, *, event_id: int, **more):
    pass


@app.task(name="video.cut")
def cut(path: str, /):
    pass


@app.task(name="store.add", queue="node")
def add(x, y):
    pass


@app.task(name="store.lost", queue="nowhere")
def lost(value):
    pass


@app.task(name="store.once", base=QueueOnce, queue="node")
def once(first, second_one=None, *rest, **more):
    pass


@app.task(name="store.once_by_key", bind=True, base=QueueOnce, once={"keys": ["user_id"]}, queue="node")
def once_by_key(self, user_id, what):
    pass


@app.task(name="store.once_early", base=QueueOnce, once={"unlock_before_run": True}, queue="node")
def once_early(gate):
    pass


@app.task(name="store.single", base=Singleton, queue="node")
def single(*args, **kwargs):
    pass


@app.task(name="store.single_by_key", base=Singleton, unique_on="user_id", queue="node")
def single_by_key(user_id, what):
    pass
