import { expect, test } from '@jest/globals';
import type { Found } from '../../../../src/broker/places/place.ts';
import { VERSION_FIELD } from '../../../../src/features/jobs/store/format/journal-fields.ts';
import { Celeriac } from '../../../../src/index.ts';
import type { Fleet } from '../../../../src/operations/base/fleet.ts';
import type { OperationsPorts } from '../../../../src/operations/base/ports.ts';
import { versionHold } from '../../../../src/operations/why/held-job.ts';

const OLDER = ['pay [celeriac_obstacle=none]'];
const NEWER = ['pay [celeriac_obstacle=slot version=3]'];
const HELD = 'Task pay[id] is held back in queue "q": it needs version 2 of its task, but a has version 1.';

/** Explains a job of version 2 whose queue has workers with these replies. */
function holdWith(replies: Record<string, string[] | undefined>) {
  const values = { progress: async () => ({ checkpoint: null, fields: { [VERSION_FIELD]: '2' } }) };
  const ports = { config: new Celeriac('jobs').config, backend: async () => ({ values }) };
  const fleet = {
    celeriacConsumersOf: () => Object.keys(replies),
    hasMailbox: () => true,
    request: async () => new Map(Object.entries(replies)),
  };
  const message = { queue: 'q', taskId: 'id', taskName: 'pay', envelope: { headers: {} } };
  return versionHold(ports as unknown as OperationsPorts, fleet as unknown as Fleet, message as Found);
}

test('a job is not called held unless a worker reports a lower version', async () => {
  expect(await holdWith({ a: NEWER, b: undefined, c: ['other [celeriac_obstacle=none]'], d: ['pay'] })).toBeNull();
});

test('a held job does not lack a worker if one has its version, or has not replied', async () => {
  expect(await holdWith({ a: OLDER, b: NEWER })).toEqual({
    summary: `${HELD} It waits to be taken by b.`,
    advice: null,
    lacksWorker: false,
  });
  expect(await holdWith({ a: OLDER, b: undefined })).toMatchObject({
    summary: `${HELD} There is no reply from b.`,
    lacksWorker: false,
  });
});
