"""The app of the Python worker that recorded the baselines. It has the settings of the suite's own worker."""
import os

from celery import Celery

app = Celery('conformance', set_as_current=True)
app.conf.update(
    broker_url=os.environ['CELERY_BROKER_URL'],
    result_backend=os.environ['CELERY_RESULT_BACKEND'],
    result_extended=True,
    accept_content={'json'},
    enable_utc=True,
    timezone='UTC',
    broker_heartbeat=0,
    worker_hijack_root_logger=False,
    worker_log_color=False,
    broker_connection_retry_on_startup=True,
    task_acks_late=os.environ.get('CELERY_TASK_ACKS_LATE') == '1',
    worker_deduplicate_successful_tasks=os.environ.get('CELERY_WORKER_DEDUPLICATE_SUCCESSFUL_TASKS') == '1',
)
app.set_default()

import celery.contrib.testing.tasks  # noqa: E402,F401  (celery.ping)
from t.integration import tasks  # noqa: E402

app.register_task(tasks.ClassBasedAutoRetryTask())
