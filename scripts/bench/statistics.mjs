/**
 * Measures the statistics at their largest (docs/contributing/performance.md): every bucket of 60 days is written with
 * the given number of task names, and then queried. Each name runs once in five minutes, with varying run times.
 *
 * Usage: node scripts/bench/statistics.mjs [names]
 */
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { BrokerKeys } from '../../src/broker/base/keys.ts';
import { HistoryKeys } from '../../src/features/history/keys.ts';
import { BEGIN_RECORDING, RECORD } from '../../src/features/history/scripts.ts';
import { addDuration } from '../../src/features/history/statistics/histogram.ts';
import { QueueSampler } from '../../src/features/history/statistics/queue-sampler.ts';
import { RUNS_BY_NAME } from '../../src/features/history/statistics/runs.ts';
import { TableWriter } from '../../src/features/history/statistics/table-writer.ts';
import { bucketAt, bucketsKept } from '../../src/features/history/statistics/table.ts';
import { Celeriac } from '../../src/index.ts';
import { log } from '../bootstrap/log.mjs';
import { startRedis } from '../bootstrap/redis/redis.mjs';

const NAMES = Number(process.argv[2] ?? 10_000);
const BACKLOG = 1_000_000;

const server = await startRedis({ log, urlFrom: null });
const app = new Celeriac('bench', { brokerUrl: server.urlOf(0) });
const [redis, brokerKeys] = [app.broker, new BrokerKeys()];
const keys = new HistoryKeys(brokerKeys);
try {
  await redis.command('CONFIG', 'SET', 'slowlog-log-slower-than', 100);
  await redis.command('CONFIG', 'SET', 'slowlog-max-len', 10_000);
  await fill();
  const stored = await redis.command('KEYS', `${keys.span}:*`);
  const sizes = await redis.pipeline(stored.map((key) => ['MEMORY', 'USAGE', key]));
  report(
    `${NAMES} names in Redis`,
    `${(sizes.reduce((a, b) => a + b) / 2 ** 20).toFixed(1)} MiB in ${stored.length} keys`,
  );
  for (const period of ['1h', '24h', '30d']) {
    const delays = monitorEventLoopDelay({ resolution: 1 });
    delays.enable();
    const before = process.cpuUsage();
    const { total, overflow, all } = await app.history.taskStatistics({ period, sort: 'trend' });
    const { user, system } = process.cpuUsage(before);
    delays.disable();
    const cost = `${Math.round((user + system) / 1000)} ms of CPU, event loop blocked for at most ${Math.round(delays.max / 1e6)} ms`;
    const without = `${Math.round((100 * overflow) / all.count)}% of the tasks without a row`;
    report(`query of ${period}`, `${cost}, ${total} rows, ${without}`);
  }
  await reportSlowest('statistics');
  await sampleBacklog();
  await reportSlowest(`sampling ${BACKLOG} messages`);
} finally {
  await app.close();
  await server.stop();
}

/** Writes the newest bucket of each resolution as the recorder does, and copies it to the older ones. */
async function fill() {
  const bounds = { seconds: 60, tasks: 1, bytes: 1 };
  const nothing = { chunk: null, tasks: 0, bounds };
  const replacements = [];
  for (const resolution of RUNS_BY_NAME.resolutions) {
    const writer = new TableWriter(redis, keys, RUNS_BY_NAME, app.config.celeriacHistoryMaxBytes);
    for (let at = 0; at < NAMES; at += 1) {
      const row = writer.row(Date.now(), `shop.module_${at % 97}.tasks.task_${at}`);
      for (row.started = 0; row.started < resolution.stepMs / 300_000; row.started += 1)
        addDuration(row.runtimes, 0.01 * (1 + (at % 200)) * Math.exp(Math.random() + Math.random()));
      row.succeeded = row.waited = row.started;
      row.waitMs = Math.round(row.started * 200 * Math.random());
    }
    const key = keys.bucket(RUNS_BY_NAME.name, resolution.stepMs, bucketAt(Date.now(), resolution));
    replacements.push((await writer.flush(Date.now())).find((replacement) => replacement.key === key));
  }
  await BEGIN_RECORDING.run(redis, keys, 'bench', 60_000);
  const recording = { token: 'bench', number: 1, leaseMs: 0, untilMs: 0, increments: [], replacements };
  await RECORD.run(redis, keys, { ...recording, events: nothing, failures: nothing });
  for (const [at, resolution] of RUNS_BY_NAME.resolutions.entries()) {
    for (let age = 1; age < bucketsKept(RUNS_BY_NAME, resolution); age += 1) {
      const key = keys.bucket(RUNS_BY_NAME.name, resolution.stepMs, bucketAt(Date.now(), resolution) - age);
      await redis.command('SET', key, replacements[at].value);
    }
  }
}

/** Samples a queue into which more messages have arrived than the sampler compares. */
async function sampleBacklog() {
  const sampler = new QueueSampler(redis, { keys: brokerKeys, prioritySteps: [0] });
  const push = async (first, count) => {
    for (let at = first; at < first + count; at += 1000)
      await redis.command('LPUSH', 'deep', ...Array.from({ length: 1000 }, (_, more) => `${at + more}`.padStart(800)));
    await redis.command('SLOWLOG', 'RESET');
  };
  await push(0, BACKLOG - 50_000);
  await sampler.sample(['deep']);
  await push(BACKLOG - 50_000, 50_000);
  await sampler.sample(['deep']);
}

async function reportSlowest(what) {
  const entries = await redis.command('SLOWLOG', 'GET', 10_000);
  const micros = Math.max(0, ...entries.filter(([, , , [name]]) => !/^keys$/iu.test(name)).map(([, , time]) => time));
  report(`slowest call to Redis, ${what}`, `${(micros / 1000).toFixed(1)} ms`);
}

function report(what, figure) {
  console.log(`| ${what} | ${figure} |`);
}
