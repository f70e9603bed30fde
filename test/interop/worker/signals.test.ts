/**
 * In one scenario, a Python worker and a celeriac worker send the same signals, in the same order, with the same
 * arguments.
 */
import { beforeAll, expect, test } from '@jest/globals';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { testPort } from '../../support/channel.ts';
import { tempFolder, useRedis } from '../../support/fixture.ts';
import { python, SHORT_GRACE, startPythonWorker, startWorker, type RunningWorker } from '../../support/processes.ts';
import { until } from '../../support/until.ts';

type Line = [taskId: string | null, signal: string, ...details: unknown[], currentTask: unknown];

const server = useRedis();
let redis: RedisPort;
let url: string;

beforeAll(() => {
  url = server.freshDb();
  redis = testPort(url);
});

const SCENARIO = `
import uuid, base64, redis as r
def send(name, id, args=(), **options):
    return app.send_task(name, args=args, task_id=id, **options)
def settled(result):
    try: result.get(timeout=60)
    except Exception: pass
settled(send('tasks.add', 'success', [2, 3]))
settled(send('tasks.fail', 'failure'))
settled(send('tasks.retry', 'retry'))
app.control.revoke('revoked', reply=True, limit=1, timeout=60)
settled(send('tasks.add', 'revoked', [1, 1]))
settled(send('tasks.add', 'expired', [1, 1], expires=-1))
settled(send('tasks.nobody_knows', 'unknown'))
send('tasks.ignore', 'ignore')
send('tasks.reject', 'reject')
# A message that names no task in its headers or its body.
client = r.Redis.from_url(os.environ['INTEROP_BROKER'])
client.lpush('celery', json.dumps({'body': base64.b64encode(b'{"no": "task"}').decode(), 'content-type': 'application/json',
    'content-encoding': 'utf-8', 'headers': {}, 'properties': {'delivery_tag': str(uuid.uuid4()), 'delivery_mode': 2,
    'delivery_info': {'exchange': '', 'routing_key': 'celery'}, 'priority': 0, 'body_encoding': 'base64'}}))
settled(send('tasks.add', 'last', [1, 1]))`;

async function record(start: (file: string) => Promise<RunningWorker>): Promise<Line[]> {
  await redis.command('FLUSHDB');
  const file = join(tempFolder(), 'signals');
  const worker = await start(file);
  const lines = (): Line[] =>
    existsSync(file)
      ? readFileSync(file, 'utf8')
          .trim()
          .split('\n')
          .map((line) => JSON.parse(line) as Line)
      : [];
  try {
    await python({ broker: url }, `import os\n${SCENARIO}`);
    await until('the last task is over', () =>
      ['ignore', 'reject', 'last'].every((id) => lines().some((line) => line[0] === id && line[1] === 'taskPostrun')),
    );
    await until('the bad message is refused', () => lines().some(([, signal]) => signal === 'taskRejected'));
  } catch (error) {
    throw new Error(`the worker wrote:\n${worker.output()}`, { cause: error });
  }
  expect(await worker.stop()).toBe(0);
  return lines();
}

/**
 * Groups signals by task. A result is stored before its signals are sent, so the lines of two tasks may interleave. A
 * retry may also be received before the first run has finished, so each receipt is moved to the start of its run.
 */
function byTask(lines: readonly Line[]): Record<string, unknown[]> {
  const tasks: Record<string, unknown[]> = {};
  const receipts: Record<string, unknown[]> = {};
  for (const [id, ...rest] of lines) {
    if (id === null) continue;
    const task = (tasks[id] ??= []);
    if (rest[0] === 'taskReceived') (receipts[id] ??= []).push(rest);
    else if (rest[0] === 'taskPrerun') task.push(receipts[id]?.shift(), rest);
    else task.push(rest);
  }
  for (const [id, left] of Object.entries(receipts)) tasks[id]?.push(...left);
  return tasks;
}

const withoutCurrentTask = (lines: readonly Line[]): Line[] => lines.map((line) => line.slice(0, -1) as Line);

const ofWorker = (lines: readonly Line[]): unknown[] =>
  lines.filter(([id, signal]) => id === null && signal !== 'taskRejected').map(([, ...rest]) => rest);

test('a worker sends the same signals as Celery for each task outcome, and for startup and shutdown', async () => {
  const theirsWithCurrentTask = await record((file) =>
    startPythonWorker({ broker: url }, { app: 'signals_app', env: { SIGNALS_FILE: file } }),
  );
  const oursWithCurrentTask = await record((file) =>
    startWorker(
      { broker: url },
      {
        app: join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'signals.mjs'),
        args: ['-P', 'solo'],
        env: { ...SHORT_GRACE, SIGNALS_FILE: file },
      },
    ),
  );
  expect(byTask(oursWithCurrentTask)).toEqual(byTask(theirsWithCurrentTask));
  const [theirs, ours] = [theirsWithCurrentTask, oursWithCurrentTask].map(withoutCurrentTask) as [Line[], Line[]];
  // Guard against a false pass with two empty recordings.
  expect(byTask(theirs)).toMatchObject({
    success: [
      ['taskReceived', 'tasks.add', 0],
      ['taskPrerun', 'tasks.add', true, [2, 3], {}],
      ['taskSuccess', 'tasks.add', 5],
      ['taskPostrun', 'tasks.add', 5, 'SUCCESS'],
    ],
    failure: [['taskReceived'], ['taskPrerun'], ['taskFailure', 'tasks.fail', 'ValueError', []], ['taskPostrun']].map(
      (line) => expect.arrayContaining(line),
    ),
    revoked: [['taskRevoked', false, null, false]],
    expired: [['taskRevoked', false, null, true]],
    unknown: [['taskUnknown', 'tasks.nobody_knows']],
  });
  const names = (byTask(theirs)['retry'] as Line[]).map(([signal]) => signal);
  expect(names).toEqual([
    ...['taskReceived', 'taskPrerun', 'beforeTaskPublish', 'afterTaskPublish', 'taskRetry', 'taskPostrun'],
    ...['taskReceived', 'taskPrerun', 'taskSuccess', 'taskPostrun'],
  ]);
  const refusals = (lines: readonly Line[]): number => lines.filter(([, signal]) => signal === 'taskRejected').length;
  expect([refusals(theirs), refusals(ours)]).toEqual([1, 1]);

  expect(ofWorker(theirs)).toEqual([
    ['workerInit', true],
    ['afterSetupLogger', 'info', true],
    ['workerProcessInit'],
    ['celerydAfterSetup', true],
    ['workerReady', true],
    ['workerShuttingDown', 'SIGTERM', 'Warm', 0],
    ['workerShutdown', true],
  ]);
  // celeriac sets up logging before it creates the worker.
  const [init, logger, ...rest] = ofWorker(theirs);
  expect(ofWorker(ours)).toEqual([logger, init, ...rest]);
});
