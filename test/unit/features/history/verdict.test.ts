import { deflateRawSync, inflateRawSync } from 'node:zlib';
import { expect, test } from '@jest/globals';
import type { BrokerKeys } from '../../../../src/broker/base/keys.ts';
import { basisOf, Findings } from '../../../../src/features/history/findings.ts';
import { HistoryKeys } from '../../../../src/features/history/keys.ts';
import { applyChange } from '../../../../src/features/history/record.ts';
import { Roster } from '../../../../src/features/history/roster.ts';
import { withFindings } from '../../../../src/features/history/task-view.ts';
import { explained, type StateReason } from '../../../../src/features/history/verdict.ts';
import type { RedisPort } from '../../../../src/redis/base/port.ts';

/** The notes that cd553b5 stores and compares. Do not change them. */
const RELEASED: [StateReason, string][] = [
  ['stored', 'The result backend has this state.'],
  ['listed', 'Its worker lists it.'],
  ['dead-letter', 'Its message is a dead letter.'],
  ['holder-died', 'Worker w$&@h died. The message waits to be delivered again.'],
  ['held', 'A worker holds its message.'],
  ['retry-waits', 'The message of its next attempt waits.'],
  ['queued', 'Its message is in its queue.'],
  ['dequeued', 'Its message has left its queue, and waits to start.'],
  [
    'message-gone',
    'Its message is gone, and no outcome was recorded. It ran unrecorded, or was purged without a record.',
  ],
  ['no-outcome', 'Its run on worker w$&@h ended without an outcome, as after Ignore or replace.'],
  ['end-unrecorded', 'Worker w$&@h no longer has it, and its end was not recorded.'],
  ['worker-silent', 'Worker w$&@h does not reply: it is busy or dead.'],
  ['worker-stopped', 'Worker w$&@h shut down without reporting an outcome.'],
  ['worker-gone', 'Worker w$&@h has left, and no outcome was recorded.'],
  ['maybe-requeued', 'Worker w$&@h died. The queues are too long to tell whether it was requeued.'],
  ['maybe-finished', 'Worker w$&@h died. Whether the task had finished by then was not recorded.'],
  ['worker-died', 'Worker w$&@h died while it ran the task, and no message is left.'],
  ['resent', 'It was sent again.'],
  ['given-up', 'It was lost with its worker, and then revoked.'],
  ['expired', 'It expired before a worker started it.'],
  ['terminated', 'It was terminated while it ran.'],
  ['duplicate', 'It was dropped as a duplicate of a task with the same unique key.'],
  ['purged', 'Its queue was purged.'],
];

const keys = new HistoryKeys({ own: 'celeriac:' } as unknown as BrokerKeys);
const task = applyChange(undefined, ['t', 'STARTED', 1, 'w']);
const finding = { id: 't', basis: basisOf(task), state: 'LOST', worker: 'w', atMs: 2, foundAtMs: 2 } as const;

async function readFinding(fields: object): Promise<unknown> {
  const entry = ['1-0', ['findings', deflateRawSync(JSON.stringify([{ ...finding, ...fields }]))]];
  const findings = new Findings({ commandBuffers: () => Promise.resolve([entry]) } as unknown as RedisPort, keys);
  await findings.refresh(() => true);
  return withFindings(task, findings.of(task));
}

async function readRosterTask(fields: object): Promise<unknown> {
  const hash = ['id', JSON.stringify({ name: 'w', lastSeenMs: 1, tasks: [fields] })];
  const [process] = await new Roster({ command: () => Promise.resolve(hash) } as unknown as RedisPort, keys).read();
  return process?.tasks?.[0];
}

test.each(RELEASED)(
  "a task's explanation that an earlier release stored as text only is read with the reason code %s",
  async (reason, note) => {
    expect(await readFinding({ note })).toMatchObject({ reason, note });
    expect(await readRosterTask({ note })).toEqual({ reason, note });
  },
);

test.each(RELEASED)(
  'the reason code %s is stored with the explanation text that earlier releases use',
  async (reason, note) => {
    let stored: unknown;
    const transaction = ([add]: Buffer[][]) =>
      (stored = JSON.parse(inflateRawSync(add?.at(-1) ?? '').toString()) as unknown);
    const findings = new Findings({ transaction } as unknown as RedisPort, keys);
    await findings.store([{ ...finding, ...explained(reason, 'w$&@h') }], 0, 60);
    expect(stored).toEqual([{ ...finding, reason, note }]);
  },
);

test("a task's stored reason code is read unchanged even if its explanation text is unfamiliar", async () => {
  const fields = { reason: 'purged', note: 'Other words.' };
  expect([await readFinding(fields), await readRosterTask(fields)]).toMatchObject([fields, fields]);
});
