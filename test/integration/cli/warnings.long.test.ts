/** Long-running commands warn once about each questionable setting at startup. */
import { expect, test } from '@jest/globals';
import { join } from 'node:path';
import { useRedis } from '../../support/fixture.ts';
import { launch } from '../../support/processes.ts';

const root = join(import.meta.dirname, '..', '..', '..');
const base = [join(root, 'dist', 'cli', 'main.js'), '-A', join(root, 'test', 'fixtures', 'apps', 'interop.mjs')];

const server = useRedis();

/** Starts a command, and returns its output up to the point where it is ready. */
async function outputOf(args: readonly string[], ready: RegExp, more: NodeJS.ProcessEnv = {}): Promise<string> {
  const env = { ...process.env, INTEROP_BROKER: server.url, INTEROP_BACKEND: server.url, ...more };
  const running = await launch(process.execPath, [...base, ...args], env, ready);
  return running.output();
}

test.each([
  ['worker', ['worker', '-l', 'info'], / ready\./u],
  ['beat', ['beat', '-l', 'info', '-s', '/dev/null'], /Starting\.\.\./u],
  ['manager', ['manager', '--port', '0', '--open-access'], /job manager ready/u],
  ['events', ['events', '--dump'], /starting capture/u],
])('celeriac %s warns once about a misspelled setting and once about an invalid route', async (_name, args, ready) => {
  const output = await outputOf(args, ready, { CELERY_TASK_ACK_LATE: '1', CELERY_TASK_ROUTES: '{"tasks.add": 5}' });
  expect(output.match(/did you mean CELERY_TASK_ACKS_LATE\?/gu)).toHaveLength(1);
  expect(
    output.match(/task_routes \(CELERY_TASK_ROUTES\), "tasks\.add": a route is .*no task can be sent/gu),
  ).toHaveLength(1);
});

test('--autoscale overrides -c, as in Celery, and the worker warns about it', async () => {
  const output = await outputOf(['worker', '-l', 'info', '-c', '5', '--autoscale', '10,3'], / ready\./u);
  expect(output).toContain('concurrency: {min=3, max=10}');
  expect(output).toContain('worker_concurrency (-c) has no effect');
});

test.each([
  ['repeats a queue warns that it does not narrow the first', 'one', ['one, two']],
  ['adds a queue gives no warning', 'three', null],
])('a second -Q that %s', async (_name, queue, consumed) => {
  const output = await outputOf(['worker', '-l', 'info', '-Q', 'one,two', '-Q', queue], / ready\./u);
  expect(output.match(/(?<=-Q names "\w+" twice.* consumes )[^.]+/gu)).toEqual(consumed);
});
