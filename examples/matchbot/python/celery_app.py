"""The backend's Celery app. It declares only the names of the tasks, which run in TypeScript."""

import json
from pathlib import Path

from celery import Celery

celery_app = Celery("matchbot")
celery_app.conf.update(json.loads(Path(__file__).parent.with_name("settings.json").read_text()))


@celery_app.task(name="app.tasks.files.read_table")
def read_table(path, columns, code_page=None): ...


@celery_app.task(name="app.tasks.matching.match_orders")
def match_orders(tables): ...


@celery_app.task(name="app.tasks.reports.write_report")
def write_report(matches): ...


@celery_app.task(name="app.tasks.notifications.send_webhook")
def send_webhook(report): ...


@celery_app.task(name="app.tasks.notifications.send_email")
def send_email(report, to): ...


@celery_app.task(name="app.tasks.cleanup.remove_old_reports")
def remove_old_reports(days=30): ...


@celery_app.task(name="app.tasks.example_tasks.add")
def add(x, y): ...


@celery_app.task(name="app.tasks.example_tasks.count")
def count(steps): ...


@celery_app.task(name="app.tasks.example_tasks.stumble")
def stumble(times): ...
