/** Worker, beat and manager go back to 2.0.0, over the data that the current ones have written. */
import { beforeAll, expect, test } from '@jest/globals';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { testPort } from '../support/channel.ts';
import { tempFolder, useRedis } from '../support/fixture.ts';
import { launch, type RunningWorker } from '../support/processes.ts';
import { describeWithRelease, releasedApp } from '../support/released.ts';
import { until } from '../support/until.ts';

const KEY = 'key-of-the-admin-0001';
const root = join(import.meta.dirname, '..', '..');
const APP = join(root, 'test', 'fixtures', 'apps', 'rolled-back.mjs');

const server = useRedis();

type Version = '2.0.0' | 'current';
type Body = Readonly<Record<string, unknown>>;

class Deployment {
  readonly url = server.freshDb();
  readonly redis = testPort(this.url);
  readonly folder = tempFolder();
  #api = '';

  async start(version: Version, args: readonly string[], ready: RegExp): Promise<RunningWorker> {
    const { checkout, app } = version === 'current' ? { checkout: root, app: APP } : await releasedApp(APP);
    const env = {
      ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('CELERIAC_'))),
      ...{ INTEROP_BROKER: this.url, FOLDER: this.folder },
      CELERIAC_MANAGER_API_KEYS: JSON.stringify({ root: { key: KEY, role: 'admin' } }),
    };
    return launch(process.execPath, [join(checkout, 'dist', 'cli', 'main.js'), '-A', app, ...args], env, ready);
  }

  /** Starts a beat, and waits until it has sent its task twice. */
  async startBeat(version: Version): Promise<RunningWorker> {
    const ticks = async (): Promise<number> => Number(await this.redis.command('LLEN', 'ticks'));
    const before = await ticks();
    const beat = await this.start(version, ['beat', '-l', 'info'], /Starting/u);
    await until('the beat sends, or fails', async () => (await ticks()) > before + 1 || /ERROR/u.test(beat.output()));
    expect(beat.output()).not.toMatch(/ERROR|start over/u);
    return beat;
  }

  async startManager(version: Version): Promise<RunningWorker> {
    const manager = await this.start(version, ['manager', '--port', '0'], / ready at \S+\s/u);
    this.#api = `${/ ready at (http:\/\/[\d.:]+)/u.exec(manager.output())?.[1]}/api/v1`;
    return manager;
  }

  startWorker(version: Version, queues: string): Promise<RunningWorker> {
    return this.start(version, ['worker', '-l', 'info', '-E', '--without-mingle', '-Q', queues], / ready\./u);
  }

  async ask(path: string, body?: object): Promise<Body> {
    const headers = { 'X-API-Key': KEY, 'Content-Type': 'application/json' };
    const response = await fetch(this.#api + path, {
      headers,
      ...(body && { method: 'POST', body: JSON.stringify(body) }),
    });
    const text = await response.text();
    if (!response.ok) throw new Error(`${path}: ${response.status} ${text}`);
    return JSON.parse(text) as Body;
  }

  async reaches(id: unknown, status: string): Promise<Body> {
    let job: Body = {};
    await until(`job ${String(id)} is ${status}`, async () => {
      job = await this.ask(`/jobs/${String(id)}`);
      return job['status'] === status;
    });
    return job;
  }
}

describeWithRelease('a rollback to 2.0.0', () => {
  const ids: Record<string, unknown> = {};
  let deployment: Deployment;
  let released: RunningWorker[];
  const marks = (name: string): string[] =>
    readFileSync(join(deployment.folder, 'marks'), 'utf8')
      .split('\n')
      .filter((line) => line === name);

  beforeAll(async () => {
    deployment = new Deployment();
    const [worker, ...others] = await Promise.all([
      deployment.startWorker('current', 'celery'),
      deployment.startManager('current'),
      deployment.startBeat('current'),
    ]);
    const create = async (name: string): Promise<unknown> =>
      (ids[name] = (await deployment.ask('/jobs', { task_name: name })).job_id);
    await create('waited');
    await deployment.reaches(await create('finishes'), 'completed');
    await deployment.reaches(await create('fails'), 'failed');
    await create('pauses');
    await until('its list has begun', async () =>
      JSON.stringify((await deployment.ask(`/jobs/${String(ids['pauses'])}`))['steps'] ?? []).includes('"list"'),
    );
    await deployment.ask(`/jobs/${String(ids['pauses'])}/pause`, {});
    await deployment.reaches(ids['pauses'], 'paused');
    await deployment.reaches(ids['waited'], 'completed');
    for (const name of ['calls', 'approved']) await create(name);
    await until('both wait', async () => (await deployment.redis.command('ZCARD', 'celeriac:parked:celery')) === 2);
    expect(await worker.stop()).toBe(0);
    await create('queued');
    expect(await Promise.all(others.map((each) => each.stop()))).toEqual([0, 0]);

    writeFileSync(join(deployment.folder, 'rolled-back'), '');
    released = await Promise.all([
      deployment.startWorker('2.0.0', 'celery,later'),
      deployment.startManager('2.0.0'),
      deployment.startBeat('2.0.0'),
    ]);
  }, 300_000);

  test('shows the jobs that have ended, and the history', async () => {
    expect(await deployment.ask(`/jobs/${String(ids['finishes'])}`)).toMatchObject({ result: 'done' });
    expect(await deployment.ask(`/jobs/${String(ids['waited'])}`)).toMatchObject({ status: 'completed', result: 42 });
    expect(await deployment.ask('/jobs')).toMatchObject({ total: Object.keys(ids).length });
    expect(JSON.stringify(await deployment.ask(`/history/tasks/${String(ids['fails'])}`))).toContain('not yet');
    await deployment.ask('/cluster/warnings');
  });

  test.each(['queued', 'calls'])('finishes the job "%s", and repeats no step', async (name) => {
    expect(await deployment.reaches(ids[name], 'completed')).toMatchObject({ result: 'done' });
    expect(marks(name)).toHaveLength(1);
  });

  test('gives a value to the job that waits for it, and repeats no step', async () => {
    await deployment.ask(`/jobs/${String(ids['approved'])}/values`, { name: 'approval', value: 'done' });
    expect(await deployment.reaches(ids['approved'], 'completed')).toMatchObject({ result: 'done' });
    expect(marks('approved')).toHaveLength(1);
  });

  test.each(['fails', 'pauses'])('resumes the job "%s", and repeats no step', async (name) => {
    const resumed = await deployment.ask(`/jobs/${String(ids[name])}/resume`, {});
    expect(await deployment.reaches(resumed['new_job_id'], 'completed')).toMatchObject({ result: 'done' });
    expect(marks(name)).toHaveLength(1);
  });

  test('logs no error, leaves no message behind, and counts the runs of both beats', async () => {
    expect(await Promise.all(released.map((each) => each.stop()))).toEqual([0, 0, 0]);
    expect(released.map((each) => each.output()).join('')).not.toMatch(/ERROR|CRITICAL/u);
    expect(await deployment.redis.command('EXISTS', 'celery', 'later', 'unacked', 'celeriac:quarantine')).toBe(0);
    expect(JSON.parse(readFileSync(join(deployment.folder, 'schedule'), 'utf8'))).toMatchObject({
      entries: { tick: { totalRunCount: await deployment.redis.command('LLEN', 'ticks') } },
    });
  });
});
