"""The application's own job manager. It uses only Celery and a few Redis keys, and nothing from celeriac."""

import json

from celery_app import celery_app

KEPT = 7 * 24 * 3600
STATUSES = {
    "PENDING": "pending",
    "PAUSED": "paused",
    "SUCCESS": "completed",
    "FAILURE": "failed",
    "REVOKED": "cancelled",
}


class JobManager:
    redis = celery_app.backend.client

    def create_job(self, task_name, metadata=None, **kwargs):
        task = celery_app.tasks[task_name]
        job = task.apply_async(kwargs=kwargs, headers={"metadata": metadata or {}})
        meta = {"task_name": task_name, "metadata": metadata or {}, "kwargs": kwargs}
        self.redis.set(f"job:meta:{job.id}", json.dumps(meta), ex=KEPT)
        return job.id

    def get_job_status(self, job_id):
        job = celery_app.AsyncResult(job_id)
        progress = job.info if job.state in ("PROGRESS", "PAUSED") else None
        return {"status": STATUSES.get(job.state, "running"), "progress": progress}

    def pause_job(self, job_id):
        self.redis.set(f"job:pause:{job_id}", "1", ex=KEPT)

    def resume_job(self, job_id):
        """Resumes from the checkpoint, as a new job."""
        meta = json.loads(self.redis.get(f"job:meta:{job_id}"))
        checkpoint = json.loads(self.redis.get(f"checkpoint:{job_id}"))
        metadata = {**meta["metadata"], "resumed_from": job_id}
        return self.create_job(meta["task_name"], metadata, **meta["kwargs"], resume_from=checkpoint)

    def cancel_job(self, job_id):
        celery_app.control.revoke(job_id, terminate=True)
