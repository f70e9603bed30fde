import { afterAll, describe, expect, test } from '@jest/globals';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Celeriac } from '../../../src/index.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, tempFolder, useRedis } from '../../support/fixture.ts';
import { launch } from '../../support/processes.ts';
import { Proxy } from '../../support/proxy.ts';
import { ask, startServer } from '../../support/redis.ts';
import { until } from '../../support/until.ts';
import { testWorker } from '../../support/worker.ts';

const root = join(import.meta.dirname, '..', '..', '..');

test('cleanups run in reverse order when their scope ends, also after a failed assertion, setup or cleanup', async () => {
  const { default: config } = (await import(join(root, 'jest.config.mjs'))) as { default: { projects: object[] } };
  const project = { ...config.projects[0], roots: ['test/fixtures/jest'], testMatch: ['**/cleanups.ts'] };
  const steps = join(tempFolder(), 'steps');
  const args = ['node_modules/jest/bin/jest.js', '--config', JSON.stringify(project)];
  const jest = await launch(process.execPath, args, { ...process.env, FORCE_COLOR: '0', STEPS_FILE: steps }, null);

  expect(await jest.ended).toBe(1);
  expect(jest.output()).toContain('3 failed, 2 passed');
  expect(jest.output()).toMatch(/a cleanup throws\s+cannot close\n/u);
  expect(jest.output()).toMatch(/Test suite failed to run\s+cannot close the block\n/u);
  expect(readFileSync(steps, 'utf8').trim().split('\n')).toEqual(
    [
      ['afterEach', 'second', 'first', 'server'],
      ['afterEach', 'after the error'],
      ['afterAll', 'block'],
      ['partial setup'],
      ['both ended', 'concurrent', 'concurrent'],
      ['kept', 'module'],
    ].flat(),
  );
});

describe('the support helpers', () => {
  const server = useRedis();
  let expectClosed: () => Promise<void>;
  afterAll(() => expectClosed());

  test('servers, proxies, clients, workers, processes and folders are closed after the test that opened them', async () => {
    const extra = await startServer();
    const proxyPort = Number(new URL((await Proxy.start(server.url)).url).port);
    const client = String(await testPort(server.url).command('CLIENT', 'ID'));
    const worker = testWorker(autoClose(new Celeriac('shop', { brokerUrl: extra.url })));
    await worker.start();
    const { child } = await launch(process.execPath, ['-e', 'setInterval(() => {}, 1000)'], process.env, null);
    const folder = tempFolder();

    expectClosed = async () => {
      expect([worker.isStopping, child.signalCode]).toEqual([true, 'SIGKILL']);
      expect([existsSync(folder), existsSync(extra.directory)]).toEqual([false, false]);
      for (const port of [extra.port, proxyPort])
        await expect(ask(port, '127.0.0.1', [])).rejects.toThrow('ECONNREFUSED');
      const redis = testPort(server.url);
      await until('the client to disconnect', async () => (await redis.command('CLIENT', 'LIST', 'ID', client)) === '');
    };
  });
});
