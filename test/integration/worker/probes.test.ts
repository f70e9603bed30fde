/** The HTTP probes and metrics of a worker process while it runs tasks, is busy, loses Redis, and shuts down. */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { once } from 'node:events';
import { getPriority, hostname, setPriority } from 'node:os';
import { Celeriac } from '../../../src/app/app.ts';
import { autoClose, keepForFile } from '../../support/fixture.ts';
import { closedGate } from '../../support/gate.ts';
import { SHORT_GRACE, startWorker, type RunningWorker } from '../../support/processes.ts';
import { freePort, startServer, type TestServer } from '../../support/redis.ts';
import { until } from '../../support/until.ts';

let server: TestServer;
let broker: string;
let worker: RunningWorker;
let app: Celeriac;
let port: number;

beforeAll(async () => {
  server = await startServer();
  broker = `${server.url}/0`;
  port = await freePort();
  worker = await startWorker(
    { broker },
    { args: ['--health-port', String(port), '--metrics-port', String(port)], env: SHORT_GRACE },
  );
  app = autoClose(new Celeriac('probing', { brokerUrl: broker, resultBackend: broker }));
});

interface Answer {
  readonly status: number;
  readonly text: string;
}

async function ask(path: string, init: RequestInit = {}): Promise<Answer> {
  const response = await fetch(`http://127.0.0.1:${port}${path}`, init);
  return { status: response.status, text: await response.text() };
}

const statusOf = async (path: string): Promise<number> => (await ask(path)).status;

/** The value of a line of the metrics. */
const metric = async (line: string): Promise<number> => valueOf((await ask('/metrics')).text, line);

function valueOf(text: string, line: string): number {
  const found = text.split('\n').find((each) => each.startsWith(`${line} `));
  return found === undefined ? NaN : Number(found.slice(line.length + 1));
}

describe('a running worker', () => {
  test('serves /livez and /readyz, and rejects other paths and methods', async () => {
    expect(await ask('/livez')).toEqual({ status: 200, text: 'ok\n' });
    expect(await ask('/readyz?verbose')).toEqual({ status: 200, text: 'ok\n' });
    expect(await ask('/')).toEqual({ status: 404, text: 'there is only /livez, /readyz, /metrics\n' });
    expect(await statusOf('/../../etc/passwd')).toBe(404);
    expect((await ask('/livez', { method: 'POST', body: 'x' })).status).toBe(405);
  });

  test('exports task counts by name and state, run times and wait times', async () => {
    const sent = await Promise.all([
      app.sendTask('tasks.add', { args: [1, 2] }),
      app.sendTask('tasks.add', { args: [1] }),
      app.sendTask('tasks.fail', { args: ['no'] }),
      app.sendTask('tasks.delivery'),
      app.sendTask('tasks.add', { args: [1, 2], expires: new Date(0) }),
      app.sendTask('strangers.task"}\n1', { args: [1] }),
    ]);
    for (const result of sent) await result.get({ timeout: 60, propagate: false });
    const wanted = [
      ['celery_tasks_total{task_name="tasks.add",status="SUCCESS"}', 1],
      ['celery_tasks_total{task_name="tasks.add",status="FAILURE"}', 1],
      ['celery_tasks_total{task_name="tasks.add",status="REVOKED"}', 1],
      ['celery_tasks_total{task_name="tasks.fail",status="FAILURE"}', 1],
      ['celery_tasks_total{task_name="tasks.delivery",status="RETRY"}', 1],
      ['celery_tasks_total{task_name="unknown",status="FAILURE"}', 1],
      ['celery_task_total{status="FAILURE"}', 3],
      ['celery_task_retries_total{task_name="tasks.delivery"}', 1],
      ['celery_task_duration_seconds_count{task_name="tasks.add"}', 2],
      ['celery_task_duration_seconds_bucket{le="+Inf",task_name="tasks.delivery"}', 2],
      ['celery_task_wait_seconds_count{task_name="tasks.fail"}', 1],
      ['celery_worker_consuming', 1],
      ['celery_pool_size', 100],
      ['celery_prefetch_count', 400],
      ['celery_broker_reconnects_total', 0],
    ] as const;
    let text = '';
    // A result is seen before its worker has counted it.
    const faults = async (): Promise<unknown[]> => {
      ({ text } = await ask('/metrics'));
      return wanted.map(([line, value]) => [line, valueOf(text, line), value]).filter(([, is, value]) => is !== value);
    };
    await until('all to be counted', async () => (await faults()).length === 0).catch(async () =>
      expect(await faults()).toEqual([]),
    );
    expect(text).toContain('# TYPE celery_tasks_total counter\n');
    // Every line is valid in the Prometheus text format.
    const line = /^(#.*|[a-z_]\w*(\{([a-z_]+="[^"\n]*",?)*\})? [\d.e+-]+|)$/u;
    expect(text.split('\n').filter((each) => !line.test(each))).toEqual([]);
    expect(text).toMatch(/^celery_event_loop_delay_seconds\{stat="p99"\} [\d.]+$/mu);
    expect(text).toMatch(/^process_cpu_seconds_total/mu);
  });

  test('exports the number of active and queued tasks per queue', async () => {
    const gate = closedGate();
    const running = await app.sendTask('tasks.gated_late', { args: [`${gate.path}.marks`, 'x', gate.path] });
    const ownGate = `${gate.path}.node@${hostname()}`;
    // A task of the previous test is active until the worker learns that its result is stored.
    await until('it runs', () => existsSync(`${ownGate}.begun`));
    await until('it runs alone', async () => (await metric('celery_active_tasks{queue="celery"}')) === 1);
    expect(await metric('celery_held_messages')).toBe(1);
    writeFileSync(ownGate, '');
    await running.get({ timeout: 60 });
    await until('it is done with', async () => (await metric('celery_active_tasks{queue="celery"}')) === 0);
    // A scrape omits the queues if Redis takes more than a second.
    let text = '';
    await until('a scrape with the queue', async () => {
      ({ text } = await ask('/metrics'));
      return text.includes('\ncelery_queue_length{');
    });
    expect([
      valueOf(text, 'celery_queue_length{queue="celery"}'),
      valueOf(text, 'redis_queue_length{queue="celery"}'),
    ]).toEqual([0, 0]);
  });
});

test('probes respond while a task blocks the event loop', async () => {
  await ask('/metrics');
  const gate = closedGate();
  const blocking = await app.sendTask('tasks.block', { args: [gate.path] });
  await until('the loop is blocked', () => gate.hasBegun());
  expect([await statusOf('/livez'), await statusOf('/readyz'), await statusOf('/metrics')]).toEqual([200, 200, 200]);
  // This proves that the event loop was still blocked.
  expect(await blocking.state()).toBe('PENDING');
  gate.open();
  await blocking.get({ timeout: 60 });
});

/** Returns true if this user may raise a process's scheduling priority. */
function mayGoFirst(): boolean {
  const own = getPriority();
  try {
    setPriority(own - 1);
    setPriority(own);
    return true;
  } catch {
    return false;
  }
}

const onLinux = process.platform === 'linux' ? test : test.skip;
onLinux('the probe thread has a higher scheduling priority than other threads, if the system allows it', () => {
  const folder = `/proc/${worker.pid}/task`;
  // Field 19 of stat: the priority as nice(1) has it; the name in brackets may hold blanks.
  const priorities = readdirSync(folder).map((thread) =>
    Number(readFileSync(`${folder}/${thread}/stat`, 'utf8').split(') ').at(-1)?.split(' ')[16]),
  );
  const first = priorities.filter((priority) => priority < getPriority(worker.pid));
  expect(first).toHaveLength(mayGoFirst() ? 1 : 0);
});

test('during a Redis outage, /readyz fails and /livez still passes', async () => {
  await server.kill();
  await until('it is not ready', async () => (await statusOf('/readyz')) === 503);
  expect(await ask('/readyz')).toEqual({ status: 503, text: 'the worker does not consume\n' });
  expect([await statusOf('/livez'), await statusOf('/metrics')]).toEqual([200, 200]);
  await until('the queue metrics are omitted', async () => isNaN(await metric('celery_queue_length{queue="celery"}')));
  server = await keepForFile(() => startServer([], { port: server.port }));
  await until('it is ready again', async () => (await statusOf('/readyz')) === 200);
  await until('that is counted', async () => (await metric('celery_broker_reconnects_total')) === 1);
});

test('/readyz fails while a stopping worker finishes its tasks', async () => {
  const gate = closedGate();
  const last = await app.sendTask('tasks.gated', { args: [gate.path] });
  await until('it runs', async () => (await metric('celery_active_tasks{queue="celery"}')) === 1);
  const stopped = worker.stop();
  await until('it is not ready', async () => (await statusOf('/readyz')) === 503);
  expect(await statusOf('/livez')).toBe(200);
  gate.open();
  expect(await last.get({ timeout: 60 })).toBe('done');
  expect(await stopped).toBe(0);
});

test('/livez passes before Redis is reachable, and /readyz passes once it is', async () => {
  const redisPort = await freePort();
  const url = `redis://127.0.0.1:${redisPort}/0`;
  const args = ['--health-port', String(port)];
  autoClose(await startWorker({ broker: url }, { args, awaitReady: false }));
  await until('it listens', () => statusOf('/livez').catch(() => 0));
  expect([await statusOf('/livez'), await statusOf('/readyz'), await statusOf('/metrics')]).toEqual([200, 503, 404]);
  await startServer([], { port: redisPort });
  await until('it is ready', async () => (await statusOf('/readyz')) === 200);
});

test('a worker exits with EADDRINUSE if its health port is in use', async () => {
  const taken = autoClose(createServer().listen(0, '127.0.0.1'));
  await once(taken, 'listening');
  const { port: number } = taken.address() as { port: number };
  const args = ['--health-port', String(number), 'celeriac_probe_host=127.0.0.1'];
  const refused = await startWorker({ broker }, { args, awaitReady: false });
  expect([await refused.ended, refused.output()]).toEqual([1, expect.stringContaining('EADDRINUSE')]);
});

/** Advances the probe thread's clock by an hour on every read. */
const JUMPING_CLOCK = `import { workerData } from 'node:worker_threads';
const now = Date.now;
let ahead = 0;
if (workerData && 'healthPort' in workerData) Date.now = () => now() + (ahead += 3600000);`;

test('/livez still passes if the system clock jumps forward', async () => {
  const env = { NODE_OPTIONS: `--import data:text/javascript,${encodeURIComponent(JUMPING_CLOCK)}` };
  autoClose(await startWorker({ broker }, { args: ['--health-port', String(port)], env }));
  expect(await ask('/livez')).toEqual({ status: 200, text: 'ok\n' });
});
