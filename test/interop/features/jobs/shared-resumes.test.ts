/** A resume that celeriac sends works on each kind of worker that shares the queue. */
import { expect, test } from '@jest/globals';
import { join } from 'node:path';
import { useRedis } from '../../../support/fixture.ts';
import { startPythonWorker, startWorker } from '../../../support/processes.ts';
import { releasedApp, testWithRelease } from '../../../support/released.ts';
import { openShop } from '../../../support/shop.ts';

const server = useRedis();
const module = join(import.meta.dirname, '../../../fixtures/apps/shared-resumes.mjs');
const saved = { next: 7 };

function open() {
  const broker = server.freshDb();
  const shop = openShop(broker, { celeriacPythonResumes: { listed: 'resume_from_checkpoint' } });
  shop.app.task('declared', { params: ['resume_from_checkpoint?', 'original_job_id?'] }, () => null);
  const fail = async (name: string, queue = 'celery'): Promise<string> => {
    const id = await shop.jobs.createJob(name, { queue });
    await shop.reaches(id, 'failed');
    return id;
  };
  const resume = async (id: string, jobs = shop.jobs): Promise<unknown> =>
    shop.app.asyncResult(await jobs.resumeJob(id)).get({ timeout: 60 });
  return { ...shop, broker, fail, resume };
}

test('a Python task gets only the keywords that it takes, also in the retry of a resumed job', async () => {
  const { broker, fail, resume, app } = open();
  const [node, python] = await Promise.all([
    startWorker({ broker }, { app: module }),
    startPythonWorker({ broker }, { app: 'shared_resumes', args: ['-P', 'solo', '-Q', 'python'] }),
  ]);
  const [plain, listed, declared] = [await fail('plain'), await fail('listed'), await fail('declared')];
  expect(await resume(await fail('retried'))).toEqual({ side: 'python' });
  expect(await resume(await fail('only', 'python'))).toEqual({ side: 'python', given: { next: 3 } });

  await node.stop();
  await app.control.addConsumer('celery');
  expect(await resume(plain)).toEqual({ side: 'python' });
  expect(await resume(listed)).toEqual({ side: 'python', given: saved });
  expect(await resume(declared)).toEqual({ side: 'python', given: saved, original_job_id: declared });
  expect(python.output()).not.toContain('TypeError');
});

test('a handler gets the keywords that it declares from a manager that lacks its definition', async () => {
  const { broker, fail, resume } = open();
  await startWorker({ broker }, { app: module });
  const id = await fail('declared');
  const given = { resume_from_checkpoint: saved, original_job_id: id };
  expect(await resume(id, openShop(broker).jobs)).toEqual({ side: 'node', saved, ...given });
});

testWithRelease('a released worker continues the job, and its handled steps are found', async () => {
  const { broker, fail, resume, jobs, reaches } = open();
  await startWorker({ broker }, await releasedApp(module));
  expect(await resume(await fail('plain'))).toEqual({ side: 'node', saved });
  const id = await fail('declared');
  expect(await resume(id)).toEqual({ side: 'node', saved, resume_from_checkpoint: saved, original_job_id: id });

  const order = await fail('order');
  await expect(jobs.resumeJob(order)).rejects.toMatchObject({ handledSteps: [{ step: 'ship', followedBy: 'refund' }] });
  await reaches(await jobs.resumeJob(order, { repeat: ['ship'] }), 'completed');
});
