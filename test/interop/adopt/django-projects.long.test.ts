/**
 * Values that are typical of Django projects: a record's primary key as task id, and settings that are strings from
 * environment variables.
 */
import { expect, test } from '@jest/globals';
import { resolveConfig } from '../../../src/config/config.ts';
import { loadSettings } from '../../../src/client/load-settings.ts';
import { Project } from '../../support/adopting.ts';
import { useRedis } from '../../support/fixture.ts';
import { findPython, python, startPythonWorker, startWorker } from '../../support/processes.ts';

const redis = useRedis();

test('a Python client that uses UUID objects as task ids gets results and errors, and can revoke tasks', async () => {
  const broker = redis.freshDb();
  await Promise.all([
    startWorker({ broker }, { args: ['-Q', 'node'] }),
    startPythonWorker({ broker }, { args: ['-P', 'solo', '-Q', 'celery'] }),
  ]);
  const program = `
import uuid
from celery import chain
def get(call, **options):
    result = call.apply_async(task_id=uuid.uuid4(), **options)
    # Waits before there is a result: what comes then is compared with the id.
    try: return result.get(timeout=60)
    except Exception as exc: return repr(exc)
ours = dict(queue='node')
revoked = add.apply_async((1, 1), task_id=uuid.uuid4(), countdown=600, **ours)
revoked.revoke()
print(json.dumps([
    get(sleep.s(0.2).set(**ours)),
    get(add.s(1, 1).set(**ours), countdown=0.5),
    get(fail.s('no').set(**ours)),
    get(chain(sleep.si(0.2).set(**ours), add.s(1))),
    get(chain(add.si(1, 1), add.s(1).set(**ours))),
    get(chain(add.si(1, 1).set(**ours), add.s(1).set(countdown=0.3, **ours))),
    repr(revoked.get(propagate=False, timeout=60)),
]))`;
  expect(await python({ broker }, program)).toEqual([
    0.2,
    2,
    "ValueError('no')",
    1.2,
    3,
    3,
    "TaskRevokedError('revoked')",
  ]);
});

test('a worker accepts time limits sent as strings and a boolean option sent as 0', async () => {
  const broker = redis.freshDb();
  await startWorker({ broker });
  const settings = { task_soft_time_limit: '30', task_time_limit: '60', task_ignore_result: 0 };
  expect(await python({ broker }, 'print(json.dumps(add.delay(2, 2).get(timeout=60)))', settings)).toBe(4);
});

async function takenOver(app: string): Promise<unknown> {
  const project = new Project();
  project.write('shop/__init__.py', app);
  project.write('shop/mails.py', '');
  await project.celeriac(['adopt', 'shop', '--python', findPython() as string]);
  return loadSettings(project.path('settings.json'));
}

test('adopt imports Django settings under new and old names, and interprets them as Celery does', async () => {
  const module = await takenOver(`
from datetime import timedelta
from types import SimpleNamespace
from celery import Celery
from kombu import Exchange, Queue
app = Celery('shop')
app.config_from_object(SimpleNamespace(
    TIME_ZONE='Europe/Rome', DEBUG=True, CELERY_BROKER_URL='redis://:secret@shop/0', CELERY_BROKER_USE_SSL=None,
    CELERY_RESULT_EXPIRES=timedelta(days=4), CELERY_DEFAULT_QUEUE='low', CELERY_EMAIL_BACKEND='smtp',
    CELERY_BROKER_TRANSPORT_OPTIONS={'global_keyprefix': 'shop:', 'visibility_timeout': 7200},
    CELERY_TASK_SOFT_TIME_LIMIT='30', CELERY_IMPORTS=['shop.mails'], CELERY_WORKER_CONCURRENCY=1,
    CELERY_TASK_QUEUES=(Queue('low'), Queue('mails', Exchange('post', type='topic'), 'mails.#')),
), namespace='CELERY')`);
  expect(JSON.stringify(module)).not.toContain('secret');
  expect(resolveConfig({ module })).toMatchObject({
    warnings: [],
    timezone: 'Europe/Rome',
    taskDefaultQueue: 'low',
    resultExpires: 345_600,
    brokerTransportOptions: { global_keyprefix: 'shop:', visibility_timeout: 7200 },
    brokerUseSsl: false,
    taskSoftTimeLimit: 30,
    taskQueues: [{ name: 'low' }, { name: 'mails', exchange: 'post', exchange_type: 'topic', routing_key: 'mails.#' }],
    imports: [],
    workerConcurrency: 1,
  });
});
