#!/usr/bin/env node
/**
 * Measures the commands a day and the connections of each kind of idle process (docs/contributing/performance.md).
 *
 * Usage: node scripts/soak/idle.mjs [--seconds 120]      (after `npm run build`)
 *
 * All kinds run at once on a temporary Redis, each with its own user and database. MONITOR counts the commands.
 */
import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { Redis } from 'ioredis';
import { log } from '../bootstrap/log.mjs';
import { startRedis } from '../bootstrap/redis/redis.mjs';

const { values } = parseArgs({ options: { seconds: { type: 'string', default: '120' } } });
const seconds = Number(values.seconds);
const WARM_UP_MS = 20_000;
const SCRAPE_MS = 15_000;
const DIST = new URL('../../dist/', import.meta.url);
const APP = `import { Celeriac } from '${new URL('index.js', DIST).href}';
export const app = new Celeriac('idle', {
  taskQueues: ['celery', ...'abcdefghi'],
  beatSchedule: { daily: { task: 'check', schedule: 86400 } },
});
export const check = app.task('check', (isOk) => { if (!isOk) throw new Error('failed'); });`;
const CLIENT = `import { check } from './tasks.mjs';
for (const isOk of [true, false]) await (await check.delay(isOk)).get({ propagate: false });
console.log('ready');
setInterval(() => {}, 1000);`;

const celeriac = (words) => [fileURLToPath(new URL('cli/main.js', DIST)), ...words.split(' '), '-l', 'info'];
const manager = celeriac('manager --port 0 --open-access');
const worker = celeriac('worker -Q celery');
const client = ['client.mjs'];
const neighbours = [celeriac('worker -E -n a@%h'), celeriac('worker -E -n b@%h'), client];
/** The processes in `beside` share the database, and are not counted. */
const KINDS = [
  { what: 'worker, one queue', args: worker, beside: [client] },
  { what: 'worker, ten queues', args: celeriac('worker'), beside: [client] },
  { what: 'worker, one queue, `-P prefork -c 2`', args: [...worker, '-P', 'prefork', '-c', '2'], beside: [client] },
  { what: 'client that has waited for a result', args: client, before: [worker] },
  { what: 'beat', args: celeriac('beat') },
  { what: 'beat with RedBeat', args: celeriac('beat -S redbeat.RedBeatScheduler') },
  { what: 'manager, ten queues', args: manager },
  { what: 'the same, with two workers and 20,000 keys', args: manager, beside: neighbours, keys: 20_000 },
  { what: 'the same, scraped every 15 seconds', args: manager, beside: neighbours, keys: 20_000, isScraped: true },
];

const folder = mkdtempSync(join(tmpdir(), 'celeriac-idle-'));
writeFileSync(join(folder, 'tasks.mjs'), APP);
writeFileSync(join(folder, 'client.mjs'), CLIENT);
const server = await startRedis({ log, urlFrom: null });
const admin = new Redis({ host: server.host, port: server.port });
const cleanups = [() => admin.disconnect()];

/** Starts a process, and resolves with its output once it is ready. */
async function start(args, user, db) {
  await admin.acl('SETUSER', user, 'on', 'nopass', '~*', '&*', '+@all');
  const url = `redis://${user}:any@${server.host}:${server.port}/${db}`;
  const child = spawn(process.execPath, args, {
    cwd: folder,
    env: { CELERY_BROKER_URL: url, CELERY_RESULT_BACKEND: url },
  });
  cleanups.push(() => child.kill('SIGKILL'));
  return new Promise((resolve, reject) => {
    let output = '';
    const onData = (data) => {
      output += data;
      if (/ready|beat: Starting/u.test(output)) resolve(output);
    };
    for (const stream of [child.stdout, child.stderr]) stream.on('data', onData);
    child.on('exit', () => reject(new Error(output)));
  });
}

/** Returns the user of each connection, by its address. */
async function readUsers() {
  const lines = String(await admin.client('LIST')).matchAll(/ addr=(\S+).* user=(\S+)/gu);
  return new Map([...lines].map(([, address, user]) => [address, user]));
}

try {
  for (const [db, { args, before = [], beside = [], keys = 0, isScraped = false }] of KINDS.entries()) {
    await admin.select(db);
    await admin.eval(`for i = 1, ${keys} do redis.call('SET', 'result-' .. i, '') end`, 0);
    for (const other of before) await start(other, 'other', db);
    const [api] = /http:\S+\/v1/u.exec(await start(args, String(db), db)) ?? [];
    for (const other of beside) await start(other, 'other', db);
    if (!isScraped) continue;
    const timer = setInterval(
      () => void fetch(`${api}/metrics`).then((reply) => reply.text(), console.error),
      SCRAPE_MS,
    );
    cleanups.push(() => clearInterval(timer));
  }
  await sleep(WARM_UP_MS);
  const users = await readUsers();
  const counts = KINDS.map(() => ({ sent: 0, scripted: 0 }));
  const monitor = await admin.monitor();
  let sender;
  monitor.on('monitor', (_time, _words, source, db) => {
    // A script's commands follow its call. A connection that opens later is counted for the owner of its database.
    if (source !== 'lua') sender = counts[users.get(source) ?? db];
    if (sender !== undefined) sender[source === 'lua' ? 'scripted' : 'sent'] += 1;
  });
  await sleep(seconds * 1000);
  monitor.disconnect();
  const daily = (count) => (Math.round((count * 86.4) / seconds) * 1000).toLocaleString('en');
  console.log('| process | commands a day | inside scripts | connections |\n| --- | ---: | ---: | ---: |');
  for (const [db, { what }] of KINDS.entries()) {
    const connections = [...users.values()].filter((user) => user === String(db)).length;
    console.log(`| ${what} | ${daily(counts[db].sent)} | ${daily(counts[db].scripted)} | ${connections} |`);
  }
} finally {
  for (const cleanup of cleanups) cleanup();
  await server.stop();
  rmSync(folder, { recursive: true, force: true });
}
