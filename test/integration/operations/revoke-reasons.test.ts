/** `why` distinguishes the outcomes that Celery calls REVOKED, using the stored result or the event. No worker runs. */
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from '@jest/globals';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { encodeBatch } from '../../../src/history/batch.ts';
import { changeOf } from '../../../src/history/changes.ts';
import { HistoryKeys } from '../../../src/history/keys.ts';
import { Celeriac } from '../../../src/index.ts';
import { testRedis, type TestRedis } from '../../support/redis.ts';

let server: TestRedis;
let app: Celeriac;

beforeAll(async () => {
  server = await testRedis();
});
beforeEach(() => {
  const url = server.freshDb();
  app = new Celeriac('shop', { brokerUrl: url, resultBackend: url });
});
afterEach(() => app.close());
afterAll(() => server.stop());

function storeRevoked(reason: string): Promise<unknown> {
  const result = { exc_type: 'TaskRevokedError', exc_message: [reason], exc_module: 'celery.exceptions' };
  return app.broker.command('SET', 'celery-task-meta-t', JSON.stringify({ task_id: 't', status: 'REVOKED', result }));
}

function record(type: string, fields = {}): Promise<unknown> {
  const now = Date.now() / 1000;
  const event = { type, uuid: 't', hostname: 'w', timestamp: now, local_received: now, ...fields };
  const change = changeOf({ ...event, clock: 1, utcoffset: 0, pid: 1 }, false, []);
  const batch = encodeBatch({ changes: change === null ? [] : [change] });
  return app.broker.command('XADD', new HistoryKeys(new BrokerKeys()).events, '*', 'tasks', 0, 'batch', batch);
}

test.each(['expired', 'terminated', 'duplicate', 'purged'])('the stored reason %s is given', async (reason) => {
  await storeRevoked(reason);
  await record('task-revoked');
  const { note, summary } = await app.why('t');
  expect([note, summary]).toEqual([expect.stringContaining(reason), expect.stringContaining(reason)]);
});

test('a plain revoke has no reason', async () => {
  await storeRevoked('revoked');
  expect((await app.why('t')).summary).toBe('Task t has ended with state REVOKED.');
});

test.each([
  ['expired', 'expired'],
  ['terminated', 'terminated'],
  ['celeriac_duplicate', 'duplicate'],
])("an event's flag %s is given, until the id runs again", async (flag, reason) => {
  await record('task-received');
  await record('task-revoked', { [flag]: true });
  expect((await app.why('t')).summary).toContain(reason);
  expect((await app.history.get('t'))?.note).toContain(reason);
  for (const type of ['task-received', 'task-started', 'task-succeeded']) await record(type);
  const task = await app.history.get('t');
  expect([task?.state, task?.note]).toEqual(['SUCCESS', undefined]);
});
