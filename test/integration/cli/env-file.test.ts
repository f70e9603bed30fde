/** `--env-file`, and the warning about a `.env` that is not read. */
import { expect, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { tempFolder } from '../../support/fixture.ts';

const main = join(import.meta.dirname, '..', '..', '..', 'dist', 'cli', 'main.js');
const folder = tempFolder();
writeFileSync(
  join(folder, '.env'),
  '\uFEFFCELERY_TASK_TIME_LIMIT=77\r\n# a comment\r\nexport CELERY_RESULT_EXPIRES="88"\r\nSECRET=x\r\n',
);

async function report(args: string[], env: NodeJS.ProcessEnv = {}): Promise<string> {
  const options = { cwd: folder, env: { ...process.env, ...env } };
  return (await promisify(execFile)(process.execPath, [main, ...args, 'report'], options)).stdout;
}

test('--env-file sets the variables that are not set yet', async () => {
  const printed = await report(['--env-file', '.env'], { CELERY_RESULT_EXPIRES: '99' });
  expect(printed).toMatch(/task_time_limit: 77$/mu);
  expect(printed).toMatch(/result_expires: 99$/mu);
  expect(printed).not.toContain('was not read');
});

test('report warns about a .env file that was not read, and names its settings', async () => {
  const printed = await report([]);
  expect(printed).toMatch(/\.env sets CELERY_\w+, CELERY_\w+, but was not read/u);
  expect(printed).not.toMatch(/task_time_limit: 77/u);
});

test('a repeated --env-file warns of the file that is ignored', async () => {
  writeFileSync(join(folder, 'first.env'), 'SECRET=y\n');
  const args = [main, '--env-file', 'first.env', '--env-file', '.env', 'report'];
  const { stdout, stderr } = await promisify(execFile)(process.execPath, args, { cwd: folder });
  expect(stderr).toContain('first.env is ignored');
  expect(stdout).toMatch(/task_time_limit: 77$/mu);
});

test('a reference to another variable causes a warning, also if the value is then refused', async () => {
  writeFileSync(join(folder, 'shared.env'), 'LIMIT=5\nCELERY_TASK_TIME_LIMIT=${LIMIT}\n');
  await expect(report(['--env-file', 'shared.env'])).rejects.toMatchObject({
    stderr: expect.stringMatching(/^Warning: shared\.env: the value of CELERY_TASK_TIME_LIMIT .* does not expand/u),
  });
});

test.each([
  ['CELERY_APP=config.celery:app', ['status'], 'The variable CELERY_APP sets -A'],
  ['BROKER_URL=amqp://127.0.0.1:1/', ['status'], 'broker_url (BROKER_URL): amqp:// is not supported'],
  ['RESULT_BACKEND=rpc://', ['result', 'id'], 'result_backend (RESULT_BACKEND)'],
  ['CONFIG_MODULE=shop.settings', ['status'], 'The variable CONFIG_MODULE sets --config'],
])("the error for Python's %s names the variable", async (line, command, named) => {
  writeFileSync(join(folder, 'python.env'), `${line}\n`);
  const args = [main, '--env-file', 'python.env', ...command];
  const url = `redis+socket://${join(folder, 'none.sock')}`;
  const env = { ...process.env, CELERY_BROKER_URL: url, CELERY_RESULT_BACKEND: url };
  await expect(promisify(execFile)(process.execPath, args, { cwd: folder, env })).rejects.toMatchObject({
    stderr: expect.stringContaining(named),
  });
});

test('an error about an option on the command line blames no variable', async () => {
  await expect(report(['-A', 'missing'], { CELERY_APP: 'config.celery:app' })).rejects.toMatchObject({
    stderr: expect.not.stringContaining('CELERY_APP'),
  });
});
