import { expect, test } from '@jest/globals';
import { NO_PAST } from '../../../src/operations/base/past.ts';
import { deriveState } from '../../../src/operations/state/derive.ts';
import type { Evidence } from '../../../src/operations/state/evidence.ts';

const stored = (outcome: string | null, more = {}) => ({ stored: { outcome, startedBy: null, ...more } });
const report = (place: string) => ({ report: { place, node: 'reporter' } });
const message = (place: string, retries = 0) => ({
  message: { place, envelope: { headers: { retries }, properties: {} } },
});
const task = (state: string, more = {}) => ({
  task: { state, worker: 'recorded', atMs: 5000, recordedAtMs: 5000, steps: [], ...more },
});
const run = (status: string, more = {}) => ({
  run: { status, worker: 'runner', hasStarted: true, isReported: true, left: null, ...more },
});
const holder = (isAlive: boolean) => ({ ...message('held'), holder: { node: 'holder', isAlive } });
const [GAP, GAVE_UP, STARTED] = [{ past: NO_PAST }, { gaveUp: [{}] }, task('STARTED')];
const IGNORED = task('IGNORED', { steps: [{ state: 'IGNORED', atMs: 7000 }] });

const derive = (parts: readonly object[]) =>
  deriveState(
    Object.assign({ ...stored(null), run: null, gaveUp: [], past: { hasGap: () => false } }, ...parts) as Evidence,
  );

// In the order of the table. Each result is the state, the reason and the worker.
// prettier-ignore
test.each<[string, string | null, object[]]>([
  ['a stored success that a worker still lists', 'SUCCESS stored -', [stored('SUCCESS'), report('running')]],
  ['a stored failure that runs again', 'STARTED listed reporter', [stored('FAILURE'), report('running')]],
  ['a revoked task that still runs', 'STARTED listed reporter', [stored('REVOKED'), report('running')]],
  ['a revoked task with a queued message', 'REVOKED stored -', [stored('REVOKED'), message('queued')]],
  ['an expiry that the event does not name', 'REVOKED expired recorded', [stored('REVOKED', { revokeReason: 'expired' }), task('REVOKED')]],
  ['a message of a dead celeriac worker', 'PENDING holder-died -', [holder(false), stored('FAILURE')]],
  ['a message of a dead Python worker', 'PENDING holder-died -', [message('held'), run('lost')]],
  ['a failure that is not acknowledged yet', 'FAILURE stored -', [holder(true), stored('FAILURE')]],
  ['a failure that an event has reported', 'FAILURE - recorded', [stored('FAILURE'), task('FAILURE')]],
  ['a failure from before the current run', 'STARTED - recorded', [stored('FAILURE', { doneAtMs: 1 }), task('STARTED', { steps: [{ state: 'FAILURE' }] }), run('alive')]],
  ['a dead letter', 'FAILURE dead-letter recorded', [message('dead-letter', 1), STARTED]],
  ['a held message of a started task', 'STARTED held runner', [holder(true), run('alive')]],
  ['a message with retries', 'RETRY retry-waits -', [message('queued', 1)]],
  ['a failed task that is queued again', 'PENDING queued -', [message('queued'), stored('FAILURE')]],
  ['a suspended message', 'STARTED suspended -', [{ message: { place: 'parked', envelope: { headers: { eta: '2030-01-01T00:00:00+00:00' }, properties: { celeriac_waits: { steps: [], calls: [], values: [], untilMs: null, idleMs: 100 } } } } }]],
  ['the rerun of a task that failed after a wait', 'PENDING queued -', [{ message: { place: 'queued', envelope: { headers: { eta: null }, properties: { celeriac_waits: { steps: [], calls: [], values: [], untilMs: null, idleMs: 100 } } } } }]],
  ['a suspended task that a worker checks', 'STARTED suspended recorded', [report('reserved'), GAVE_UP, task('STARTED', { reason: 'suspended' })]],
  ['a parked message', 'RECEIVED dequeued -', [message('parked')]],
  ['a reserved task', 'RECEIVED dequeued reporter', [report('reserved')]],
  ['a recorded success without a result', 'SUCCESS - recorded', [task('SUCCESS'), run('lost')]],
  ['a purge just before the last event was recorded', 'REVOKED purged -', [task('PENDING'), { purgedAtMs: 3001 }]],
  ['a purge long before the last event', 'UNKNOWN message-gone -', [task('PENDING'), { purgedAtMs: 3000 }]],
  ['a stored retry without a message', 'UNKNOWN message-gone -', [stored(null, { state: 'RETRY' })]],
  ['a missing message that a dead worker had prefetched', 'UNKNOWN message-gone -', [task('RECEIVED'), run('lost', { hasStarted: false })]],
  ['an incomplete search for a message', 'PENDING - recorded', [task('PENDING'), GAVE_UP, { purgedAtMs: 6000 }]],
  ['a rejected message', 'REJECTED - recorded', [task('REJECTED')]],
  ['an unknown id', null, []],
  ['a purged replacement', 'REVOKED purged -', [STARTED, run('replies'), { purgedAtMs: 5001 }]],
  ['a reply without the task', 'IGNORED no-outcome runner', [STARTED, run('replies'), { purgedAtMs: 5000 }]],
  ['an ignored task whose worker died later', 'IGNORED no-outcome runner', [IGNORED, run('lost', { left: { afterMs: 7000 } })]],
  ['a stored start on a live worker', 'STARTED stored runner', [run('alive', { isReported: false })]],
  ['a recorded start on a live worker', 'STARTED - recorded', [STARTED, run('alive')]],
  ['a reply without the task after a gap', 'UNKNOWN end-unrecorded runner', [STARTED, run('replies'), GAP]],
  ['a silent worker', 'UNKNOWN worker-silent runner', [STARTED, run('silent')]],
  ['a stopped worker', 'UNKNOWN worker-stopped runner', [STARTED, run('stopped')]],
  ['a lost task whose worker is forgotten', 'LOST worker-died recorded', [task('LOST', { reason: 'worker-died' }), run('gone')]],
  ['a worker that left unobserved', 'UNKNOWN worker-gone runner', [STARTED, run('gone')]],
  ['a dead worker with an incomplete search', 'UNKNOWN maybe-requeued runner', [STARTED, run('lost'), GAVE_UP]],
  ['a death during a gap', 'UNKNOWN maybe-finished runner', [STARTED, run('lost'), GAP]],
  ['a death during a gap with a stored start', 'LOST worker-died runner', [STARTED, run('lost'), GAP, stored(null, { startedBy: 'runner' })]],
  ['an ignored task whose worker had died before', 'LOST worker-died runner', [IGNORED, run('lost', { left: { afterMs: 6000 } })]],
  ['a dead worker', 'LOST worker-died runner', [STARTED, run('lost')]],
])("given %s, a task's derived state, reason and worker are %s", (_, expected, parts) => {
  const verdict = derive(parts);
  expect(verdict && `${verdict.state} ${verdict.reason ?? '-'} ${verdict.worker ?? '-'}`).toBe(expected);
});

test("a task's explanation names the dead worker that had its message, even if no worker is recorded for the task", () => {
  expect(derive([holder(false)])?.note).toBe('Worker holder died. The message waits to be delivered again.');
});
