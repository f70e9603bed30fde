/** A handler that outlives its hard time limit cannot replace its task, which has failed. */
import { describe, expect, test } from '@jest/globals';
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Celeriac } from '../../../src/index.ts';
import { tempFolder, useRedis } from '../../support/fixture.ts';
import { startWorker } from '../../support/processes.ts';
import { openShop } from '../../support/shop.ts';
import { until } from '../../support/until.ts';

const APP = join(import.meta.dirname, '..', '..', 'fixtures', 'apps', 'terminated.mjs');
const server = useRedis();

/** Sends a task, and makes its hard time limit pass once it waits at its gate. A fixed limit could pass before that. */
async function timeOutAtGate(app: Celeriac, task: string, gate: string) {
  const result = await app.sendTask(task, { args: [gate] });
  await until('the gate', () => existsSync(`${gate}.begun`));
  await app.control.timeLimit(task, { hard: 0.001 });
  return result;
}

describe.each([
  ['pool async', ['-c', '2']],
  ['a child that has another task', ['-P', 'prefork', '-c', '1', '--child-concurrency', '2']],
])('in %s', (_, args) => {
  test.each(['handler', 'hook'])('no replacement is sent if the limit has passed in the %s', async (where) => {
    const [broker, folder] = [server.freshDb(), tempFolder()];
    const [gate, otherGate] = [join(folder, 'late'), join(folder, 'other')];
    const { app } = openShop(broker);
    await startWorker({ broker }, { app: APP, args: [...args, '--without-mingle'] });
    const other = await app.sendTask('gated', { args: [otherGate] });
    await until('the other task', () => existsSync(`${otherGate}.begun`));
    const late = await timeOutAtGate(app, `late.${where}`, gate);
    await expect(late.get()).rejects.toThrow('TimeLimitExceeded');
    writeFileSync(gate, '');
    await until('the end of the call', () => existsSync(`${gate}.ended`));
    writeFileSync(otherGate, '');
    await other.get();
    expect(await app.broker.command('LLEN', late.id)).toBe(0);
  });
});

test.each([
  ['beforeTaskPublish', 0],
  ['afterTaskPublish', 1],
])('in pool async, a replacement does not keep its slot by waiting for a receiver of %s', async (signal, sent) => {
  const [broker, folder] = [server.freshDb(), tempFolder()];
  const [gate, openGate] = [join(folder, 'late'), join(folder, 'open')];
  const { app } = openShop(broker);
  await startWorker({ broker }, { app: APP, args: ['-c', '1', '--without-mingle'] });
  const late = await timeOutAtGate(app, `late.${signal}`, gate);
  await expect(late.get({ timeout: 30 })).rejects.toThrow('TimeLimitExceeded');
  writeFileSync(openGate, '');
  expect(await (await app.sendTask('gated', { args: [openGate] })).get()).toBeNull();
  writeFileSync(gate, '');
  await until('the end of the call', () => existsSync(`${gate}.ended`));
  expect(await app.broker.command('LLEN', late.id)).toBe(sent);
});
