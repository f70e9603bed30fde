"""Tasks whose names, defaults and options have no direct counterpart in TypeScript."""
from decimal import Decimal
from typing import Literal, TypedDict, Union

from celery import Celery

app = Celery("awkward", broker="redis://127.0.0.1:1/0")


class Line(TypedDict):
    sku: str


@app.task
def process(fetch, app, is_written):
    pass


@app.task
def process_task(a_b=1, aB=2, *, constructor: int, **keywords):
    pass


@app.task(bind=True, rate_limit=5, max_retries=None, retry_backoff=2)
def order(
    self, order: int, force: bool = 0, price: Decimal = -1, line: Line = {}, how: Literal["a"] = "", ids: list[int] = ["all"],
    notes: list[Union[str, None, int]] = None, pair: tuple[int, int] = (), data: bytes = b"", task: str = False,
):
    pass


@app.task(
    bind=True, pydantic=True, pydantic_strict=True, pydantic_dump_kwargs={"by_alias": True}, typing=False, delivery_mode=1,
    Request="awkward:Request", autoretry_for=[OSError], retry_kwargs={"max_retries": 1, "queue": "slow"}, priority=-1,
)
def validated(self):
    pass
