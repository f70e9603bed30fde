"""The application's existing Celery app. The tasks keep their names, but are implemented in TypeScript."""

import json
from pathlib import Path

from celery import Celery

celery_app = Celery("synapse")
celery_app.conf.update(json.loads(Path(__file__).parent.with_name("settings.json").read_text()))


@celery_app.task(name="app.tasks.data_profiling.generate_rules")
def generate_rules(version_id, attributes, resume_from=None): ...


@celery_app.task(name="app.tasks.data_profiling.execute_rules")
def execute_rules(version_id, attribute): ...


@celery_app.task(name="app.tasks.data_profiling.generate_report")
def generate_report(findings): ...


@celery_app.task(name="app.tasks.llm.summarize_report")
def summarize_report(report): ...


@celery_app.task(name="app.tasks.sample_selection.intelligent_sample")
def intelligent_sample(report, per_rule): ...
