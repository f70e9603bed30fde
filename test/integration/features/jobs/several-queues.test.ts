/** A topic exchange gives one message, with one delivery tag, to the jobs of two services with separate results. */
import { expect, test } from '@jest/globals';
import { BrokerKeys } from '../../../../src/broker/base/keys.ts';
import { Celeriac, chain, type TaskContext } from '../../../../src/index.ts';
import { testPort } from '../../../support/channel.ts';
import { autoClose, useRedis } from '../../../support/fixture.ts';
import { named, Proxy } from '../../../support/proxy.ts';
import { keepingLogger } from '../../../support/quiet-logger.ts';
import { until } from '../../../support/until.ts';
import { testWorker } from '../../../support/worker.ts';

type Ending = (task: TaskContext, app: Celeriac) => unknown;

const server = useRedis();
const SERVICES = ['billing', 'mail'];
const LATER = { queue: 'later' };
const taskQueues = SERVICES.map((name) => ({ name, exchange: 'events', exchangeType: 'topic', routingKey: 'order.#' }));

/** Runs the services' jobs in turn. Deletions of marks are only recorded, as if both jobs had ended at the same time. */
async function runBoth(ending: Ending) {
  const url = server.freshDb();
  const [redis, proxy, deleted] = [testPort(url), await Proxy.start(url), [] as string[]];
  proxy.fail(
    (command) =>
      named('DEL')(command) && command.join().includes('sent:retry:') && deleted.push(...command.slice(1)) > 0,
  );
  const client = autoClose(new Celeriac('client', { brokerUrl: url, taskQueues }));
  await client.sendTask('order', { exchange: 'events', routingKey: 'order.placed' });
  for (const [index, name] of SERVICES.entries()) {
    const app = autoClose(new Celeriac(name, { brokerUrl: proxy.url, resultBackend: server.freshDb(), taskQueues }));
    app.configure({ logger: keepingLogger() });
    app.task('order', { bind: true, job: true }, async (task, retriedBy: string | null = null) => {
      if (retriedBy !== null) return redis.command('RPUSH', 'retries', `${name} from ${retriedBy}`);
      await task.step('work', () => null);
      throw await ending(task, app);
    });
    const nodename = `${name}@h`;
    await testWorker(app, {
      nodename,
      concurrency: 1,
      queues: app.queues.select({ nodename, include: [name] }),
    }).start();
    await until('the job to go on', () => deleted.length > index);
    await until('no message', async () => (await redis.command('EXISTS', name, 'unacked')) === 0);
  }
  return { redis, deleted };
}

test.each<[string, Ending]>([
  ['replacement by another task', (task, app) => task.replace(app.signature('ship', LATER))],
  ['replacement by a chain', (task, app) => task.replace(chain(app.signature('pack', LATER), app.signature('ship')))],
  ['replacement by its own task', (task, app) => task.replace(app.signature('order', LATER))],
  ['retry with a queue', (task) => task.retry(LATER)],
])('each job sends its %s, and deletes its own mark', async (_, ending) => {
  const { redis, deleted } = await runBoth(ending);
  expect(await redis.command('LLEN', 'later')).toBe(2);
  expect(((await redis.command('KEYS', 'celeriac:sent:retry:*')) as string[]).toSorted()).toEqual(deleted);
});

test("only the first job's retry goes back through the exchange, to both queues", async () => {
  const { redis } = await runBoth((task, app) => task.retry({ args: [app.name], countdown: 0, checkpoint: 'keep' }));
  await until('both retries', async () => Number(await redis.command('LLEN', 'retries')) >= 2);
  await until('no message', async () => (await redis.command('EXISTS', ...SERVICES, 'unacked')) === 0);
  expect(await redis.command('LRANGE', 'retries', 0, -1)).toEqual(['billing from billing', 'mail from billing']);
});

test('each job sends its replacement if that goes to several queues too', async () => {
  const [keys, queues] = [new BrokerKeys(), ['shipping', 'audit']];
  const bindings = queues.map((queue) => ['paid', '', queue].join(keys.separator));
  const { redis } = await runBoth(async (task, app) => {
    await app.broker.command('SADD', keys.binding('payments'), ...bindings);
    return task.replace(app.signature('ship', { exchange: 'payments', routingKey: 'paid' }));
  });
  expect(await Promise.all(queues.map((queue) => redis.command('LLEN', queue)))).toEqual([2, 2]);
});
