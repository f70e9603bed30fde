"""The API's Celery app. It declares only the name of the video task, which runs in TypeScript."""

from celery import Celery

celery_app = Celery("shadow_trainer")
celery_app.conf.task_routes = {"tasks.video_processing.*": {"queue": "video_processing"}}


@celery_app.task(name="tasks.video_processing.process_video_task")
def process_video_task(job_data): ...
