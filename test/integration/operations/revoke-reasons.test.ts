/** `why` distinguishes the outcomes that Celery calls REVOKED, using the stored result or the event. No worker runs. */
import { beforeEach, expect, test } from '@jest/globals';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { encodeChunk } from '../../../src/features/history/chunk.ts';
import { changeOf } from '../../../src/features/history/changes.ts';
import { HistoryKeys } from '../../../src/features/history/keys.ts';
import { Celeriac } from '../../../src/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { until } from '../../support/until.ts';

const server = useRedis();
let app: Celeriac;

beforeEach(() => {
  const url = server.freshDb();
  app = autoClose(new Celeriac('shop', { brokerUrl: url, resultBackend: url }));
});

function storeRevoked(reason: string): Promise<unknown> {
  const result = { exc_type: 'TaskRevokedError', exc_message: [reason], exc_module: 'celery.exceptions' };
  return app.broker.command('SET', 'celery-task-meta-t', JSON.stringify({ task_id: 't', status: 'REVOKED', result }));
}

function record(type: string, fields = {}): Promise<unknown> {
  const now = Date.now() / 1000;
  const event = { type, uuid: 't', hostname: 'w', timestamp: now, local_received: now, ...fields };
  const change = changeOf({ ...event, clock: 1, utcoffset: 0, pid: 1 }, false, []);
  const batch = encodeChunk({ changes: change === null ? [] : [change] });
  return app.broker.command('XADD', new HistoryKeys(new BrokerKeys()).events, '*', 'tasks', 0, 'batch', batch);
}

test.each(['expired', 'terminated', 'duplicate', 'purged'])(
  'why reports the revoke reason "%s" from the stored result',
  async (reason) => {
    await storeRevoked(reason);
    await record('task-revoked');
    const { note, summary } = await app.why('t');
    expect([note, summary]).toEqual([expect.stringContaining(reason), expect.stringContaining(reason)]);
  },
);

test('why reports a task as purged, with or without events, until it is sent again', async () => {
  const send = (taskId: string) => app.sendTask('mail', { taskId, queue: 'mails' });
  await Promise.all([send('t'), send('unrecorded'), record('task-sent', { queue: 'mails' })]);
  await app.control.purge({ queues: ['mails'] });
  const [purgedBy, note] = [Date.now() + 1, 'Its queue was purged.'];
  for (const id of ['t', 'unrecorded'])
    expect(await app.why(id)).toMatchObject({
      place: 'unknown',
      state: 'PENDING',
      taskState: 'REVOKED',
      note,
      summary: `Task ${id} was purged from its queue.`,
      advice: null,
    });
  await until('the history to check it', async () => (await app.history.get('t'))?.state !== 'PENDING');
  const task = await app.history.get('t');
  expect(task).toMatchObject({ state: 'REVOKED', note });
  expect(task?.atMs).toBeLessThanOrEqual(purgedBy);
  await send('t');
  expect(await app.why('t')).toMatchObject({ place: 'queued', taskState: 'PENDING' });
});

test('why does not report a missing task as purged unless a purge removed this very call', async () => {
  await record('task-sent');
  expect((await app.why('t')).taskState).toBe('UNKNOWN');
  await app.broker.command('ZADD', new HistoryKeys(new BrokerKeys()).purged, Date.now() / 1000 - 600, 't');
  expect((await app.why('t')).taskState).toBe('UNKNOWN');
});

test.each([
  ['many', 10_600, 0, 10_000],
  ['large', 30, 1_000_000, 18],
])(
  'a purge of %s messages records only a limited number of the newest task ids',
  async (_name, count, size, atMost) => {
    const message = (id: number) =>
      JSON.stringify({
        body: 'x'.repeat(size),
        headers: { id: `t${id}`, task: 'mail' },
        properties: { delivery_tag: `${id}`, delivery_info: { exchange: '', routing_key: 'mails' } },
      });
    await app.broker.command('LPUSH', 'mails', ...Array.from({ length: count }, (_, id) => message(id)));
    await app.sendTask('mail', { taskId: 'earlier', queue: 'others' });
    await app.control.purge({ queues: ['others'] });
    expect(await app.control.purge({ queues: ['mails'] })).toBe(count);
    const ids = (await app.broker.command('ZRANGE', new HistoryKeys(new BrokerKeys()).purged, 0, -1)) as string[];
    expect(ids.filter((id) => id !== 'earlier').length).toBeLessThanOrEqual(atMost);
    expect([ids.includes(`t${count - 1}`), ids.includes('t0'), ids.includes('earlier')]).toEqual([
      true,
      false,
      size > 0,
    ]);
  },
);

test('why gives no reason for a plain revoke', async () => {
  await storeRevoked('revoked');
  expect((await app.why('t')).summary).toBe('Task t has ended with state REVOKED.');
});

test.each([
  ['expired', 'expired'],
  ['terminated', 'terminated'],
  ['celeriac_duplicate', 'duplicate'],
])(
  'why and the history report the flag %s of a task-revoked event, until the task runs again',
  async (flag, reason) => {
    await record('task-received');
    await record('task-revoked', { [flag]: true });
    expect((await app.why('t')).summary).toContain(reason);
    expect((await app.history.get('t'))?.note).toContain(reason);
    for (const type of ['task-received', 'task-started', 'task-succeeded']) await record(type);
    const task = await app.history.get('t');
    expect([task?.state, task?.note]).toEqual(['SUCCESS', undefined]);
  },
);
