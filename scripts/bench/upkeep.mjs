/**
 * Measures what the upkeep of many waiting jobs costs (docs/contributing/performance.md). A worker suspends one job of each
 * kind, whose keys are then copied. The script runs the rounds itself, so that they are all that Redis does meanwhile.
 *
 * Usage: node scripts/bench/upkeep.mjs [100000]
 */
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { cleanupCompletedJobs } from '../../src/features/jobs/maintenance.ts';
import { openJobStore } from '../../src/features/jobs/store/access/open-store.ts';
import { serveUnattended } from '../../src/features/jobs/upkeep/unattended.ts';
import { Upkeep } from '../../src/features/jobs/upkeep/upkeep.ts';
import { Celeriac, startWorker } from '../../src/index.ts';
import { log } from '../bootstrap/log.mjs';
import { startServer } from './server.mjs';
import { until } from './until.mjs';

const size = Number(process.argv[2] ?? 100_000);
const ROUNDS = 10;
const ROUND_SECONDS = 60;
const UNATTENDED_SECONDS = 20;
/** Time between two checks of a message in a queue without workers. */
const ROUTINE_SECONDS = 3 * 3600;
const KEPT = 'celeriac:jobs:kept';
const PARKED = 'celeriac:parked:celery';
const AWAITED = 'celeriac:awaited-tasks:celery';

const server = await startServer(log);
const urls = { brokerUrl: server.brokerUrl, resultBackend: server.backendUrl };
const app = new Celeriac('upkeep', urls);
const shop = new Celeriac('shop', urls);
const broker = server.connect(0);
const results = server.connect(1);
const job = { bind: true, job: true };
const child = shop.task('child', () => 1);
const kinds = [
  shop.task('sleep', job, (task) => task.sleep('wait', 86_400)),
  shop.task('value', job, (task) => task.call('call', child.s()).then(() => task.waitFor('wait'))),
  shop.task('open', job, (task) => task.call('wait', child.s().set({ queue: 'unconsumed' }))),
];

/** Returns what Redis has of one suspended job of each kind. */
async function suspendTemplates() {
  const worker = await startWorker(shop);
  const sent = await Promise.all(kinds.map((kind) => kind.delay()));
  const waitingOf = async ({ id }) => JSON.parse(await results.hget(`celeriac:job:${id}`, 'waiting'));
  const areParked = async () =>
    (await Promise.all(sent.map(waitingOf))).every((each) => each?.steps[0].name === 'wait');
  await until(areParked, { what: 'the suspensions', milliseconds: 60_000, everyMs: 50 });
  await worker.stop();
  const read = async ({ id }) => {
    const { parked, steps } = await waitingOf({ id });
    const strings = await results.mget(`job:meta:${id}`, `checkpoint:${id}`, `celery-task-meta-${id}`);
    const record = await results.hgetall(`celeriac:job:${id}`);
    const journal = await results.hgetall(`celeriac:job-results:${id}`);
    const entry = await broker.hget('unacked', parked.field);
    return { ids: [id, parked.field, steps[0].taskId], text: JSON.stringify({ strings, record, journal, entry }) };
  };
  return Promise.all(sent.map(read));
}

async function copy(templates) {
  const due = Date.now() / 1000 + 86_400;
  for (let from = 0; from < size; from += 1000) {
    const ofBroker = broker.pipeline();
    const ofResults = results.pipeline();
    for (let n = from; n < Math.min(from + 1000, size); n += 1) {
      const { ids, text } = templates[n % templates.length];
      const fresh = ids.map((old) => old && randomUUID());
      const [id, field, call] = fresh;
      const renamed = ids.reduce((each, old, at) => (old ? each.replaceAll(old, fresh[at]) : each), text);
      const { strings, record, journal, entry } = JSON.parse(renamed);
      ofResults.mset(
        `job:meta:${id}`,
        strings[0],
        `checkpoint:${id}`,
        strings[1],
        `celery-task-meta-${id}`,
        strings[2],
      );
      ofResults.hset(`celeriac:job:${id}`, record).hset(`celeriac:job-results:${id}`, journal);
      ofResults.zadd('celeriac:jobs:status:running', n, id).zadd('celeriac:jobs:all', n, id);
      ofBroker.hset('unacked', field, entry).zadd('unacked_index', due, field).zadd(PARKED, due, field);
      if (call) ofBroker.hset(AWAITED, field, JSON.stringify([call]));
    }
    await Promise.all([ofBroker.exec(), ofResults.exec()]);
  }
}

/** Returns the commands of some work, including those in scripts, its slowest calls in ms, and the CPU times in ms. */
async function measure(work) {
  const commands = async () => Number(/total_commands_processed:(\d+)/u.exec(await broker.info('stats'))[1]);
  await broker.slowlog('RESET');
  const before = { commands: await commands(), redis: await server.cpuMicroseconds(), own: process.cpuUsage() };
  await work();
  const { user, system } = process.cpuUsage(before.own);
  const slow = await broker.slowlog('GET', 100_000);
  return {
    commands: (await commands()) - before.commands,
    slowMs: slow.map((entry) => entry[2] / 1000).toSorted((a, b) => b - a),
    cpuMs: (user + system + (await server.cpuMicroseconds()) - before.redis) / 1000,
  };
}

function print(name, { commands, slowMs, cpuMs }, seconds) {
  const blocks = [slowMs[0] ?? 0, slowMs[Math.floor(slowMs.length / 2)] ?? 0].map((ms) => ms.toFixed(1));
  const rates = [(commands / seconds).toFixed(1), `${(cpuMs / seconds / 10).toFixed(2)}%`];
  console.log(`| ${[name, commands, `${Math.round(seconds)} s`, ...rates, ...blocks].join(' | ')} |`);
}

try {
  await copy(await suspendTemplates());
  await broker.config('SET', 'slowlog-log-slower-than', 200);
  await broker.config('SET', 'slowlog-max-len', 100_000);
  const { config, logger } = app;
  const ports = { store: await openJobStore(app), backend: await app.backend(), broker: app.broker, config, logger };
  const upkeep = new Upkeep({ ...ports, follow: async () => undefined });
  const round = async () => {
    await results.del(`celeriac:jobs:upkeep:turn:${upkeep.brokerId}:${ROUND_SECONDS * 1000}`);
    const { signal } = new AbortController();
    await upkeep.round(signal);
    await upkeep.search(signal);
  };
  const keptPage = () => results.zrange(KEPT, 0, 999);
  /** Runs a round with jobs that were checked before. The first check of a job also reads its message. */
  const again = (ids) => results.zadd(KEPT, ...ids.flatMap((id) => [0, id])).then(round);
  console.log('| work | commands | once in | a second | CPU | longest block, ms | median of those over 0.2 ms |');

  await results.del('celeriac:jobs:upkeep:adopted:unfinished');
  print('adoption, with a round', await measure(round), 3600);
  const pages = [];
  const firstChecks = await measure(async () => {
    for (let n = 0; n < ROUNDS; n += 1)
      await keptPage()
        .then((ids) => pages.push(ids))
        .then(round);
  });
  print('first checks', firstChecks, ROUNDS * ROUND_SECONDS);
  const laterChecks = await measure(async () => {
    for (const ids of pages) await again(ids);
  });
  print('later checks', laterChecks, ROUNDS * ROUND_SECONDS);

  // The dearest search is that for many jobs, which reads all messages.
  await Promise.all(pages[0].map((id) => results.hdel(`celeriac:job:${id}`, 'waiting')));
  const search = await measure(() => again(pages[0]));
  print(
    'search, with a round',
    search,
    (await results.pttl(`celeriac:jobs:upkeep:searched:${upkeep.brokerId}`)) / 1000,
  );

  const due = await broker.zrange(PARKED, 0, Math.ceil((size * UNATTENDED_SECONDS) / ROUTINE_SECONDS));
  for (const key of [PARKED, 'unacked_index']) await broker.zadd(key, ...due.flatMap((field) => [1, field]));
  const unattended = await measure(async () => {
    const stop = new AbortController();
    const serving = serveUnattended(ports, stop.signal);
    await sleep(UNATTENDED_SECONDS * 1500);
    stop.abort();
    await serving;
  });
  print('a queue without workers', unattended, UNATTENDED_SECONDS);

  // The cleanup reads the journals of all kept jobs once it has a job to delete.
  await results.set('job:meta:old', JSON.stringify({ status: 'completed', completed_at: new Date(0).toISOString() }));
  await results.zadd('celeriac:jobs:status:completed', 0, 'old');
  print('the cleanup of completed jobs', await measure(() => cleanupCompletedJobs(app)), 86_400);
} finally {
  await app.close();
  for (const redis of [broker, results]) redis.disconnect();
  await server.stop();
}
