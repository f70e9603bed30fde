/**
 * Measures the cost of the task history (docs/contributing/performance.md). Publishes worker events for 100,000 tasks
 * as fast as a real manager records them, and then queries that manager. One task in 50 fails with a traceback.
 *
 * Usage: npm run bench:history
 */
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { chromium } from 'playwright-core';
import { build } from '../bootstrap/build.mjs';
import { withoutCelerySettings } from '../bootstrap/environment.mjs';
import { openLifetime } from '../bootstrap/lifetime.mjs';
import { log } from '../bootstrap/log.mjs';
import { inRoot } from '../bootstrap/paths.mjs';
import { startProgram, stopProgram } from '../bootstrap/processes.mjs';
import { startRedis } from '../bootstrap/redis/redis.mjs';
import { which } from '../bootstrap/run.mjs';

const TASKS = 100_000;
const TASKS_PER_MESSAGE = 50;
/** The publisher stays at most this many tasks ahead of the recorder. */
const AHEAD = 15_000;
const LIMIT_MS = 300_000;

const lifetime = openLifetime();
try {
  await build({ log });
  const server = await startRedis({ log, urlFrom: null });
  lifetime.defer(server.stop);
  const url = server.urlOf(0);
  const redis = new Redis(url);
  lifetime.defer(async () => redis.disconnect());
  const manager = await startManager(url);

  // The recorder writes this key once it has subscribed to the events.
  await waitFor(async () => (await redis.exists('celeriac:history:statistics')) === 1);
  const recorded = async () => Number(await redis.hget('celeriac:history:recorder', 'tasks'));
  const [startedAt, cpuBefore] = [performance.now(), cpuSecondsOf(manager.pid)];
  for (let sent = 0; sent < TASKS; sent += TASKS_PER_MESSAGE) {
    if (sent % 1000 === 0) await waitFor(async () => sent - (await recorded()) < AHEAD);
    await redis.publish('/0.celeryev/task.multi', messageOf(sent));
  }
  await waitFor(async () => (await recorded()) >= TASKS);
  report('recorded', `${Math.round(TASKS / ((performance.now() - startedAt) / 1000))} tasks/s`);
  report("the manager's CPU", `${Math.round(((cpuSecondsOf(manager.pid) - cpuBefore) / TASKS) * 1e6)} us per task`);
  report(
    'in Redis',
    `${Math.round((await redis.memory('USAGE', 'celeriac:history:events', 'SAMPLES', 0)) / TASKS)} bytes per task`,
  );

  for (const path of [
    'tasks',
    'tasks?state=failure&since=1h',
    'tasks?search=user77777@',
    'tasks?name=mails.*',
    'error-groups',
  ]) {
    const times = [];
    for (let round = 0; round < 5; round += 1)
      times.push(await timed(async () => (await fetch(`${manager.url}/api/v1/history/${path}`)).json()));
    report(`GET /history/${path}`, `${times.sort((a, b) => a - b)[2]} ms (median of 5)`);
  }
  report("the manager's memory", /RssAnon:\s*(.*)/u.exec(readFileSync(`/proc/${manager.pid}/status`, 'utf8'))?.[1]);
  await openInBrowser(manager.url);
} finally {
  await lifetime.close();
}

async function startManager(url) {
  const args = [
    inRoot('dist', 'cli', 'main.js'),
    '-A',
    inRoot('examples', 'quickstart', 'tasks.mjs'),
    'manager',
    '--port',
    '0',
    '--open-access',
  ];
  const env = { ...withoutCelerySettings(process.env), CELERY_BROKER_URL: url, CELERY_RESULT_BACKEND: url };
  const child = startProgram(process.execPath, args, { env, stdio: ['ignore', 'ignore', 'pipe'] });
  lifetime.defer(() => stopProgram(child));
  for (let output = ''; ; output += await once(child.stderr, 'data', { signal: AbortSignal.timeout(LIMIT_MS) })) {
    const [, address] = /console at (\S+)\//u.exec(output) ?? [];
    if (address !== undefined) return { pid: child.pid, url: address };
  }
}

function messageOf(first) {
  const events = Array.from({ length: TASKS_PER_MESSAGE }, (_, at) => {
    const [uuid, number, timestamp] = [randomUUID(), first + at, Date.now() / 1000];
    const common = {
      hostname: `worker@host-${number % 4}`,
      utcoffset: new Date().getTimezoneOffset() / 60,
      pid: 1,
      clock: number,
      uuid,
      timestamp,
    };
    const call = {
      name: ['mails.send', 'orders.charge'][number % 2],
      args: `('user${number}@example.com',)`,
      kwargs: `{'order': ${number * 7919}}`,
    };
    const exception = `CardDeclined('order ${number}')`;
    const end =
      at === 0
        ? {
            type: 'task-failed',
            exception,
            traceback: `${'  File "/srv/shop/tasks.py", line 17, in charge\n'.repeat(20)}${exception}`,
          }
        : { type: 'task-succeeded', result: `'${number}'`, runtime: Math.random() };
    return [{ type: 'task-received', ...call, root_id: uuid, retries: 0 }, { type: 'task-started' }, end].map(
      (event) => ({ ...common, ...event }),
    );
  });
  const properties = {
    body_encoding: 'base64',
    delivery_tag: randomUUID(),
    delivery_info: { exchange: 'celeryev', routing_key: 'task.multi' },
  };
  const body = Buffer.from(JSON.stringify(events.flat())).toString('base64');
  return JSON.stringify({
    body,
    'content-encoding': 'utf-8',
    'content-type': 'application/json',
    headers: {},
    properties,
  });
}

async function openInBrowser(url) {
  const executablePath = which('chromium', 'chromium-browser', 'google-chrome');
  if (executablePath === undefined) return report('first view', 'not measured: there is no Chromium on the PATH');
  const browser = await chromium.launch({ executablePath });
  lifetime.defer(() => browser.close());
  for (const [view, selector] of [
    ['', '.chart canvas'],
    ['tasks', 'tbody tr'],
  ]) {
    const page = await browser.newPage();
    await page.goto(`${url}/#/${view}`, { waitUntil: 'commit' });
    const shownAt = await page.waitForFunction(
      (wanted) => globalThis.document.querySelector(wanted) && performance.now(),
      selector,
    );
    report(`first view of ${view || 'the overview'}`, `${Math.round(await shownAt.jsonValue())} ms`);
    await page.close();
  }
  const files = await Promise.all(['/', '/console/main.js', '/console/style.css'].map((file) => fetch(url + file)));
  return report(
    'the page, compressed',
    `${files.reduce((sum, { headers }) => sum + Number(headers.get('content-length')), 0)} bytes`,
  );
}

async function waitFor(condition) {
  for (const end = Date.now() + LIMIT_MS; !(await condition()); await sleep(10)) {
    if (Date.now() > end) throw new Error('timed out waiting for the manager to record events');
  }
}

async function timed(work) {
  const startedAt = performance.now();
  await work();
  return Math.round(performance.now() - startedAt);
}

/** Linux reports CPU time in hundredths of a second. */
function cpuSecondsOf(pid) {
  const [user, system] = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ').at(-1).split(' ').slice(11, 13);
  return (Number(user) + Number(system)) / 100;
}

function report(what, figure) {
  console.log(`| ${what} | ${figure} |`);
}
