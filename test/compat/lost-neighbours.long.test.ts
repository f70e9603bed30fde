/** A worker of one release fails the task of a dead worker of the other, from its run record. A Python worker runs beside them. */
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

const codeOf = async (version: string) => (version === 'current' ? { app: APP } : releasedApp(APP));

testWithRelease.each([
  ['current', '2.0.0'],
  ['2.0.0', 'current'],
])('the running task of a killed "%s" worker is failed once by a "%s" worker', async (first, next) => {
  const broker = server.freshDb();
  const app = autoClose(new Celeriac('client', { brokerUrl: broker, resultBackend: broker }));
  const [gate, marks] = [closedGate(), join(tempFolder(), 'marks')];
  const settings = { celeriac_lease_seconds: 3, celeriac_recovery_interval: 0.5 };
  const doomed = await startWorker({ broker }, { ...(await codeOf(first)), settings, args: ['-n', 'doomed@h'] });
  const linkError = app.signature('tasks.mark', { args: [marks, 'errback'] }).set({ immutable: true });
  const lost = await app.sendTask('tasks.gated', { args: [gate.path], linkError });
  await until('the run', () => gate.hasBegun());
  await doomed.kill();
  rmSync(`${gate.path}.begun`);

  const [survivor, ...python] = await Promise.all([
    startWorker({ broker }, { ...(await codeOf(next)), settings, args: ['-n', 'survivor@h'] }),
    ...(findPython() === undefined ? [] : [startPythonWorker({ broker })]),
  ]);
  await until('the recovery', () => survivor.output().includes('of doomed@h'));
  expect([await lost.state(), await app.broker.command('ZCARD', 'celeriac:runners')]).toEqual(['PENDING', 1]);

  await setGoneSince(app.broker);
  await expect(lost.get({ timeout: 60 })).rejects.toThrow('WorkerLostError');
  await until('the errback', () => existsSync(marks));
  for (const worker of [survivor, ...python]) expect(await worker.stop()).toBe(0);
  for (const worker of python) expect(worker.output()).not.toMatch(/ERROR|CRITICAL/u);
  expect([readFileSync(marks, 'utf8'), gate.hasBegun()]).toEqual(['errback\n', false]);
  expect(await app.broker.command('KEYS', 'celeriac:runn*')).toEqual([]);
});
