import { expect, test } from '@jest/globals';
import { BrokerConnectionError, ConfigError } from '../../../src/errors.ts';
import { STANDARD_KEYS } from '../../../src/features/jobs/store/format/keys.ts';
import { Repair } from '../../../src/manager/repair.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import type { ManagerPorts } from '../../../src/manager/ports.ts';

/** Returns a repair for an index whose pending jobs have not been sent yet. */
function repairOf(pending: readonly string[], ensureSent: (id: string) => Promise<void>) {
  const looked: string[] = [];
  const lines: string[] = [];
  const store = {
    keys: STANDARD_KEYS,
    redis: {
      command: async (_name: string, key: string) => {
        looked.push(key);
        return key.endsWith(':pending') ? pending : [];
      },
    },
    index: { put: async () => undefined, drop: async () => undefined },
    forget: async () => undefined,
  };
  const reader = {
    many: async (ids: readonly string[]) => ids.map((jobId) => ({ jobId, status: 'pending', isSent: false })),
  };
  const ports = {
    store,
    reader,
    sender: { ensureSent },
    app: { logger: keepingLogger(lines) },
  } as unknown as ManagerPorts;
  return { repair: new Repair(ports), looked, lines };
}

test('a job that cannot be sent blocks neither other jobs nor the index repair', async () => {
  const asked: string[] = [];
  const { repair, looked, lines } = repairOf(['bad', 'good'], async (id) => {
    asked.push(id);
    if (id === 'bad') throw new ConfigError('no such queue');
  });
  await repair.refreshUnfinished();
  expect(asked).toEqual(['bad', 'good']);
  expect(looked.map((key) => key.split(':').at(-1)).toSorted()).toEqual([
    'paused',
    'pending',
    'resumed',
    'running',
    'scheduled',
    'stopping',
  ]);
  expect(lines).toEqual([expect.stringMatching(/^ERROR job bad waits/)]);
});

test("the manager's background repair stops resending jobs after the first broker connection error", async () => {
  const asked: string[] = [];
  const { repair } = repairOf(['one', 'two'], async (id) => {
    asked.push(id);
    throw new BrokerConnectionError('away');
  });
  await repair.refreshUnfinished();
  expect(asked).toEqual(['one']);
});
