/** A task with `acksLate` is not lost if Redis refuses its outcome in words that are not Redis' own. */
import { beforeEach, expect, test } from '@jest/globals';
import { once } from 'node:events';
import { connect, createServer, type AddressInfo } from 'node:net';
import type { Worker } from '../../../src/app/worker.ts';
import { Celeriac, chain, chord } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, onCleanup } from '../../support/fixture.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { startServer } from '../../support/redis.ts';
import { until } from '../../support/until.ts';
import { testWorker } from '../../support/worker.ts';

const [QUOTA, UNKNOWN] = ['ERR DB capacity quota exceeded', 'ERR the plan is used up'];
const REFUSAL =
  /OOM command not allowed when used memory > 'maxmemory'\.|NOREPLICAS Not enough good replicas to write\./g;

let broker: RedisPort;
let results: RedisPort;
let app: Celeriac;
let worker: Worker;
let lines: string[];
let wording: string;
let gate: PromiseWithResolvers<void>;
let runs: number;

/** Starts a server behind a relay that rewords its refusals. They keep their length, which a reply may state. */
async function rewordedServer(): Promise<[admin: RedisPort, url: string]> {
  const { url, port } = await startServer();
  const relay = createServer((client) => {
    const server = connect(port, '127.0.0.1');
    client.pipe(server);
    server.on('data', (data: Buffer) => {
      client.write(
        data.toString('latin1').replace(REFUSAL, (old) => wording.padEnd(old.length)),
        'latin1',
      );
    });
    client.on('error', () => undefined).on('close', () => server.destroy());
    server.on('error', () => undefined).on('close', () => client.destroy());
  });
  await once(relay.listen(0, '127.0.0.1'), 'listening');
  onCleanup(() => void relay.close());
  return [testPort(url), `redis://127.0.0.1:${(relay.address() as AddressInfo).port}/0`];
}

beforeEach(async () => {
  const [first, second] = [await rewordedServer(), await rewordedServer()];
  [broker, results, lines, gate, runs] = [first[0], second[0], [], Promise.withResolvers(), 0];
  app = autoClose(new Celeriac('test', { brokerUrl: first[1], resultBackend: second[1], taskAcksLate: true }));
  app.configure({ logger: keepingLogger(lines) });
  app.task('work', async (..._results: unknown[]) => {
    runs += 1;
    await gate.promise;
    return 7;
  });
  worker = testWorker(app);
  await worker.start();
});

/** Lets the running task end while the servers refuse writes. Returns a function that ends the refusals. */
async function refuse(words: string, ...servers: RedisPort[]): Promise<() => Promise<unknown>> {
  const set = (count: number): Promise<unknown> =>
    Promise.all(servers.map((server) => server.command('CONFIG', 'SET', 'min-replicas-to-write', count)));
  // The task can start before the claim of its message reaches Redis.
  await until('the task runs', async () => runs === 1 && (await broker.command('HLEN', 'unacked')) === 1);
  wording = words;
  await set(1);
  gate.resolve();
  return () => set(0);
}

const logged = (text: string): Promise<unknown> => until(text, () => lines.some((line) => line.includes(text)));

test("a result waits while the database is at Upstash's quota", async () => {
  const sent = await app.sendTask('work');
  const accept = await refuse(QUOTA, results);
  await logged(QUOTA);
  await accept();
  expect([await sent.get({ timeout: 60 }), runs]).toEqual([7, 1]);
});

test("a chord's part waits to be counted while the database is at Upstash's quota", async () => {
  const part = app.signature('work').set({ ignoreResult: true });
  const sent = await chord([part], app.signature('work').set({ queue: 'next' })).applyAsync();
  const accept = await refuse(QUOTA, results);
  await logged('out of memory');
  await accept();
  await until('the body is sent', async () => (await broker.command('LLEN', 'next')) === 1);
  expect(await sent.state()).toBe('PENDING');
});

test('after an unknown refusal the message is a dead letter, which can run again', async () => {
  const sent = await app.sendTask('work');
  const accept = await refuse(UNKNOWN, results);
  await logged('kept as a dead letter');
  await accept();
  expect(await app.deadLetters.list()).toMatchObject([{ taskId: sent.id, reason: expect.stringContaining(UNKNOWN) }]);
  expect(await broker.command('HLEN', 'unacked')).toBe(0);
  await app.deadLetters.requeue({ queue: 'celery' });
  expect([await sent.get({ timeout: 60 }), runs]).toEqual([7, 2]);
});

test('if the dead letter is refused too, the message stays for another worker to recover', async () => {
  await app.sendTask('work');
  const accept = await refuse(UNKNOWN, results, broker);
  await logged('stays unacknowledged');
  await accept();
  await worker.stop();
  expect([await broker.command('HLEN', 'unacked'), runs]).toEqual([1, 1]);
});

test('a task whose successor was sent is not kept, so that the chain does not run twice', async () => {
  await chain(app.signature('work'), app.signature('work').set({ queue: 'next' })).applyAsync();
  await refuse(UNKNOWN, results);
  await logged('INTERNAL ERROR');
  await until('the ack', async () => (await broker.command('HLEN', 'unacked')) === 0);
  expect([await broker.command('LLEN', 'next'), (await app.deadLetters.list()).length]).toEqual([1, 0]);
});
