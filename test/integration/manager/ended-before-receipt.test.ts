/** Jobs that end before any worker has received their message. */
import { beforeAll, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { Celeriac, chord, JobManager, signature } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { startTestWorker } from '../../../src/testing/index.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';

const redis = useRedis();
let url: string;
let port: RedisPort;
let app: Celeriac;
let manager: JobManager;
const ran: string[] = [];

function makeApp(): Celeriac {
  const made = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
  made.task('t.note', { ignoreResult: true }, (name: string) => void ran.push(name));
  made.task('t.sum', (numbers: number[]) => numbers.length);
  return made;
}

beforeAll(() => {
  url = redis.freshDb();
  port = testPort(url);
  app = makeApp();
  manager = autoClose(new JobManager(app));
});

/** Runs a worker until all messages sent so far are processed. */
async function workOff(): Promise<void> {
  const worker = autoClose(await startTestWorker(makeApp()));
  const last = await app.sendTask('t.sum', { args: [[]] });
  await last.get({ timeout: 60 });
  // A revoked part of a chord is parked for a grace period.
  await worker.idle({ scheduled: true });
  await worker.stop();
}

test('a queued job that is cancelled and forgotten neither runs nor reappears, even after its revoke expires', async () => {
  const body = signature('t.sum', {}, app);
  const id = randomUUID();
  const note = signature('t.note', { args: ['forgotten'], taskId: id, kwargs: { _job_metadata: {} } }, app);
  const known = await manager.createJob('t.note', { args: ['known'] });
  const result = await chord([note], body).applyAsync();
  await manager.pauseJob(known);
  // Store the metadata as a Python manager does.
  await port.command('SET', `job:meta:${id}`, '{"task_name": "t.note"}');
  for (const each of [known, id]) {
    await manager.cancelJob(each);
    // Listing the job makes the manager record its end.
    await manager.listJobs({ status: 'cancelled' });
    await manager.forgetJob(each);
    expect(await manager.findJob(each)).toBeNull();
    await expect(manager.createJob('t.note', { args: ['x'], jobId: each })).rejects.toThrow(
      'a cancelled and forgotten job',
    );
  }
  await port.command('DEL', new BrokerKeys().revoked);
  await workOff();
  expect(ran).toEqual([]);
  // A caller that waits for the result still gets the error.
  expect(String(await result.get({ timeout: 60, propagate: false }))).toContain('ChordError');
  for (const each of [known, id]) expect(await manager.findJob(each)).toBeNull();
  expect((await manager.listJobs()).jobs).toEqual([]);
});

test("a chord's job that expires or is revoked before a worker receives it is listed as cancelled", async () => {
  const [expired, revoked] = [randomUUID(), randomUUID()];
  const kwargs = { _job_metadata: { job_type: 'part' } };
  const past = new Date(Date.now() - 1000);
  const header = [
    signature('t.note', { args: ['expired'], taskId: expired, kwargs, expires: past }, app),
    signature('t.note', { args: ['revoked'], taskId: revoked, kwargs }, app),
  ];
  await chord(header, signature('t.sum', {}, app)).applyAsync();
  await app.control.revoke(revoked);
  await workOff();
  expect(ran).toEqual([]);
  const { jobs } = await manager.listJobs({ jobType: 'part' });
  expect(new Set(jobs.map(({ jobId }) => jobId))).toEqual(new Set([expired, revoked]));
  for (const id of [expired, revoked])
    expect(await manager.getJob(id)).toMatchObject({ status: 'cancelled', taskName: 't.note' });
  expect((await manager.listJobs({ status: 'cancelled', taskName: 't.note' })).jobs.length).toBeGreaterThan(0);
});
