/** Each kind of send that a worker makes, against each way in which a reachable Redis refuses it. */
import { describe, expect, test } from '@jest/globals';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Celeriac, chain, chord, group, type Signature } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { sleep } from '../../../src/util/async/sleep.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, tempFolder } from '../../support/fixture.ts';
import { closedGate } from '../../support/gate.ts';
import { startWorker } from '../../support/processes.ts';
import { freePort, startServer } from '../../support/redis.ts';
import { until } from '../../support/until.ts';

/** Starts a refusal, and returns the function that ends it. */
type Refusal = (redis: RedisPort, directory: string) => Promise<() => Promise<unknown>>;

const MODULE = join(import.meta.dirname, '../../fixtures/apps/sends.mjs');
/** The length of the outage. It outlasts the retries of a client. */
const REFUSAL_MS = 3000;
const WAIT_LOG = 'The sends of tasks wait in this worker';

const bySetting =
  (name: string): Refusal =>
  async (redis) => {
    await redis.command('CONFIG', 'SET', name, 1);
    return () => redis.command('CONFIG', 'SET', name, 0);
  };
const REFUSALS = {
  NOREPLICAS: bySetting('min-replicas-to-write'),
  OOM: bySetting('maxmemory'),
  MISCONF: async (redis, directory) => {
    rmSync(directory, { recursive: true });
    await redis.command('CONFIG', 'SET', 'stop-writes-on-bgsave-error', 'yes');
    await redis.command('CONFIG', 'SET', 'save', '3600 1');
    await redis.command('BGSAVE');
    await until('the save to fail', async () => String(await redis.command('INFO')).includes('bgsave_status:err'));
    return () => redis.command('CONFIG', 'SET', 'save', '');
  },
  READONLY: async (redis) => {
    await redis.command('REPLICAOF', '127.0.0.1', await freePort());
    return () => redis.command('REPLICAOF', 'NO', 'ONE');
  },
} satisfies Record<string, Refusal>;

const FOLLOW_UPS: Record<string, (first: Signature, follower: Signature, part: () => Signature) => Signature> = {
  chain: (first, follower) => chain(first, follower),
  'chained group': (first, follower, part) => chain(first, group(part(), follower)),
  'chained chord': (first, follower, part) => chain(first, chord([part(), part()], follower)),
  link: (first, follower) => (first.link(follower), first),
  errback: (first, follower) => (first.linkError(follower), first),
  'chord body': (first, follower, part) => chord([first, part()], follower),
};
const OWN_SENDS = ['replacement', 'call', 'delay', 'unique', 'debounced'];
const SENDS = [...Object.keys(FOLLOW_UPS), ...OWN_SENDS, 'retry', 'replacement by a chord', 'own group', 'own chord'];

/** Starts a worker, and a task for each sender and send. They wait at a gate, which `refuse` opens. */
async function startTasks(senders: string[], sends: string[], { pool = 'async', results = 'the broker' }) {
  const [server, gate, file] = [await startServer(), closedGate(), join(tempFolder(), 'events')];
  const urls = { broker: server.url, backend: results === 'the broker' ? server.url : (await startServer()).url };
  const app = autoClose(new Celeriac('client', { brokerUrl: urls.broker, resultBackend: urls.backend }));
  const redis = testPort(server.url);
  const rows = senders.flatMap((sender) => sends.map((send) => ({ sender, send, name: `${sender} ${send}` })));
  const names = rows.map(({ name }) => name).toSorted();
  writeFileSync(file, '');
  const events = (kind: string) =>
    (readFileSync(file, 'utf8').match(new RegExp(`(?<=^${kind} ).*`, 'gmu')) ?? []).toSorted();
  const options = { app: MODULE, env: { EVENTS: file, GATE: gate.path } };
  const start = () =>
    startWorker(urls, { ...options, args: ['-P', pool, '-c', String(rows.length), '--without-mingle'] });
  const worker = await start();
  // Otherwise all sends would wait for the queue's binding, and no push would be refused.
  await (await app.sendTask('declare')).get();
  const signature = (task: string, ...args: string[]) => app.signature(task, { args }).set({ immutable: true });
  for (const { sender, send, name } of rows) {
    const first = signature(sender, send).set({ taskId: name });
    await (FOLLOW_UPS[send]?.(first, signature('follower', name), () => signature('part')) ?? first).applyAsync();
  }
  await until('all tasks to start', () => events('starts').length === names.length);
  const refuse = async (refusal: keyof typeof REFUSALS) => {
    const accept = await REFUSALS[refusal](redis, server.directory);
    gate.open();
    await until('all tasks to pass the gate', () => events('sends').length >= names.length);
    return accept;
  };
  const expectEachFollowerOnce = async (): Promise<void> => {
    const outcomeOf = async (name: string) => {
      const result = app.asyncResult(name);
      await result.get({ propagate: false, timeout: 60 });
      return `${name}: ${await result.state()}`;
    };
    expect(await Promise.all(names.map(outcomeOf))).toEqual(
      names.map((name) => `${name}: ${name.endsWith('errback') ? 'FAILURE' : 'SUCCESS'}`),
    );
    await until('all followers', () => events('follows').length >= names.length);
    await until('no message', async () => (await redis.command('EXISTS', 'celery', 'unacked')) === 0);
    expect(events('follows')).toEqual(names);
  };
  const logged = (text: string) => until(text, () => worker.output().includes(text));
  return { worker, names, start, events, refuse, logged, expectEachFollowerOnce };
}

test.each([
  ['NOREPLICAS', 'the broker'],
  ['MISCONF', 'the broker'],
  ['READONLY', 'the broker'],
  ['OOM', 'the broker'],
  ['NOREPLICAS', 'a second server'],
] as const)('every send outlasts %s, with the results on %s', async (refusal, results) => {
  const tasks = await startTasks(['plain', 'acksLate', 'job'], SENDS, { results });
  const accept = await tasks.refuse(refusal);
  await sleep(REFUSAL_MS);
  await accept();
  await tasks.expectEachFollowerOnce();
  expect(tasks.events('starts')).toEqual(tasks.names);
});

// These use MISCONF, because Redis 6.2 does not apply `min-replicas-to-write` to scripts.
describe.each(['async', 'solo', 'threads', 'prefork'])('in pool %s', (pool) => {
  test('TERM waits for refused sends, and the log says so', async () => {
    const sends = pool === 'solo' ? ['delay'] : ['chain', ...OWN_SENDS];
    const tasks = await startTasks(['plain'], sends, { pool, results: 'a second server' });
    const accept = await tasks.refuse('MISCONF');
    await tasks.logged(WAIT_LOG);
    const ended = tasks.worker.stop();
    await tasks.logged('Warm shutdown');
    await accept();
    expect(await ended).toBe(0);
    await tasks.start();
    await tasks.expectEachFollowerOnce();
    expect(tasks.events('starts')).toEqual(tasks.names);
  });

  test('QUIT ends the wait, so that only the next run of a requeued task sends', async () => {
    const tasks = await startTasks(['acksLate'], ['delay'], { pool });
    const accept = await tasks.refuse('MISCONF');
    await tasks.logged(WAIT_LOG);
    await tasks.worker.kill('SIGQUIT');
    await until('the send to fail', () => tasks.events('throws').length === 1);
    await accept();
    await tasks.worker.ended;
    await tasks.start();
    await tasks.expectEachFollowerOnce();
  });
});
