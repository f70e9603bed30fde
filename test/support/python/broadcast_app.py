"""interop_app with a Broadcast queue, configured as in Celery's documentation."""
from kombu import Queue
from kombu.common import Broadcast

from interop_app import *  # noqa: F401,F403
from interop_app import app

app.conf.task_queues = [Queue('celery'), Broadcast('news')]
