/** A worker as process 1 of a container without an init: the kernel ignores a SIGKILL that it sends to itself. */
import { expect, test } from '@jest/globals';
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { Celeriac } from '../../../src/app/app.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { closedGate } from '../../support/gate.ts';
import { launch } from '../../support/processes.ts';

const root = join(import.meta.dirname, '..', '..', '..');
const AS_PROCESS_ONE = ['--pid', '--fork', '--mount-proc', '--kill-child'];
const canUnshare = spawnSync('unshare', [...AS_PROCESS_ONE, 'true']).status === 0;

const server = useRedis();

(canUnshare ? test : test.skip)(
  'a worker that runs as PID 1 exits when its event loop is blocked beyond the limit',
  async () => {
    const broker = server.freshDb();
    const main = join(root, 'dist', 'cli', 'main.js');
    const module = join(root, 'test', 'fixtures', 'apps', 'interop.mjs');
    const command = [process.execPath, main, '-A', module, 'worker', '-l', 'info', 'celeriac_loop_block_limit=1'];
    const env = { ...process.env, INTEROP_BROKER: broker, INTEROP_BACKEND: broker };
    const worker = await launch('unshare', [...AS_PROCESS_ONE, ...command], env, / ready\./);
    const app = autoClose(new Celeriac('client', { brokerUrl: broker }));
    await app.sendTask('tasks.block', { args: [closedGate().path] });
    expect(await worker.ended).not.toBe(0);
    expect(worker.output()).toContain('CRITICAL: the event loop of process 1 has been blocked');
  },
);
