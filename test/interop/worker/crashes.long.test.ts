/**
 * No task is lost when workers are killed at random times or suspended and resumed, with or without a surviving
 * celeriac worker.
 */
import { beforeAll, beforeEach, expect, test } from '@jest/globals';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Celeriac } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, tempFolder, useRedis } from '../../support/fixture.ts';
import { findPython, startPythonWorker, startWorker, type RunningWorker } from '../../support/processes.ts';
import { until } from '../../support/until.ts';
import { leakedKeys } from '../../support/lasting-keys.ts';

const KILLS = Number(process.env['CELERIAC_TEST_KILLS'] ?? 100);
const settings = { celeriac_lease_seconds: 3, celeriac_recovery_interval: 0.5 };

const server = useRedis();
let url: string;
let redis: RedisPort;
let client: Celeriac;
let folder: string;
let marks: string;

beforeAll(() => {
  url = server.freshDb();
  redis = testPort(url);
});
beforeEach(async () => {
  await redis.command('FLUSHDB');
  client = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
  folder = tempFolder();
  marks = join(folder, 'marks');
  writeFileSync(marks, '');
});

function marked(): Map<string, number> {
  const counts = new Map<string, number>();
  for (const line of readFileSync(marks, 'utf8').split('\n'))
    if (line !== '') counts.set(line, (counts.get(line) ?? 0) + 1);
  return counts;
}

/**
 * Sends tasks that append a line when they finish. With `kinds`, every fifth has a countdown and every seventh is
 * large.
 */
async function sendMarks(from: number, count: number, seconds: number, kinds = false): Promise<string[]> {
  const isLarge = (i: number): boolean => kinds && (from + i) % 7 === 0;
  const lines = Array.from({ length: count }, (_, i) => `m${from + i}.${isLarge(i) ? 'x'.repeat(60_000) : ''}`);
  await Promise.all(
    lines.map((line, i) =>
      client.sendTask('tasks.mark_late', {
        // Start a new line, in case a kill has truncated the previous one.
        args: [marks, `\n${line}`, seconds],
        taskId: idOf(line),
        ...(kinds && (from + i) % 5 === 0 ? { countdown: 1 } : {}),
      }),
    ),
  );
  return lines;
}

function idOf(line: string): string {
  return line.slice(0, line.indexOf('.'));
}

async function heldNow(): Promise<number> {
  return (await redis.command('HLEN', 'unacked')) as number;
}

/** Counts the workers that hold messages, which may include the survivor. */
async function holders(): Promise<number> {
  return ((await redis.command('KEYS', 'celeriac:held:*')) as string[]).length;
}

test(`no task is lost after ${KILLS} SIGKILLs at random times under load, because surviving workers recover them`, async () => {
  const start = (name: string): Promise<RunningWorker> =>
    startWorker({ broker: url }, { args: ['-n', name, '-c', '20', '-l', 'error'], settings, awaitReady: false });
  const startVictims = (): Promise<RunningWorker[]> => Promise.all(['a@%h', 'b@%h', 'c@%h', 'd@%h'].map(start));
  const lines: string[] = [];
  const survivor = await startWorker({ broker: url }, { args: ['-c', '1'], settings });
  let victims = await startVictims();
  let roundsThatHeld = 0;
  let rounds = 0;
  // Continue until enough killed workers held messages. Other kills prove nothing.
  for (let kills = 0; kills < KILLS || roundsThatHeld * 3 <= rounds; kills += victims.length) {
    lines.push(...(await sendMarks(lines.length, 60, 0.2, true)));
    // Alternate between killing at any time since the start, and killing under load.
    const isAnyInstant = rounds % 2 === 0;
    if (!isAnyInstant) await until('some of them hold something', async () => (await holders()) > 1);
    await new Promise((resolve) => setTimeout(resolve, Math.random() * (isAnyInstant ? 1800 : 150)));
    await Promise.all(victims.map((victim) => victim.kill()));
    rounds += 1;
    if ((await holders()) > 1) roundsThatHeld += 1;
    victims = await startVictims();
  }
  await Promise.all(victims.map((victim) => victim.kill()));
  const helper = await startWorker({ broker: url }, { args: ['-n', 'helper@%h', '-c', '50'], settings });
  await until('every task ran', () => lines.every((line) => marked().has(line)), 300_000);
  await until('nothing is held any more', async () => (await heldNow()) === 0);
  const states = await Promise.all(lines.map((line) => client.asyncResult(idOf(line)).state()));
  expect(states).toEqual(lines.map(() => 'SUCCESS'));
  const repeated = [...marked().values()].filter((count) => count > 1).length;
  expect(repeated).toBeLessThan(lines.length / 2);
  expect(survivor.output()).toContain('Recovered');
  const members = async (): Promise<number> => (await redis.command('ZCARD', 'celeriac:members')) as number;
  await until('the dead are buried', async () => (await members()) === 2);
  expect(await Promise.all([survivor.stop(), helper.stop()])).toEqual([0, 0]);
  await client.close();
  const leaked = await leakedKeys(redis, ['failures', 'killed workers', 'killed requesters', 'Python workers']);
  expect(leaked.filter((key) => key.startsWith('celeriac:'))).toEqual([]);
}, 900_000);

test('a Python worker recovers all tasks of the last celeriac worker after the visibility timeout', async () => {
  expect(findPython()).toBeDefined();
  const worker = await startWorker({ broker: url }, { args: ['-c', '5'], settings });
  const lines = await sendMarks(0, 40, 0.3);
  await client.sendTask('tasks.mark_late', { args: [marks, 'parked'], taskId: 'parked', countdown: 3 });
  await until('some are under way', async () => (await heldNow()) >= 5);
  // Kill the worker outside the round trip in which it has taken a batch and not yet revealed it.
  await until('the worker is suspended with no hidden hold', async () => {
    await worker.kill('SIGSTOP');
    await redis.command('PING');
    const isVisible = (await redis.command('ZCOUNT', 'unacked_index', Date.now(), '+inf')) === 0;
    if (!isVisible) await worker.kill('SIGCONT');
    return isVisible;
  });
  await worker.kill();
  expect(await heldNow()).toBeGreaterThan(0);
  // A Python worker sweeps when it starts, and rarely after that.
  await until('every entry to outlive the visibility timeout', async () => {
    const [now] = (await redis.command('TIME')) as [string, string];
    return (await redis.command('ZCOUNT', 'unacked_index', Number(now) - 1, '+inf')) === 0;
  });
  // The killed worker may have been in its first sweep, whose mutex would last five minutes.
  await redis.command('DEL', 'unacked_mutex');
  const pythonWorker = await startPythonWorker(
    { broker: url },
    { settings: { broker_transport_options: { visibility_timeout: 1 } }, args: ['-P', 'threads', '-c', '10'] },
  );
  await until('every task ran', () => lines.every((line) => marked().has(line)));
  await until('the parked one ran', () => marked().has('parked'));
  expect(await pythonWorker.stop()).toBe(0);
  expect(pythonWorker.output()).not.toContain('Traceback');
});

test('a worker that was suspended past its lease cannot acknowledge a message that another worker has taken over', async () => {
  const start = (name: string): Promise<RunningWorker> =>
    startWorker({ broker: url }, { args: ['-c', '1', '-n', name], settings });
  const workers = { 'one@test': await start('one@test'), 'two@test': await start('two@test') };
  type Name = keyof typeof workers;
  const names = Object.keys(workers) as Name[];
  const gate = join(folder, 'gate');
  const hasBegun = (name: Name): boolean => existsSync(`${gate}.${name}.begun`);
  const letEnd = (name: Name): void => writeFileSync(`${gate}.${name}`, '');
  await client.sendTask('tasks.gated_late', { args: [marks, 'once', gate], taskId: 'once' });
  await until('one of them runs it', () => names.some(hasBegun));
  const [first, second] = hasBegun('one@test')
    ? (['one@test', 'two@test'] as const)
    : (['two@test', 'one@test'] as const);
  await workers[first].kill('SIGSTOP');
  await until('the second runs it too', () => hasBegun(second));
  await workers[first].kill('SIGCONT');
  letEnd(first);
  await until('the first was refused', () => workers[first].output().includes('Lease lost'));
  await until('the first ended its run', () => workers[first].output().includes('[once] succeeded'));
  expect(await heldNow()).toBe(1);
  letEnd(second);
  await until('the second ends it', async () => (await heldNow()) === 0);
  expect(marked().get('once')).toBe(2);
  expect(await client.asyncResult('once').get({ timeout: 60 })).toBe('once');
  // Tasks still run after the first worker has rejoined.
  await client.sendTask('tasks.add', { args: [1, 2], taskId: 'after' });
  expect(await client.asyncResult('after').get({ timeout: 60 })).toBe(3);
  expect(await Promise.all(names.map((name) => workers[name].stop()))).toEqual([0, 0]);
});
