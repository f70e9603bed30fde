/** `why` reads an excerpt of the history, so that a program that calls it keeps no copy of all tasks. */
import { beforeEach, expect, jest, test } from '@jest/globals';
import { BrokerKeys } from '../../../../src/broker/base/keys.ts';
import { encodeChunk, type Chunk } from '../../../../src/features/history/chunk.ts';
import { storeFailure } from '../../../../src/features/history/failures.ts';
import { HistoryKeys } from '../../../../src/features/history/keys.ts';
import { Celeriac } from '../../../../src/index.ts';
import { autoClose, useRedis } from '../../../support/fixture.ts';

const keys = new HistoryKeys(new BrokerKeys());
const now = Date.now();
const server = useRedis();
let app: Celeriac;

const record = (chunk: Partial<Chunk>): Promise<unknown> =>
  app.broker.command('XADD', keys.events, '*', 'tasks', 0, 'chunk', encodeChunk(chunk));

beforeEach(async () => {
  app = autoClose(new Celeriac('shop', { brokerUrl: server.freshDb() }));
  await record({
    changes: [
      ['mail', 'RECEIVED', now, 'w', { name: 'mails.send' }],
      ['other', 'SUCCESS', now, 'w', {}],
      ['part', 'RECEIVED', now, 'w', { groupId: 'header', bodyId: 'body' }],
    ],
  });
  await record({
    changes: [['third', 'SUCCESS', now, 'w', {}]],
    gaps: [{ fromMs: now, toMs: Date.now(), reason: 'disconnected' }],
  });
  await record({ changes: [['mail', 'FAILURE', now, 'w', { exception: "KeyError(token='abc')" }]] });
  const facts = { name: 'charge', queue: 'celery', worker: 'w' };
  for (const id of ['kept', 'kept too'])
    await storeFailure(app.broker, keys, { seconds: 600, tasks: 10, bytes: 100_000 }, { id, facts, message: '{}' });
});

test('a history excerpt contains the requested task, the tasks that refer to it, and the periods in which no events were recorded', async () => {
  const [mail, kept, body] = await Promise.all(['mail', 'kept', 'body'].map((id) => app.history.pastAbout(id)()));
  const whole = await app.history.past();
  expect([...(mail?.tasks() ?? [])]).toEqual([whole.task('mail')]);
  expect([...(kept?.tasks() ?? [])]).toEqual([whole.task('kept')]);
  expect([...(body?.tasks() ?? [])].map(({ id }) => id)).toEqual(['part']);
  expect(mail?.hasGap(now, now)).toBe(true);
});

test("why explains a single task without loading the whole history, and still names a chord's missing header task", async () => {
  const loads = jest.spyOn(app.history, 'past');
  expect(await app.why('mail')).toMatchObject({ taskName: 'mails.send', exception: "KeyError(token='********')" });
  expect(await app.why('kept')).toMatchObject({ taskName: 'charge', taskState: 'FAILURE' });
  expect(await app.why('typo')).toMatchObject({ place: 'unknown', taskState: null });
  expect(loads).not.toHaveBeenCalled();
  expect((await app.why('body')).waitsFor).toMatchObject({ kind: 'chord', missing: [{ taskId: 'part' }] });
});

test('a client that requests many excerpts switches to loading the whole history', async () => {
  const loads = jest.spyOn(app.history, 'past');
  await Promise.all(Array.from({ length: 12 }, () => app.history.pastAbout('mail')()));
  expect(loads).toHaveBeenCalledTimes(2);
});

test('an excerpt contains the failures that outlast their events, if they name the requested task', async () => {
  const failed = [{ id: 'old' }, { id: 'child', rootId: 'old' }, { id: 'unrelated' }].map((facts) => ({
    ...{ state: 'FAILURE' as const, atMs: now, worker: 'w', steps: [] },
    ...facts,
  }));
  await app.broker.command('XADD', keys.recordedFailures, '*', 'tasks', 3, 'chunk', encodeChunk({ failed }));
  const excerpt = await app.history.pastAbout('old')();
  expect([...excerpt.tasks()].map(({ id }) => id).sort()).toEqual(['child', 'old']);
});
