/** 1.4.6 has objects for Python's UUIDs and dates. What it has computed from them and stored serves a current worker. */
import { beforeAll, expect, test } from '@jest/globals';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Celeriac, pythonDate, pythonUuid } from '../../src/index.ts';
import { autoClose, tempFolder, useRedis } from '../support/fixture.ts';
import { startWorker } from '../support/processes.ts';
import { describeWithRelease, FORMAT_15, releasedApp } from '../support/released.ts';
import { resultOf } from '../support/shop.ts';
import { until } from '../support/until.ts';

const APP = join(import.meta.dirname, '..', 'fixtures', 'apps', 'typed-upgrade.mjs');
const MARKS = tempFolder();
const server = useRedis();

const ids = [1, 2, 3, 4, 5, 6].map((digit) => pythonUuid(String(digit).repeat(32)));
const day = pythonDate('2026-01-02');
const marks = (file: string): string[] => readFileSync(join(MARKS, file), 'utf8').trim().split('\n');

const LISTS: [name: string, items: unknown[], size: number | null][] = [
  ['UUIDs', ids.slice(0, 3), null],
  ['rows', ids.slice(0, 3).map((id) => ({ id })), null],
  ['dates', ['01', '02', '03'].map((each) => pythonDate(`2026-01-${each}`)), null],
  ['batches', ids, 2],
];
const CACHED: [name: string, args: unknown[]][] = [
  ['cached', [ids[0], { day }]],
  ['hashed', [{ day }]],
];

describeWithRelease('after 1.4.6 has run a task with typed values', () => {
  let app: Celeriac;
  const cached = new Map<string, unknown>();
  const call = (name: string, args: unknown[], queue: string): Promise<unknown> =>
    resultOf(app.sendTask(name, { args, queue, headers: { day } }));

  beforeAll(async () => {
    const url = server.freshDb();
    app = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
    const start = (code: object, queue: string) =>
      startWorker({ broker: url }, { ...code, env: { MARKS }, args: ['-n', queue, '-Q', queue] });
    const old = await start(await releasedApp(APP, FORMAT_15), 'celery');
    await app.sendTask('steps', { taskId: 'steps', args: [ids[0]], headers: { day } });
    for (const [taskId, ...args] of LISTS) await app.sendTask('list', { taskId, args });
    for (const [name, args] of CACHED) cached.set(name, await call(name, args, 'celery'));
    await until('the retries', async () => (await app.broker.command('LLEN', 'later')) === LISTS.length + 1);
    await old.stop();
    autoClose(await start({ app: APP }, 'later'));
  }, 300_000);

  test('its steps and checkpoint go on, with strings', async () => {
    expect(await app.asyncResult('steps').get({ timeout: 60 })).toEqual([true, true]);
    expect(marks('steps')).toEqual(['old charge']);
  });

  test.each(LISTS)('its list of %s goes on, also after another retry', async (id) => {
    await app.asyncResult(id).get({ timeout: 60 });
    expect(marks(id)).toEqual(['old 0', 'new 1', 'new 2']);
  });

  test.each(CACHED)('the cache has the result of the task %s', async (name, args) => {
    expect(await call(name, args, 'later')).toEqual(cached.get(name));
    expect(marks(name)).toEqual([`old ${name}`]);
  });
});
