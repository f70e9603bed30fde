/** The readers of the history in a process that runs for long, or whose clock differs from that of Redis. */
import { afterAll, afterEach, beforeAll, beforeEach, expect, jest, test } from '@jest/globals';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { basisOf, Findings } from '../../../src/history/findings.ts';
import { HistoryKeys } from '../../../src/history/keys.ts';
import { applyChange, type TaskRecord } from '../../../src/history/record.ts';
import { BEGIN_RECORDING } from '../../../src/history/scripts.ts';
import { Celeriac } from '../../../src/index.ts';
import { testRedis, type TestRedis } from '../../support/redis.ts';

const keys = new HistoryKeys(new BrokerKeys());
let server: TestRedis;
let app: Celeriac;

beforeAll(async () => {
  server = await testRedis();
});
beforeEach(() => {
  app = new Celeriac('shop', { brokerUrl: server.freshDb() });
});
afterEach(async () => {
  jest.restoreAllMocks();
  await app.close();
});
afterAll(() => server.stop());

test('a failure that is kept for long does not keep the findings of later tasks in memory', async () => {
  const findings = new Findings(app.broker, keys);
  const tasks = Array.from({ length: 5000 }, (_, i) => applyChange(undefined, [`t${i}`, 'STARTED', 1, 'w']));
  const verdict = { state: 'IGNORED', worker: 'w', note: 'It replaced itself.', atMs: 2, foundAtMs: 2 } as const;
  const [failure, latest] = [tasks[0], tasks.at(-1)] as [TaskRecord, TaskRecord];
  for (const task of tasks) findings.remember({ id: task.id, basis: basisOf(task), ...verdict });
  await findings.refresh((id) => id === failure.id || id === latest.id);
  expect(tasks.filter((task) => findings.of(task).length > 0)).toEqual([failure, latest]);
});

test("whether a manager records does not depend on the reader's clock", async () => {
  await BEGIN_RECORDING.run(app.broker, keys, 'token', 600_000);
  const now = Date.now();
  const clock = jest.spyOn(Date, 'now').mockReturnValue(now + 3_600_000);
  expect((await app.history.coverage()).isRecording).toBe(true);
  await app.broker.command('HSET', keys.recorder, 'lease', now - 1000);
  clock.mockReturnValue(now - 3_600_000);
  expect((await app.history.coverage()).isRecording).toBe(false);
});
