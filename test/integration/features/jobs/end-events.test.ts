/** The end events of a paused job's ids reach monitors once, and add nothing to celeriac's own counts. */
import { expect, test } from '@jest/globals';
import { join } from 'node:path';
import type { ReceivedEvent } from '../../../../src/events/receiver.ts';
import { Celeriac } from '../../../../src/index.ts';
import { autoClose, useRedis } from '../../../support/fixture.ts';
import { untilRecording } from '../../../support/history.ts';
import { startJobApi } from '../../../support/job-api.ts';
import { endPausedJobs, PAUSABLE, type EndedJobs } from '../../../support/job-ends.ts';
import { launch } from '../../../support/processes.ts';
import { freePort } from '../../../support/redis.ts';
import { isReleaseRun } from '../../../support/release-run.ts';
import { releasedCheckout, testWithRelease } from '../../../support/released.ts';
import { until } from '../../../support/until.ts';
import { testWorker } from '../../../support/worker.ts';

const server = useRedis();
const END_TYPES = new Set(['task-succeeded', 'task-failed', 'task-revoked']);

/** Runs a task whose events follow all earlier ones, and resolves once the statistics have counted it. */
async function untilCounted(app: Celeriac): Promise<void> {
  const last = app.task('last', () => 1);
  await testWorker(app).start();
  await last.delay();
  await until('the statistics', async () => (await app.history.taskStatistics({ name: 'last' })).rows[0]?.count === 1);
}

async function expectOneEndEach(app: Celeriac, { succeeded, failed }: EndedJobs): Promise<void> {
  await untilCounted(app);
  expect((await app.history.taskStatistics({ name: PAUSABLE })).rows).toMatchObject([{ count: 2, failed: 1 }]);
  // The history reads the state of a former id from the backend. Only an event would give it an origin or a runtime.
  const groups = await app.history.failureGroups();
  expect(groups.filter(({ origin }) => origin !== null)).toMatchObject([{ count: 1, lastTaskId: failed.at(-1) }]);
  const { tasks } = await app.history.list({ name: PAUSABLE, state: 'SUCCESS' });
  expect(tasks.filter(({ runtime }) => runtime !== undefined).map(({ id }) => id)).toEqual([succeeded.at(-1)]);
}

test.each([true, false])(
  'receivers, the history and the statistics count a paused job once, with fanout_patterns %s',
  async (patterns) => {
    const url = server.freshDb();
    const settings = { brokerTransportOptions: { fanout_patterns: patterns }, workerSendTaskEvents: true };
    const { app } = await startJobApi(url, settings);
    const events: ReceivedEvent[] = [];
    const receiver = app.events.receiver({ '*': (event) => void events.push(event) });
    await receiver.start();
    autoClose(receiver);
    await untilRecording(app);
    const jobs = await endPausedJobs(url, settings);
    await expectOneEndEach(app, jobs);
    // The receiver has its own connection, and may be behind the recorder.
    await until('the event of the last task', () => events.some((event) => event['name'] === 'last'));
    const ends = events.filter(({ type, hostname }) => END_TYPES.has(type) && hostname.endsWith('@ends'));
    expect(ends.map(({ type, uuid }) => `${type} ${String(uuid)}`).sort()).toEqual(
      [
        `task-succeeded ${jobs.succeeded.at(-1)}`,
        `task-failed ${jobs.failed.at(-1)}`,
        ...[jobs.cancelled, jobs.terminated, jobs.withdrawn].map((ids) => `task-revoked ${ids.at(-1)}`),
      ].sort(),
    );
  },
);

(isReleaseRun ? testWithRelease : test.skip)(
  'a manager of 2.0.0 counts a paused job once',
  async () => {
    const url = server.freshDb();
    const main = join(await releasedCheckout(), 'dist', 'cli', 'main.js');
    const command = ['-b', url, '--result-backend', url, 'manager', '--open-access', '--port', `${await freePort()}`];
    autoClose(await launch(process.execPath, [main, ...command], process.env, null));
    const app = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url, workerSendTaskEvents: true }));
    await untilRecording(app);
    await expectOneEndEach(app, await endPausedJobs(url));
  },
  240_000,
);
