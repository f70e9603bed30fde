/**
 * The real Flower, started by `npm run flower`, monitors and controls a celeriac worker. Covers each feature through
 * its API and its pages. docs/run/monitoring.md lists the requests that Flower makes.
 */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { Celeriac } from '../../../src/app/app.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { closedGate } from '../../support/gate.ts';
import { startWithFlower } from '../../support/flower.ts';
import { endPausedJobs, PAUSABLE } from '../../support/job-ends.ts';
import type { RunningWorker } from '../../support/processes.ts';
import { until } from '../../support/until.ts';

const server = useRedis();
let broker: string;
let worker: RunningWorker;
let flower: RunningWorker;
let app: Celeriac;
let node: string;
let base: string;

type Json = Readonly<Record<string, unknown>>;

beforeAll(async () => {
  broker = server.freshDb();
  app = autoClose(new Celeriac('watched', { brokerUrl: broker, resultBackend: broker }));
  ({ worker, node, flower, base } = await startWithFlower(app, broker));
});

async function page(path: string): Promise<string> {
  const response = await fetch(base + path);
  if (!response.ok) throw new Error(`${path}: ${response.status} ${await response.text()}`);
  return response.text();
}
const get = async (path: string): Promise<Json> => JSON.parse(await page(path)) as Json;
const statuses = (): Promise<Json> => get('/api/workers?status=1');
/** Returns the data of the worker's page, which Flower collected in its last refresh. */
async function details(): Promise<Json> {
  return ((await get(`/api/workers?refresh=1&workername=${node}`))[node] ?? {}) as Json;
}

interface Answer {
  readonly status: number;
  readonly text: string;
}
/** Flower waits one second for the worker's reply, and then fails without a reason. */
const isLate = ({ text }: Answer): boolean => text.includes('Unknown reason');

async function postOnce(path: string, form: Record<string, string>): Promise<Answer> {
  const response = await fetch(base + path, { method: 'POST', body: new URLSearchParams(form) });
  return { status: response.status, text: await response.text() };
}
/** Repeats the request until the worker replies in time. */
async function post(path: string, form: Record<string, string>): Promise<Answer> {
  for (;;) {
    const answer = await postOnce(path, form);
    if (!isLate(answer)) return answer;
  }
}
async function postJson(path: string, body: Json): Promise<Json> {
  const response = await fetch(base + path, { method: 'POST', body: JSON.stringify(body) });
  if (!response.ok) throw new Error(`${path}: ${response.status}`);
  return (await response.json()) as Json;
}

const task = (id: string): Promise<Json> => get(`/api/task/info/${id}`).catch(() => ({}));
const reaches = (id: string, state: string): Promise<void> =>
  until(`${id} is ${state}`, async () => (await task(id))['state'] === state);

describe('workers in Flower', () => {
  test('Flower shows the worker as online, with its task count and load', async () => {
    await until('it is online', async () => (await statuses())[node] === true);
    let rows: Json[] = [];
    // The first heartbeat was requested and has no load. A late heartbeat briefly marks the worker as offline.
    await until('a heartbeat of its own', async () => {
      rows = ((await get('/workers?json=1')) as unknown as { data: Json[] }).data;
      return rows[0]?.['active'] === 0 && rows[0]['status'] === true;
    });
    expect(rows).toEqual([
      expect.objectContaining({
        hostname: node,
        status: true,
        active: 0,
        loadavg: [expect.any(Number), expect.any(Number), expect.any(Number)],
        pid: worker.pid,
      }),
    ]);
    expect(await page('/')).toContain(node);
  });

  test("the worker answers all eight inspect commands that Flower's worker page needs", async () => {
    const names = ['stats', 'active_queues', 'registered', 'scheduled', 'active', 'reserved', 'revoked', 'conf'];
    await until('all are there', async () => {
      const known = await details();
      return names.every((name) => Object.hasOwn(known, name));
    });
    const { stats, active_queues, registered, conf } = await details();
    expect(stats).toMatchObject({
      pid: worker.pid,
      prefetch_count: 8,
      pool: { 'max-concurrency': 2, processes: [expect.any(Number), expect.any(Number)] },
      broker: { transport: 'redis', hostname: '127.0.0.1' },
      rusage: { utime: expect.any(Number) },
      uptime: expect.any(Number),
    });
    expect(active_queues).toEqual([expect.objectContaining({ name: 'celery', routing_key: 'celery' })]);
    expect(registered).toContain('tasks.add');
    expect(conf).toMatchObject({ worker_pool_restarts: true });
  });

  test("Flower's worker page renders every tab", async () => {
    const html = await page(`/worker/${node}`);
    for (const tab of ['pool', 'broker', 'queues', 'tasks', 'limits', 'config', 'system', 'other'])
      expect([tab, html.includes(`id="tab-${tab}"`)]).toEqual([tab, true]);
    expect(html).toContain('tasks.add');
  });
});

describe('tasks in Flower', () => {
  test('Flower shows the name and arguments of a debounced call', async () => {
    const { id } = await app.sendTask('tasks.add', { args: [4, 5], debounce: { key: 'sum', wait: 0.1 } });
    await reaches(id, 'SUCCESS');
    expect(await task(id)).toMatchObject({ name: 'tasks.add', args: '(4, 5)' });
  });

  test('Flower shows tasks in every state, with their arguments, timestamps and outcome', async () => {
    const done = await app.sendTask('tasks.add', { args: [2, 3] });
    const failed = await app.sendTask('tasks.fail', { args: ['no'] });
    const retried = await app.sendTask('tasks.delivery');
    const waiting = await app.sendTask('tasks.retry_later');
    const expired = await app.sendTask('tasks.add', { args: [1, 1], expires: new Date(Date.now() - 1000) });
    await Promise.all([
      reaches(done.id, 'SUCCESS'),
      reaches(failed.id, 'FAILURE'),
      reaches(retried.id, 'SUCCESS'),
      reaches(waiting.id, 'RETRY'),
      reaches(expired.id, 'REVOKED'),
    ]);
    expect(await task(done.id)).toMatchObject({
      name: 'tasks.add',
      args: '(2, 3)',
      kwargs: '{}',
      result: '5',
      worker: node,
      runtime: expect.any(Number),
      received: expect.any(Number),
      started: expect.any(Number),
      succeeded: expect.any(Number),
      retries: 0,
      root_id: done.id,
    });
    expect(await task(failed.id)).toMatchObject({
      exception: "ValueError('no')",
      traceback: expect.stringContaining('ValueError'),
    });
    expect(await task(retried.id)).toMatchObject({ retries: 1, retried: expect.any(Number) });
    // As with a Python worker, the state is RETRY while the next attempt waits, and shows that attempt's count and ETA.
    await until('it is scheduled', async () => (((await details())['scheduled'] ?? []) as unknown[]).length === 1);
    expect(await task(waiting.id)).toMatchObject({ state: 'RETRY', retries: 1, eta: expect.any(String) });
    const html = await page(`/task/${done.id}`);
    expect(html).toContain('tasks.add');
    const { data } = (await get(
      '/tasks/datatable?draw=1&start=0&length=10&search[value]=&order[0][column]=0&order[0][dir]=asc&columns[0][data]=name',
    )) as unknown as { data: Json[] };
    expect(data.map(({ uuid }) => uuid)).toContain(done.id);
    expect((await get('/api/task/types'))['task-types']).toEqual(
      expect.arrayContaining(['tasks.add', 'tasks.delivery', 'tasks.fail']),
    );
    const found = await get(`/api/tasks?taskname=tasks.add&workername=${node}&state=SUCCESS`);
    expect(Object.keys(found)).toContain(done.id);
  });

  test("Flower's worker page lists active, scheduled and revoked tasks", async () => {
    const later = await app.sendTask('tasks.add', { args: [1, 1], countdown: 600 });
    await reaches(later.id, 'RECEIVED');
    const gate = closedGate();
    const running = await Promise.all([1, 2].map(() => app.sendTask('tasks.gated', { args: [gate.path] })));
    await reaches(running[0]?.id ?? '', 'STARTED');
    await until('they are shown', async () => {
      const { active, scheduled } = (await details()) as { active?: unknown[]; scheduled?: unknown[] };
      return active?.length === 2 && scheduled?.length === 2;
    });
    const html = await page(`/worker/${node}`);
    for (const { id } of [...running, later]) expect(html).toContain(id);
    await post(`/api/task/revoke/${later.id}`, {});
    await until('the id is among the revoked', async () =>
      ((await details())['revoked'] as string[] | undefined)?.includes(later.id),
    );
    gate.open();
    await Promise.all(running.map((result) => result.get({ timeout: 60 })));
  });

  test("Flower's API sends and aborts tasks and reads their results, using the app from python-stub", async () => {
    const applied = await postJson('/api/task/apply/tasks.add', { args: [4, 5] });
    expect(applied).toMatchObject({ state: 'SUCCESS', result: 9 });
    const sent = await postJson('/api/task/async-apply/tasks.add', { args: [1, 2] });
    await until(
      'its result',
      async () => (await get(`/api/task/result/${String(sent['task-id'])}`))['state'] === 'SUCCESS',
    );
    const unknown = await postJson('/api/task/send-task/tasks.nowhere', { args: [] });
    await until(
      'its failure',
      async () => (await get(`/api/task/result/${String(unknown['task-id'])}`))['state'] === 'FAILURE',
    );
    const aborted = await app.sendTask('tasks.add', { args: [1, 1], countdown: 600 });
    expect((await post(`/api/task/abort/${aborted.id}`, {})).status).toBe(200);
    expect(await aborted.state()).toBe('ABORTED');
  });

  test('Flower terminates a running task', async () => {
    const running = await app.sendTask('tasks.sleep', { args: [600] });
    await reaches(running.id, 'STARTED');
    expect((await post(`/api/task/revoke/${running.id}`, { terminate: 'true', signal: 'SIGTERM' })).status).toBe(200);
    await reaches(running.id, 'REVOKED');
    expect(await (await app.sendTask('tasks.add', { args: [1, 1] })).get({ timeout: 60 })).toBe(2);
  });
});

describe("Flower's worker controls", () => {
  const button = (name: string, form: Record<string, string>): Promise<Answer> =>
    post(`/api/worker/${name}/${node}`, form);

  test('Flower grows and shrinks the pool', async () => {
    const processes = async (): Promise<number> =>
      ((await details())['stats'] as { pool?: { processes?: unknown[] } } | undefined)?.pool?.processes?.length ?? 0;
    // Do not retry, because that would resize twice. If the reply is late, the test still checks the effect.
    const resize = async (how: string): Promise<void> => {
      const answer = await postOnce(`/api/worker/pool/${how}/${node}`, { n: '1' });
      if (!isLate(answer)) expect(answer.status).toBe(200);
    };
    await resize('grow');
    await until('three processes', async () => (await processes()) === 3);
    await resize('shrink');
    await until('two processes', async () => (await processes()) === 2);
  });

  test('Flower restarts the pool, and reports that autoscaling is not enabled', async () => {
    expect((await button('pool/restart', { reload: 'false' })).status).toBe(200);
    const { status, text } = await button('pool/autoscale', { min: '1', max: '4' });
    expect([status, text]).toEqual([403, expect.stringContaining('Autoscale not enabled')]);
  });

  test("Flower adds and cancels a consumer, and shows the queue's length", async () => {
    // A repeated request gets another reply, unless the one with the late reply is undone first.
    let added: Answer;
    while (isLate((added = await postOnce(`/api/worker/queue/add-consumer/${node}`, { queue: 'extra' }))))
      await button('queue/cancel-consumer', { queue: 'extra' });
    expect(added).toEqual({ status: 200, text: expect.stringContaining('add consumer extra') });
    const names = async (): Promise<string[]> =>
      (((await details())['active_queues'] ?? []) as { name: string }[]).map(({ name }) => name);
    await until('it is consumed', async () => (await names()).includes('extra'));
    const { active_queues } = (await get('/api/queues/length')) as unknown as { active_queues: Json[] };
    expect(active_queues).toContainEqual({ name: 'extra', messages: 0 });
    expect(await page('/broker')).toContain('extra');
    expect((await button('queue/cancel-consumer', { queue: 'extra' })).status).toBe(200);
    await until('it is consumed no more', async () => !(await names()).includes('extra'));
  });

  test('Flower shows the backlog of a fairly scheduled queue', async () => {
    const backlog = 'celeriac:backlog:turns';
    const sizeOf = async (queue: string): Promise<unknown> => {
      const lengths = (await get('/api/queues/length')) as unknown as { active_queues: Json[] };
      return lengths.active_queues.find(({ name }) => name === queue)?.['messages'];
    };
    expect((await button('queue/add-consumer', { queue: 'turns' })).status).toBe(200);
    await until('it is consumed', async () => JSON.stringify((await details())['active_queues']).includes(backlog));
    const gate = closedGate();
    const sent = [];
    for (let i = 0; i < 10; i += 1) sent.push(await app.sendTask('tasks.gated', { args: [gate.path], queue: 'turns' }));
    // Until two of the ten run, the backlog can also have eight while the others are still in the queue.
    await until('two to run', async () => ((await details())['active'] as unknown[] | undefined)?.length === 2);
    await until('eight to be shown', async () => (await sizeOf(backlog)) === 8);
    expect(await sizeOf('turns')).toBe(0);
    expect(await page('/broker')).toMatch(/celeriac:backlog:turns<\/td>\s*<td[^>]*>\s*8\s*</u);
    for (const what of ['add', 'cancel']) {
      const { status, text } = await button(`queue/${what}-consumer`, { queue: backlog });
      expect([status, text]).toEqual([403, expect.stringContaining(`${backlog} is not a queue`)]);
    }
    gate.open();
    await Promise.all(sent.map((result) => result.get({ timeout: 60 })));
    expect(await sizeOf(backlog)).toBe(0);
    expect((await button('queue/cancel-consumer', { queue: 'turns' })).status).toBe(200);
  });

  test("Flower changes a task's rate limit and time limits", async () => {
    const rate = await post('/api/task/rate-limit/tasks.echo', { workername: node, ratelimit: '9/m' });
    expect([rate.status, rate.text]).toEqual([200, expect.stringContaining('new rate limit set successfully')]);
    await until('it is shown', async () =>
      ((await details())['registered'] as string[] | undefined)?.includes('tasks.echo [rate_limit=9/m]'),
    );
    const bad = await post('/api/task/rate-limit/tasks.echo', { workername: node, ratelimit: 'often' });
    expect([bad.status, bad.text]).toEqual([403, expect.stringContaining('Invalid rate limit')]);
    const time = await post('/api/task/timeout/tasks.echo', { workername: node, soft: '5', hard: '10' });
    expect([time.status, time.text]).toEqual([200, expect.stringContaining('time limits set successfully')]);
  });
});

test('Flower shows each id of a job that was paused in the state that the job has ended with', async () => {
  const { succeeded, failed, cancelled, terminated, withdrawn } = await endPausedJobs(broker);
  const expected: [ids: string[], row: { state: string } & Json][] = [
    [succeeded, { state: 'SUCCESS', result: "'printed'" }],
    [failed, { state: 'FAILURE', exception: expect.stringContaining('out of paper') }],
    [[...cancelled, ...terminated, ...withdrawn], { state: 'REVOKED' }],
  ];
  for (const [ids, row] of expected)
    for (const id of ids) {
      await reaches(id, row.state);
      expect(await task(id)).toMatchObject({ ...row, name: PAUSABLE });
      expect(await get(`/api/task/result/${id}`)).toMatchObject({ state: row.state });
    }
});

test("Flower's metrics count the worker's tasks, and its log has no errors or clock drift warnings", async () => {
  const text = await page('/metrics');
  expect(text).toContain(`flower_worker_online{worker="${node}"} 1.0`);
  expect(text).toMatch(/flower_events_total\{.*task="tasks\.add".*type="task-succeeded".*\} \d/u);
  expect(text).toMatch(/flower_task_runtime_seconds_count\{.*task="tasks\.add".*\} \d/u);
  expect(flower.output()).not.toMatch(/Traceback|Substantial drift/u);
});

test('Flower shuts the worker down, and then shows it as offline', async () => {
  expect((await post(`/api/worker/shutdown/${node}`, {})).status).toBe(200);
  await until('it has ended', () => worker.child.exitCode !== null);
  expect(worker.child.exitCode).toBe(0);
  await until('it is offline', async () => (await statuses())[node] === false);
  expect(await flower.stop()).toBe(0);
});
