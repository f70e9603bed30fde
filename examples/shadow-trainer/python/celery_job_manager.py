"""The new manager has the same methods, but stores jobs in Redis and runs them on any free worker."""

import json
from uuid import uuid4

from celery_app import celery_app, process_video_task

KEPT = 7 * 24 * 3600
STATUS = {"PENDING": "pending", "SUCCESS": "completed", "FAILURE": "failed", "REVOKED": "cancelled", "PAUSED": "paused"}


class CeleryJobManager:
    def __init__(self):
        self.redis = celery_app.backend.client

    def create_job(self, filename, input_path, output_path):
        job_id = str(uuid4())
        job = {"original_filename": filename, "input_path": input_path, "output_path": output_path}
        self.redis.set(f"job:meta:{job_id}", json.dumps({"job_type": "video", "metadata": job}), ex=KEPT)
        return job_id

    def submit_job(self, job_id, **options):
        job = json.loads(self.redis.get(f"job:meta:{job_id}"))["metadata"]
        process_video_task.apply_async(args=[job], task_id=job_id, **options)

    def get_job_status(self, job_id):
        task = celery_app.AsyncResult(job_id)
        state, info = task.state, task.info
        return {
            "status": STATUS.get(state, "running"),
            "message": info.get("message", "") if isinstance(info, dict) else str(info or ""),
            "result": info if state == "SUCCESS" else None,
        }
