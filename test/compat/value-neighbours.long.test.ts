/** 1.4.6 has objects for Python's UUIDs and dates. What it has computed from them and stored serves a current worker. */
import { beforeAll, beforeEach, expect, test } from '@jest/globals';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Celeriac, pythonDate, pythonUuid } from '../../src/index.ts';
import { autoClose, tempFolder, useRedis } from '../support/fixture.ts';
import { startWorker } from '../support/processes.ts';
import { describeWithRelease, releasedApp } from '../support/released.ts';
import { resultOf } from '../support/shop.ts';

const APP = join(import.meta.dirname, '..', 'fixtures', 'apps', 'typed-upgrade.mjs');
const MARKS = join(tempFolder(), 'marks');
const server = useRedis();

const ids = [1, 2, 3, 4, 5, 6].map((digit) => pythonUuid(String(digit).repeat(32)));
const day = pythonDate('2026-01-02');
const marks = (): string[] => readFileSync(MARKS, 'utf8').trim().split('\n');

describeWithRelease('after 1.4.6 has run a task with typed values', () => {
  let app: Celeriac;
  beforeAll(async () => {
    const url = server.freshDb();
    app = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
    const start = async (code: object, queue: string): Promise<unknown> =>
      autoClose(await startWorker({ broker: url }, { ...code, env: { MARKS }, args: ['-n', queue, '-Q', queue] }));
    await Promise.all([start(await releasedApp(APP), 'celery'), start({ app: APP }, 'later')]);
  }, 300_000);
  beforeEach(() => writeFileSync(MARKS, ''));

  test('its steps and checkpoint go on, with strings', async () => {
    expect(await resultOf(app.sendTask('steps', { args: [ids[0]], headers: { day } }))).toEqual([true, true]);
    expect(marks()).toEqual(['old charge']);
  });

  test.each([
    ['UUIDs', ids.slice(0, 3), null],
    ['rows', ids.slice(0, 3).map((id) => ({ id })), null],
    ['dates', ['01', '02', '03'].map((each) => pythonDate(`2026-01-${each}`)), null],
    ['batches', ids, 2],
  ])('its list of %s goes on, also after another retry', async (_name, items, size) => {
    await resultOf(app.sendTask('list', { args: [items, size] }));
    expect(marks()).toEqual(['old 0', 'new 1', 'new 2']);
  });

  test.each([
    ['cached', [ids[0], { day }]],
    ['hashed', [{ day }]],
  ])('the cache has the result of the task %s', async (name, args) => {
    const call = (queue: string): Promise<unknown> => resultOf(app.sendTask(name, { args, queue, headers: { day } }));
    expect(await call('celery')).toEqual(await call('later'));
    expect(marks()).toEqual([`old ${name}`]);
  });
});
