"""Schemathesis hooks for the job manager's API. They add the rules for new jobs that OpenAPI cannot express."""
import schemathesis
from schemathesis import GenerationMode

TASKS = ['fuzz.quick', 'fuzz.steps', 'fuzz.fails', None]


@schemathesis.hook
def map_case(context, case):
    if case.meta is None or case.meta.generation.mode != GenerationMode.POSITIVE:
        return case
    # Without `forget`, DELETE only cancels the job, which then remains readable.
    if case.operation.label == 'DELETE /api/v1/jobs/{id}':
        case.query = {**(case.query or {}), 'forget': 'true'}
    body = case.body
    if case.operation.label != 'POST /api/v1/jobs' or not isinstance(body, dict):
        return case
    # Most jobs use tasks that the worker has registered, so that the run covers the whole job lifecycle.
    task = TASKS[len(body['task_name']) % len(TASKS)]
    if task is not None:
        body['task_name'] = task
        body.pop('queue', None)
    if body.get('time_limit') is not None and body.get('soft_time_limit') is not None:
        body['soft_time_limit'] = min(body['soft_time_limit'], body['time_limit'])
    # The API rejects a job that would expire before it can start.
    if 'expires' in body:
        body['expires'] = 3600
        body.pop('countdown', None)
        body.pop('eta', None)
    return case
