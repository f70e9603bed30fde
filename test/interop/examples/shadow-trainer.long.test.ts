/**
 * Runs the shadow-trainer example end to end. It needs ffmpeg, which is downloaded if missing. Without it, the tests
 * are skipped.
 */
import { describe, expect, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { existsSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { runTask } from 'celeriac/testing';
import { Celeriac, JobManager } from '../../../src/index.ts';
import { autoClose, tempFolder, useRedis } from '../../support/fixture.ts';
import { keptLog, script } from '../../support/scripts.ts';
import { exampleWarnings } from '../../support/usage-warnings.ts';

const root = join(import.meta.dirname, '..', '..', '..');
await (await script('example/packages')).installExample('shadow-trainer', keptLog());
const { processVideo } = await import('../../../examples/shadow-trainer/tasks.ts');
const { programFolders } = await script('example/programs');
const missing = await programFolders(['ffmpeg'], keptLog()).then(
  () => '',
  (error: unknown) => ` (skipped: ${String(error)})`,
);

(missing === '' ? describe : describe.skip)(`shadow-trainer${missing}`, () => {
  const server = useRedis();

  test("the example's old and new job managers produce the same video, and each job's record shows its outcome", async () => {
    const words = ['scripts/example/main.mjs', 'shadow-trainer', '--once', '--no-build'];
    const env = { ...process.env, NODE_OPTIONS: '', CELERIAC_REDIS_URL: server.url };
    const { stdout } = await promisify(execFile)(process.execPath, words, { cwd: root, env });
    expect(stdout).toContain('Both managers made the same video.');
    expect(stdout.match(/The Python worker saved .*/g)).toEqual(['The Python worker saved new.mp4 as video 1.']);
    expect(stdout).toMatch(/Rendering frame \d+ of 250/);
    expect(exampleWarnings('shadow-trainer')).toEqual([]);
    const folder = /'(\S+)\/new\.mp4'/.exec(stdout)?.[1] as string;
    rmSync(folder, { recursive: true });

    const [broker, backend] = [0, 1].map((database) => server.url.replace(/\d+$/, String(database)));
    const app = autoClose(new Celeriac('reader', { brokerUrl: broker, resultBackend: backend }));
    const manager = autoClose(new JobManager(app));
    const { jobs } = await manager.listJobs();
    expect(jobs).toMatchObject([
      { status: 'failed', error: { type: 'SoftTimeLimitExceeded' }, metadata: { original_filename: 'run.mp4' } },
      { status: 'completed', result: { frames: 250, video_id: 1 }, metadata: { original_filename: 'run.mp4' } },
    ]);
    expect(await manager.getJobLogs(jobs[1]?.jobId as string)).toMatchObject([{ message: 'rendered' }]);
  });

  test('a failed video task deletes its partial output', async () => {
    const folder = tempFolder();
    const [input, output] = [join(folder, 'notes.txt'), join(folder, 'half.mp4')];
    writeFileSync(input, 'no video');
    writeFileSync(output, 'half a video');
    const { outcome } = await runTask(processVideo, { args: [{ input_path: input, output_path: output }] });
    expect(outcome.kind).toBe('failure');
    expect(existsSync(output)).toBe(false);
  });
});
