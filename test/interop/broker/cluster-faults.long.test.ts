/**
 * Three shards with a replica each, two workers, and continuous producers in both languages, while the hash slot
 * changes owner in every possible way. `npm run test:servers` runs this on each version of Redis and on Valkey.
 */
import { beforeAll, expect, test } from '@jest/globals';
import { join } from 'node:path';
import { Celeriac, chord } from '../../../src/index.ts';
import { TestCluster } from '../../support/cluster.ts';
import { autoClose, onCleanup, tempFolder } from '../../support/fixture.ts';
import { findPython, launch, startWorker, type RunningWorker } from '../../support/processes.ts';
import { freePort } from '../../support/redis.ts';
import { until } from '../../support/until.ts';

const module = join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'production.mjs');
const PREFIX = '{celery}:';
const settings = {
  broker_transport_options: { global_keyprefix: PREFIX },
  result_backend_transport_options: { global_keyprefix: PREFIX },
  task_acks_late: true,
  celeriac_wait_for_replicas: 1,
  // After a crash the new primary has no replica until the old one is back.
  celeriac_wait_for_replicas_timeout: 120,
};

let cluster: TestCluster;
let app: Celeriac;
let workers: RunningWorker[];
let python: RunningWorker;
let sending: Promise<void>;
const enough = new AbortController();
/** The expected result of each task that this process has sent, by task id. */
const ofNode = new Map<string, number>();
const failedSends: unknown[] = [];

function ofPython(): Map<string, number> {
  const lines = python.output().matchAll(/^sent (\S+) (\d+)\n/gm);
  return new Map([...lines].map(([, id = '', number]) => [id, Number(number)]));
}

/** Sends limited tasks and chords alternately. The pause keeps the load light. */
async function sendUntilEnough(): Promise<void> {
  for (let number = 0; !enough.signal.aborted; number += 1) {
    const header = [number, 0].map((x) => app.signature('tasks.add', { args: [x, 0] }));
    const canvas =
      number % 2 === 0
        ? app.signature('tasks.limited', { args: [`key${number % 3}`, number] })
        : chord(header, app.signature('tasks.sum'));
    await canvas.applyAsync().then(
      ({ id }) => ofNode.set(id, number),
      (error: unknown) => failedSends.push(error),
    );
    await new Promise((resolve) => setTimeout(resolve, 100));
  }
}

async function expectAnswers(): Promise<void> {
  const accepted = [...ofNode, ...ofPython()];
  const answers = await Promise.all(accepted.map(([id]) => app.asyncResult(id).get({ timeout: 120 })));
  expect(answers).toEqual(accepted.map(([, number]) => number));
  expect(failedSends).toEqual([]);
}

async function bothSendMore(): Promise<void> {
  const [node, py] = [ofNode.size, ofPython().size];
  await until('both producers to send', () => ofNode.size > node + 10 && ofPython().size > py + 10, 120_000);
}

beforeAll(async () => {
  cluster = await TestCluster.start(3, 1);
  // The only seed is the first owner, which is a replica later and then dies.
  const { url } = await cluster.owner(PREFIX);
  app = autoClose(new Celeriac('production', { brokerUrl: url, resultBackend: url, ...settings }));
  workers = await Promise.all(
    ['a', 'b'].map((name) => startWorker({ broker: url }, { app: module, settings, args: ['-n', `${name}@h`] })),
  );
  const producer = join(import.meta.dirname, '..', '..', 'support', 'python', 'cluster_producer.py');
  const ports = cluster.nodes.map(({ port }) => String(port));
  python = await launch(findPython() as string, [producer, PREFIX, ...ports], process.env, /^sent /m);
  sending = sendUntilEnough();
  onCleanup(() => enough.abort());
});

test('Flower sees the workers and their tasks when connected to the owner of the hash slot', async () => {
  const [{ url }, port] = await Promise.all([cluster.owner(PREFIX), freePort()]);
  const folder = tempFolder();
  const env = {
    ...process.env,
    PYTHONPATH: folder,
    INTEROP_SETTINGS: JSON.stringify(settings),
    CELERY_BROKER_URL: url,
    CELERY_RESULT_BACKEND: url,
    FLOWER_UNAUTHENTICATED_API: 'true',
  };
  const stub = ['dist/cli/main.js', '-A', module, 'python-stub', '-o', join(folder, 'stub.py')];
  expect(await (await launch(process.execPath, stub, env, null)).ended).toBe(0);
  const args = ['-m', 'celery', '-A', 'stub', 'flower', `--port=${port}`, '--address=127.0.0.1'];
  await launch(findPython() as string, args, env, null);
  const shows = async (path: string, text: string): Promise<boolean> =>
    fetch(`http://127.0.0.1:${port}/api/${path}`).then(
      async (response) => (await response.text()).includes(text),
      () => false,
    );
  await until('the workers', () => shows('workers?status=1', 'a@h'), 180_000);
  await until('a task', () => shows('tasks?state=SUCCESS&limit=1', 'tasks.'));
  expect(await shows('queues/length', '"celery"')).toBe(true);
});

test.each([
  [
    'a planned failover, and one back',
    async () => {
      await cluster.failOver(PREFIX);
      await cluster.settled(3);
      await bothSendMore();
      await cluster.failOver(PREFIX);
    },
  ],
  [
    'a killed primary',
    async () => {
      const primary = await cluster.owner(PREFIX);
      await cluster.kill(primary);
      const elected = await cluster.owner(PREFIX);
      const isFound = async (): Promise<boolean> => String(await elected.call('CLIENT', 'LIST')).includes('cmd=wait');
      await until('celeriac to find the new primary without its seed', isFound);
      await cluster.revive(primary);
    },
  ],
  [
    'a slot migration key by key',
    async () => {
      const logged = workers.map((worker) => worker.output().length);
      const migration = await cluster.migrate(PREFIX);
      await migration.moveKeys(50);
      await until('the workers to wait', () =>
        workers.every((worker, index) => worker.output().slice(logged[index]).includes('is being migrated')),
      );
      await migration.finish();
    },
  ],
])('every accepted task returns its result after %s', async (_name, fault) => {
  await bothSendMore();
  await fault();
  await cluster.settled(3);
  await bothSendMore();
  await expectAnswers();
});

test('after the cluster faults, no occupied limit slot or message remains, and the workers answer pings and stop cleanly', async () => {
  enough.abort();
  await Promise.all([sending, python.kill()]);
  await expectAnswers();
  const owner = await cluster.owner(PREFIX);
  const left = async (): Promise<string[]> =>
    ((await owner.call('KEYS', '*')) as string[]).filter((key) =>
      /}:(celery|unacked|celeriac:(running|line):.*)$/.test(key),
    );
  await until('the last tasks to end', async () => (await left()).length === 0).catch(() => undefined);
  expect(await left()).toEqual([]);
  expect(Object.keys((await app.control.inspect({ timeout: 60, limit: 2 }).ping()) ?? {}).sort()).toEqual([
    'a@h',
    'b@h',
  ]);
  expect(await Promise.all(workers.map((worker) => worker.stop()))).toEqual([0, 0]);
  for (const worker of workers) expect(worker.output()).not.toMatch(/CRITICAL|non local key/);
});
