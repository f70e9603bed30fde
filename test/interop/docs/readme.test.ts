/** Runs the README's worker and its Python caller as printed. */
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { tempFolder, useRedis } from '../../support/fixture.ts';
import { findPython, startWorker, type RunningWorker } from '../../support/processes.ts';

const root = join(import.meta.dirname, '..', '..', '..');
const readme = readFileSync(join(root, 'README.md'), 'utf8');
const block = (language: string): string => {
  const [, code] = new RegExp(`\`\`\`${language}\n([^]*?)\`\`\``).exec(readme) ?? [];
  if (code === undefined) throw new Error(`README.md has no ${language}`);
  return code;
};
const linesOf = (code: string): number => code.split('\n').filter((line) => line.trim() !== '').length;

const server = useRedis();
let url: string;
let project: string;
let worker: RunningWorker;

beforeAll(async () => {
  url = server.freshDb();
  project = tempFolder();
  mkdirSync(join(project, 'node_modules'));
  symlinkSync(root, join(project, 'node_modules', 'celeriac'), 'dir');
  writeFileSync(join(project, 'tasks.ts'), block('ts'));
  writeFileSync(join(project, 'caller.py'), block('python'));
  // Celery's own variables win over the URLs in the code, so a program can be redirected.
  worker = await startWorker(
    { broker: url },
    { app: join(project, 'tasks.ts'), env: { CELERY_BROKER_URL: url, CELERY_RESULT_BACKEND: url } },
  );
});
afterAll(async () => {
  expect(await worker.stop()).toBe(0);
});

test("the README's worker has at most 14 lines, and its Python caller at most 6", () => {
  expect(linesOf(block('ts'))).toBeLessThanOrEqual(14);
  expect(linesOf(block('python'))).toBeLessThanOrEqual(6);
});

test("the README's Python caller prints the documented result", async () => {
  const expected = /print\(.*\) {2}# (\S+)/.exec(block('python'))?.[1];
  const { stdout } = await promisify(execFile)(findPython() as string, [join(project, 'caller.py')], {
    env: { ...process.env, CELERY_BROKER_URL: url, CELERY_RESULT_BACKEND: url },
    timeout: 120_000,
  });
  expect(expected).toBe('4');
  expect(stdout.trim()).toBe(expected);
});
