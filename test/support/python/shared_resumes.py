"""Tasks that share a queue with test/fixtures/apps/shared-resumes.mjs. Each returns the checkpoint that it was given."""
import json

from interop_app import app


@app.task(name='plain')
def plain():
    return {'side': 'python'}


@app.task(name='retried')
def retried():
    return {'side': 'python'}


@app.task(name='listed')
def listed(resume_from_checkpoint=None):
    return {'side': 'python', 'given': resume_from_checkpoint}


@app.task(name='declared')
def declared(resume_from_checkpoint=None, original_job_id=None):
    return {'side': 'python', 'given': resume_from_checkpoint, 'original_job_id': original_job_id}


@app.task(name='only', bind=True)
def only(self, resume_from=None):
    if resume_from is not None:
        return {'side': 'python', 'given': resume_from}
    checkpoint = {'task_name': self.name, 'timestamp': 1, 'data': {'next': 3}}
    app.backend.client.set(f'checkpoint:{self.request.id}', json.dumps(checkpoint))
    raise ValueError('the database is down')
