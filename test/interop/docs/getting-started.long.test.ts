/** docs/start/getting-started.md, line by line in an empty folder: installation, task, worker, a call from real Python. */
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { execFile, spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { testRedis, type TestRedis } from '../../support/redis.ts';
import { until } from '../../support/until.ts';

const root = join(import.meta.dirname, '..', '..', '..');
const page = readFileSync(join(root, 'docs', 'start', 'getting-started.md'), 'utf8');
let server: TestRedis;
let folder: string;
let worker: ChildProcess | undefined;

beforeAll(async () => {
  server = await testRedis();
  folder = mkdtempSync(join(tmpdir(), 'celeriac-start-'));
  // The page takes a checkout beside the new project for granted.
  symlinkSync(root, join(folder, 'celeriac'), 'dir');
});
afterAll(async () => {
  if (worker?.pid !== undefined && worker.exitCode === null) process.kill(-worker.pid, 'SIGKILL');
  await server.stop();
  rmSync(folder, { recursive: true, force: true });
});

test('each line does what the page says', async () => {
  const broker = server.freshDb();
  // The page's Redis is at the usual port; these variables win over what the files say, in Python too.
  const env = {
    ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^(npm_|CELERIAC_|NODE_OPTIONS)/.test(name))),
    CELERY_BROKER_URL: broker,
    CELERY_RESULT_BACKEND: broker,
  };
  let cwd = folder;
  const answers = new Map<string, string>();
  for (const [, language, code = ''] of page.matchAll(/^```(\w+)\n([^]*?)^```/gm)) {
    const [, file] = /^# (\S+\.py)\n/.exec(code) ?? [];
    if (language === 'python' && file !== undefined) writeFileSync(join(cwd, file), code);
    if (language === 'ts') expect(readFileSync(join(cwd, 'tasks.ts'), 'utf8')).toContain(code);
    if (language !== 'sh') continue;
    for (const line of code.trim().split('\n')) {
      if (line.startsWith('cd ')) cwd = resolve(cwd, line.slice(3));
      else if (line === 'npm run worker') worker = await runningWorker(cwd, env);
      else answers.set(line, (await promisify(execFile)('bash', ['-ec', line], { cwd, env })).stdout.trim());
    }
  }
  expect(answers.get('npm test')).toMatch(/pass 2/);
  expect(answers.get('venv/bin/python caller.py')).toBe('4');
  expect(answers.get("npx celeriac call tasks.add -a '[2, 2]' --wait")).toBe('4');

  // npm hands Ctrl+C on, and the script begins with `exec`.
  process.kill(worker?.pid as number, 'SIGTERM');
  expect((await once(worker as ChildProcess, 'exit'))[1]).toBeNull();
}, 900_000);

async function runningWorker(cwd: string, env: NodeJS.ProcessEnv): Promise<ChildProcess> {
  const child = spawn('npm', ['run', 'worker'], { cwd, env, detached: true, stdio: ['ignore', 'pipe', 'pipe'] });
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (data: Buffer) => (output += data.toString()));
  await until('the worker is ready', () => / ready\./.test(output));
  return child;
}
