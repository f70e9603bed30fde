"""Two generations of the kind of job manager that Python applications build on Celery and redis-py."""
import json
import os
from datetime import datetime

import redis
from celery import states
from celery.result import AsyncResult

from interop_app import app

client = redis.Redis.from_url(os.environ['INTEROP_BACKEND'], decode_responses=True)


class JobManager:
    """The current generation: stores meta under job:meta:, has a separate pause flag, and sends metadata as a header.
    """

    def create_job(self, task_name, **kwargs):
        metadata = kwargs.pop('metadata', {})
        result = app.send_task(task_name, kwargs=kwargs, priority=metadata.get('priority', 5), headers={'metadata': metadata})
        self._store(result.id, {
            'task_name': task_name,
            'created_at': datetime.utcnow().isoformat(),
            'metadata': metadata,
            'status': 'pending',
        })
        return result.id

    def get_job_status(self, job_id):
        result = AsyncResult(job_id, app=app)
        meta = self._load(job_id)
        mapping = {
            'PENDING': 'pending', 'STARTED': 'running', 'PROGRESS': 'running', 'SUCCESS': 'completed',
            'FAILURE': 'failed', 'RETRY': 'running', 'REVOKED': 'cancelled',
        }
        return {
            'job_id': job_id,
            'task_name': meta.get('task_name'),
            'status': mapping.get(result.state, result.state.lower()),
            'started_at': meta.get('started_at'),
            'completed_at': meta.get('completed_at'),
            'progress': result.info if result.state in ('PROGRESS', 'PAUSED') else None,
            'result': result.result if result.state == states.SUCCESS else None,
            'metadata': meta.get('metadata', {}),
        }

    def pause_job(self, job_id):
        client.set(f'job:pause:{job_id}', '1', ex=86400)

    def resume_job(self, job_id):
        stored = client.get(f'checkpoint:{job_id}')
        if not stored:
            raise ValueError(f'no checkpoint of {job_id}')
        checkpoint = json.loads(stored)
        meta = self._load(job_id)
        # Passes the whole checkpoint envelope and does not clear the pause flag, as such managers do.
        return self.create_job(
            meta['task_name'], resume_from=checkpoint, original_job_id=job_id, **meta['metadata'].get('call', {}),
            metadata={**meta['metadata'], 'resumed_from': job_id, 'resumed_at': datetime.utcnow().isoformat()},
        )

    def cancel_job(self, job_id):
        AsyncResult(job_id, app=app).revoke(terminate=True)
        client.delete(f'checkpoint:{job_id}')
        meta = self._load(job_id)
        self._store(job_id, {**meta, 'status': 'cancelled'})

    def _store(self, job_id, meta):
        client.setex(f'job:meta:{job_id}', 86400 * 7, json.dumps(meta))

    def _load(self, job_id):
        data = client.get(f'job:meta:{job_id}')
        return json.loads(data) if data else {}


class OldJobManager:
    """The older generation: stores meta under job_meta:, sends metadata as a keyword argument, and pauses by revoking
    the task and marking the job.
    """

    def create_job(self, task_name, job_type, kwargs=None, metadata=None):
        job_metadata = {'job_type': job_type, 'created_at': datetime.utcnow().isoformat(), 'metadata': metadata or {}}
        result = app.send_task(task_name, kwargs={**(kwargs or {}), '_job_metadata': job_metadata})
        self._store(result.id, job_metadata)
        return result.id

    def resume_job(self, job_id):
        meta = json.loads(client.get(f'job_meta:{job_id}') or '{}')
        stored = client.get(f'checkpoint:{job_id}')
        if not meta.get('paused') or not stored:
            raise ValueError(f'{job_id} is not paused, or has no checkpoint')
        checkpoint = json.loads(stored)
        return self.create_job(
            checkpoint['task_name'], meta['job_type'], {'resume_from_checkpoint': checkpoint['data']},
            {**meta['metadata'], 'resumed_from': job_id, 'resumed_at': datetime.utcnow().isoformat()},
        )

    def pause_job(self, job_id, mark_first=False):
        steps = [lambda: AsyncResult(job_id, app=app).revoke(terminate=False, signal='SIGUSR1'), lambda: self._mark(job_id)]
        for step in reversed(steps) if mark_first else steps:
            step()

    def _mark(self, job_id):
        meta = json.loads(client.get(f'job_meta:{job_id}') or '{}')
        self._store(job_id, {**meta, 'paused': True, 'paused_at': datetime.utcnow().isoformat()})

    def _store(self, job_id, meta):
        client.setex(f'job_meta:{job_id}', 86400, json.dumps(meta))
