/** A platform that sends TERM to every process of a prefork worker, with and without REMAP_SIGTERM. */
import { expect, test } from '@jest/globals';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { tempFolder, useRedis } from '../../support/fixture.ts';
import { closedGate } from '../../support/gate.ts';
import { startWorker } from '../../support/processes.ts';
import { openShop, resultOf } from '../../support/shop.ts';
import { until } from '../../support/until.ts';

const APP = join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'pools.mjs');
const PROGRAMS_APP = join(APP, '..', 'terminated.mjs');
const REMAPPED = { REMAP_SIGTERM: 'SIGQUIT' };
const server = useRedis();

/** Starts a worker whose only pool process runs the task until its gate opens. */
async function running(task: string, env: NodeJS.ProcessEnv) {
  const broker = server.freshDb();
  const [{ app }, gate] = [openShop(broker), closedGate()];
  const args = ['-P', 'prefork', '-c', '1', '--without-mingle'];
  const worker = await startWorker({ broker }, { app: APP, args, env: { CELERIAC_TERMINATE_GRACE: '0', ...env } });
  const [pid] = (await resultOf(app.sendTask('pools.where'))) as [number];
  const result = await app.sendTask(task, { args: [gate.path] });
  await until('the task to start', () => gate.hasBegun());
  return { app, worker, gate, pid, result };
}

function isAlive(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
}

test('with the variable, a pool process outlives TERM, and its task ends within the soft shutdown', async () => {
  const env = { ...REMAPPED, CELERY_WORKER_SOFT_SHUTDOWN_TIMEOUT: '600' };
  const { worker, gate, pid, result } = await running('pools.gated', env);
  process.kill(pid, 'SIGTERM');
  worker.child.kill('SIGTERM');
  await until('the shutdown', () => worker.output().includes('Cold shutdown'));
  gate.open();
  expect(await worker.ended).toBe(0);
  expect(await result.state()).toBe('SUCCESS');
});

test('without the variable, a pool process logs TERM, finishes its task and is replaced', async () => {
  const { app, worker, gate, pid, result } = await running('pools.gated', {});
  process.kill(pid, 'SIGTERM');
  await until('the log', () => worker.output().includes(`pid:${pid} is replaced: it received SIGTERM`));
  gate.open();
  expect(await result.get({ timeout: 60 })).toBe('done');
  await until('its process to end', () => !isAlive(pid));
  expect(await resultOf(app.sendTask('pools.where'))).not.toContain(pid);
});

test('a run that fails after TERM has killed its program counts as lost, unless it expects the error', async () => {
  const [broker, folder] = [server.freshDb(), tempFolder()];
  const { app } = openShop(broker);
  await startWorker({ broker }, { app: PROGRAMS_APP, args: ['-P', 'prefork', '-c', '2', '--without-mingle'] });
  const outcomeOf = async (task: string): Promise<unknown> => {
    const notes = join(folder, task);
    writeFileSync(notes, '');
    const result = await app.sendTask(`program.${task}`, { args: [notes] });
    await until(`the program of ${task}`, () => readFileSync(notes, 'utf8').endsWith('\n'));
    process.kill(-Number(readFileSync(notes, 'utf8')), 'SIGTERM');
    return result.get({ timeout: 60 }).then(() => result.state(), String);
  };
  expect(await Promise.all(['plain', 'expected', 'requeued', 'retried', 'job', 'list'].map(outcomeOf))).toEqual([
    expect.stringMatching(/WorkerLostError.*got signal 15 \(SIGTERM\).*Command failed/su),
    expect.stringMatching(/^(?!.*WorkerLostError).*Command failed/su),
    ...Array<string>(4).fill('SUCCESS'),
  ]);
});

test('a run that fails after TERM keeps its error if its process had no program', async () => {
  const [broker, gate] = [server.freshDb(), closedGate()];
  const worker = await startWorker(
    { broker },
    { app: PROGRAMS_APP, args: ['-P', 'prefork', '-c', '1', '--without-mingle'] },
  );
  const result = await openShop(broker).app.sendTask('declined', { args: [gate.path] });
  await until('the task to start', () => gate.hasBegun());
  process.kill(-Number(readFileSync(`${gate.path}.pid`, 'utf8')), 'SIGTERM');
  await until('the log', () => worker.output().includes('is replaced: it received SIGTERM'));
  gate.open();
  await expect(result.get({ timeout: 60 })).rejects.toThrow(/^RangeError: card declined$/u);
});

test.each(['pools.gated', 'pools.compute_gated'])(
  'with the variable, a terminate still kills the process of %s',
  async (task) => {
    const { pid, result } = await running(task, REMAPPED);
    await result.revoke({ terminate: true });
    await until('its process to end', () => !isAlive(pid));
    await until('the revoke', async () => (await result.state()) === 'REVOKED');
  },
);
