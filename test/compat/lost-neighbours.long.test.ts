/** The run records of a dead worker, beside workers that do not know them: one of 1.4.6, and one of Python. */
import { expect } from '@jest/globals';
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { Celeriac } from '../../src/index.ts';
import { autoClose, tempFolder, useRedis } from '../support/fixture.ts';
import { closedGate } from '../support/gate.ts';
import { findPython, startPythonWorker, startWorker } from '../support/processes.ts';
import { releasedApp, testWithRelease } from '../support/released.ts';
import { setGoneSince } from '../support/time-passes.ts';
import { until } from '../support/until.ts';

const APP = join(import.meta.dirname, '..', 'fixtures', 'apps', 'interop.mjs');
const server = useRedis();

testWithRelease(
  '1.4.6 recovers a dead worker and leaves its records, from which a current worker fails its task',
  async () => {
    const broker = server.freshDb();
    const app = autoClose(new Celeriac('client', { brokerUrl: broker, resultBackend: broker }));
    const [gate, marks] = [closedGate(), join(tempFolder(), 'marks')];
    const settings = { celeriac_lease_seconds: 3, celeriac_recovery_interval: 0.5 };
    const doomed = await startWorker({ broker }, { settings, args: ['-n', 'doomed@h'] });
    const linkError = app.signature('tasks.mark', { args: [marks, 'errback'] }).set({ immutable: true });
    const lost = await app.sendTask('tasks.gated', { args: [gate.path], linkError });
    await until('the run', () => gate.hasBegun());
    await doomed.kill();
    rmSync(`${gate.path}.begun`);

    const [old, ...python] = await Promise.all([
      startWorker({ broker }, { ...(await releasedApp(APP)), settings, args: ['-n', 'old@h'] }),
      ...(findPython() === undefined ? [] : [startPythonWorker({ broker })]),
    ]);
    await until('the recovery', () => old.output().includes('of doomed@h'));
    expect([await lost.state(), await app.broker.command('ZCARD', 'celeriac:runners')]).toEqual(['PENDING', 1]);

    await setGoneSince(app.broker);
    const current = await startWorker({ broker }, { settings });
    await expect(lost.get({ timeout: 60 })).rejects.toThrow('WorkerLostError');
    await until('the errback', () => existsSync(marks));
    for (const worker of [current, old, ...python]) expect(await worker.stop()).toBe(0);
    for (const worker of [old, ...python]) expect(worker.output()).not.toMatch(/ERROR|CRITICAL/u);
    expect([readFileSync(marks, 'utf8'), gate.hasBegun()]).toEqual(['errback\n', false]);
    expect(await app.broker.command('KEYS', 'celeriac:runn*')).toEqual([]);
  },
);
