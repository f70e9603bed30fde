/**
 * Some providers bill each command. An idle Python worker sends 90 a minute: a BRPOP each second, and a heartbeat every
 * two.
 */
import { expect, test } from '@jest/globals';
import { READ_NEW_REVOKES } from '../../../src/broker/control/scripts.ts';
import { TAKE_DUE } from '../../../src/broker/fetching/scripts.ts';
import { Celeriac, type TaskOptions } from '../../../src/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { calls, named, Proxy, type Matcher } from '../../support/proxy.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';
import { testWorker } from '../../support/worker.ts';

/** Per minute. The worker waits on four lists. */
const BOUNDS = { all: 2 * 90, waits: 4 * 14, polls: 31, revokeReads: 10 };
const KINDS = ['all', 'waits', 'polls', 'revokeReads'] as const;
const server = useRedis();

async function startIdle(options: TaskOptions) {
  const url = server.freshDb();
  const proxy = await Proxy.start(url);
  const app = new Celeriac('test', { brokerUrl: proxy.url, resultBackend: proxy.url });
  app.configure({ logger: keepingLogger() });
  app.task('add', options, (a: number, b: number) => a + b);
  const worker = testWorker(app);
  const sent: { at: number; command: readonly string[] }[] = [];
  // This matcher only observes.
  proxy.fail((command) => sent.push({ at: performance.now(), command }) < 0);
  await worker.start();
  await until('the third poll for ETA tasks', () => sent.filter(({ command }) => calls(TAKE_DUE)(command)).length >= 3);
  return { url, worker, sent };
}

/** Waits for a minute within the bounds, because on a loaded machine the start's commands reach into the first one. */
async function countIdleMinute(options: TaskOptions): Promise<typeof BOUNDS> {
  const { sent } = await startIdle(options);
  const from = performance.now();
  let counts = { all: Infinity, waits: Infinity, polls: Infinity, revokeReads: Infinity };
  const isWithinBounds = (): boolean => {
    const since = performance.now() - 60_000;
    if (since < from) return false;
    const count = (matches: Matcher): number => sent.filter(({ at, command }) => at > since && matches(command)).length;
    counts = {
      all: count(() => true),
      waits: count(named('BLMOVE')),
      polls: count(calls(TAKE_DUE)),
      revokeReads: count(calls(READ_NEW_REVOKES)),
    };
    return KINDS.every((kind) => counts[kind] <= BOUNDS[kind]);
  };
  // The caller's assertion shows the counts.
  await until('a quiet minute', isWithinBounds, 240_000).catch(() => undefined);
  return counts;
}

test("an idle worker sends at most twice Python's commands, also with a unique, limited or ordered task", async () => {
  const ordered = { job: true, acksLate: true, limits: { concurrency: 1, keepOrder: true } };
  const kinds = [{}, { unique: { by: [] } }, { limits: { rate: '5/s' } }, ordered];
  for (const counts of await Promise.all(kinds.map(countIdleMinute)))
    expect(KINDS.filter((kind) => counts[kind] > BOUNDS[kind]).map((kind) => `${kind}: ${counts[kind]}`)).toEqual([]);
}, 400_000);

test('an idle worker still learns of a revoke whose broadcast it has missed', async () => {
  const { url, worker } = await startIdle({});
  const client = autoClose(new Celeriac('client', { brokerUrl: url, controlExchange: 'elsewhere' }));
  await client.control.revoke('missed');
  await until('the revoke to be read', () => worker.state.revoked.size > 0, 60_000);
  expect(worker.state.revoked.has('missed')).toBe(true);
}, 120_000);
