/** Errors that no code catches, in a worker whose tasks share its process. */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { join } from 'node:path';
import { Celeriac } from '../../../src/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { closedGate } from '../../support/gate.ts';
import { startWorker } from '../../support/processes.ts';
import { releaseTest } from '../../support/release-run.ts';
import { until } from '../../support/until.ts';

const server = useRedis();
const app = join(import.meta.dirname, '../../fixtures/apps/careless.mjs');

async function start() {
  const url = server.freshDb();
  const worker = await startWorker({ broker: url }, { app, args: ['-c', '5', '--without-mingle'] });
  const client = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
  const call = async (name: string, ...args: unknown[]) => (await client.sendTask(name, { args })).get({ timeout: 60 });
  const begin = async (name: string) => {
    const gate = closedGate();
    const result = await client.sendTask(name, { args: [gate.path] });
    await until(`${name} to begin`, () => gate.hasBegun());
    return { gate, result };
  };
  return { worker, client, call, begin };
}

describe('an error that a task leaves behind', () => {
  let shared: Awaited<ReturnType<typeof start>>;
  beforeAll(async () => {
    shared = await start();
  });

  test.each([
    ['a stream of a file', 'stream', /^Error: ENOENT.*open/u],
    ['a read of a file', 'directory', /^Error: EISDIR.*read/u],
    ['a program that does not start', 'spawn', /^Error: spawn .* ENOENT/u],
    ['a program that its own timeout kills', 'timeout', /^AbortError/u],
    ['a program that fails', 'exec', /^Error: Command failed/u],
    ['a synchronous program in a callback', 'execSync', /^Error: Command failed/u],
    ["a program's input", 'input', /^Error: write E(?:PIPE|CONNRESET)/u],
    ['a stream of zlib', 'gunzip', /^Error: incorrect header check/u],
    ['a stream of Brotli', 'brotli', /^Error: Decompression failed/u],
    ['a copy of a file', 'copy', /src and dest cannot be the same/u],
    ['a write that is never awaited', 'unawaited', /^Error: ENOENT.*open/u],
  ])('fails it if it is that of %s, also in a direct call or a batch', async (_, mistake, message) => {
    for (const name of ['careless', 'calls-careless', 'careless-batch'])
      await expect(shared.call(name, mistake)).rejects.toThrow(message);
  });

  test.each([
    ['is that of a socket', 'socket'],
    ['is that of a write to a socket', 'closed socket'],
    ['is any other', 'other'],
    ['is a rejection that it handles later', 'awaited later'],
  ])('is only logged if it %s', async (_, mistake) => {
    for (const name of ['careless', 'careless-batch']) {
      const result = await shared.client.sendTask(name, { args: [mistake] });
      await result.get({ timeout: 60 });
      await until('the log', () => shared.worker.output().includes(`left behind by task ${name}[${result.id}]`));
    }
  });

  test('fails it if the soft limit has killed its program, unless it listens for that error', async () => {
    await expect(shared.call('dump', false)).rejects.toThrow('SoftTimeLimitExceeded');
    expect(await shared.call('dump', true)).toBe('partial');
  });

  test('rolls its resources back and reaches onFailure. One that the rollback leaves behind spares other tasks', async () => {
    const { gate, result } = await shared.begin('early');
    await expect(shared.call('careless-resource')).rejects.toThrow('ENOENT');
    await until('the log', () =>
      ['onFailure: ENOENT', 'rollback: ENOENT'].every((text) => shared.worker.output().includes(text)),
    );
    gate.open();
    expect(await result.get({ timeout: 60 })).toBe('done');
    expect(shared.worker.output()).not.toContain('outside of any task');
  });
});

test('after an error outside any task, early-acknowledged tasks finish, no late-acknowledged one fails, and the worker exits', async () => {
  const { worker, client, begin } = await start();
  const [early, late, failing] = [await begin('early'), await begin('late'), await begin('late-failing')];
  const unfinished = await begin('late');
  worker.child.kill('SIGWINCH');
  await until('the error', () => worker.output().includes('get 30 s to finish'));
  const next = await client.sendTask('early', { args: [closedGate().path] });
  failing.gate.open();
  await until('the failure', () => worker.output().includes('about to fail'));
  late.gate.open();
  await late.result.get({ timeout: 60 });
  early.gate.open();
  expect(await worker.ended).toBe(1);
  expect(await Promise.all([early.result, failing.result, next].map((each) => each.state()))).toEqual([
    'SUCCESS',
    'PENDING',
    'PENDING',
  ]);
  expect(String(await client.broker.command('HVALS', 'unacked'))).toContain(failing.result.id);
  expect(worker.output()).toContain(`late[${unfinished.result.id}] is still running as the worker exits`);
});

releaseTest('an early-acknowledged task that outlasts those 30 seconds fails', async () => {
  const { worker, begin } = await start();
  const { result } = await begin('early');
  worker.child.kill('SIGWINCH');
  expect(await worker.ended).toBe(1);
  await expect(result.get({ timeout: 1 })).rejects.toThrow('Its worker was stopped while it ran.');
});
