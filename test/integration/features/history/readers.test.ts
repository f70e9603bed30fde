/** Reading the history in a long-running process, or in one whose clock differs from Redis' clock. */
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { BrokerKeys } from '../../../../src/broker/base/keys.ts';
import { withFindings } from '../../../../src/features/history/task-view.ts';
import { openRunOf } from '../../../../src/operations/state/liveness.ts';
import { NO_PAST } from '../../../../src/operations/base/past.ts';
import { basisOf, Findings } from '../../../../src/features/history/findings.ts';
import { HistoryKeys } from '../../../../src/features/history/keys.ts';
import { applyChange, type TaskRecord } from '../../../../src/features/history/record.ts';
import type { WorkerProcess } from '../../../../src/features/history/roster.ts';
import { BEGIN_RECORDING } from '../../../../src/features/history/scripts.ts';
import { Celeriac } from '../../../../src/index.ts';
import { autoClose, useRedis } from '../../../support/fixture.ts';

const keys = new HistoryKeys(new BrokerKeys());
const server = useRedis();
let app: Celeriac;

beforeEach(() => {
  app = autoClose(new Celeriac('shop', { brokerUrl: server.freshDb() }));
});
afterEach(() => {
  jest.restoreAllMocks();
});

test('cached state checks are freed for tasks that have left the history, even if an older task remains', async () => {
  const findings = new Findings(app.broker, keys);
  const tasks = Array.from({ length: 5000 }, (_, i) => applyChange(undefined, [`t${i}`, 'STARTED', 1, 'w']));
  const verdict = { state: 'IGNORED', worker: 'w', note: 'It replaced itself.', atMs: 2, foundAtMs: 2 } as const;
  const [failure, latest] = [tasks[0], tasks.at(-1)] as [TaskRecord, TaskRecord];
  for (const task of tasks) findings.remember({ id: task.id, basis: basisOf(task), ...verdict });
  await findings.refresh((id) => id === failure.id || id === latest.id);
  expect(tasks.filter((task) => findings.of(task).length > 0)).toEqual([failure, latest]);
});

test('a task whose worker has restarted under the same name is shown as LOST, not as IGNORED', () => {
  const now = Date.now();
  const task = applyChange(undefined, ['t', 'STARTED', now - 8000, 'w']);
  const fleet = { members: [], hasMailbox: () => true };
  const statusIfSeenAt = (lastSeenMs: number): string | undefined => {
    const workers = [
      { name: 'w', status: 'online', fromMs: 0, startedMs: 0, lastSeenMs },
      { name: 'w', status: 'online', fromMs: now - 2000, startedMs: now - 3000, lastSeenMs: now },
    ] as WorkerProcess[];
    const sources = { past: { ...NO_PAST, workers }, fleet, replied: new Set(['w']), message: undefined };
    return openRunOf(task, null, sources)?.status;
  };
  expect([statusIfSeenAt(now - 5000), statusIfSeenAt(now - 1000)]).toEqual(['alive', 'replies']);

  const finding = { id: 't', basis: basisOf(task), worker: 'w', note: 'A note.', atMs: now, foundAtMs: now };
  const { steps } = withFindings(task, [
    { ...finding, state: 'IGNORED' },
    { ...finding, state: 'LOST' },
  ]);
  expect(steps.map(({ state }) => state)).toEqual(['STARTED', 'LOST']);
});

test("isRecording does not depend on the reader's clock", async () => {
  await BEGIN_RECORDING.run(app.broker, keys, 'token', 600_000);
  const now = Date.now();
  const clock = jest.spyOn(Date, 'now').mockReturnValue(now + 3_600_000);
  expect((await app.history.coverage()).isRecording).toBe(true);
  await app.broker.command('HSET', keys.recorder, 'lease', now - 1000);
  clock.mockReturnValue(now - 3_600_000);
  expect((await app.history.coverage()).isRecording).toBe(false);
});
