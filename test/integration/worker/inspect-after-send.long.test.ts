/** A worker lists a task that it has taken, although the command arrives before the message is reserved or parked. */
import { beforeEach, expect, test } from '@jest/globals';
import { TAKE } from '../../../src/broker/fetching/scripts.ts';
import { CLAIM, PARK } from '../../../src/broker/holding/scripts.ts';
import { Celeriac } from '../../../src/index.ts';
import { autoClose, onCleanup, useRedis } from '../../support/fixture.ts';
import { calls, Proxy } from '../../support/proxy.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';
import { testWorker } from '../../support/worker.ts';

const server = useRedis();
let proxy: Proxy;
let client: Celeriac;
let onCommand: () => void;

beforeEach(async () => {
  const url = server.freshDb();
  proxy = await Proxy.start(url);
  client = autoClose(new Celeriac('client', { brokerUrl: url, resultBackend: url }));
  const app = autoClose(new Celeriac('worker', { brokerUrl: proxy.url, resultBackend: url }));
  onCommand = () => undefined;
  const debug = (line: string): void => {
    if (/^pidbox received method (scheduled|reserved|query_task)/u.test(line)) onCommand();
  };
  app.configure({ logger: { ...keepingLogger(), debug } });
  app.task('plain', () => 1);
  app.task('unique', { unique: {} }, () => 1);
  app.task('job', { job: true }, () => 1);
  app.task('hourly', { unique: {}, rateLimit: '1/h' }, () => 1);
  await testWorker(app).start();
});

const inspect = () => client.control.inspect({ destination: ['test@h'], timeout: 60 });

/** Sends a task, and keeps it in transit until the worker has received a command. */
async function sendSlowly(name: string, countdown = 600): Promise<string> {
  // The first run loads code and scripts, which can take longer than a command waits.
  await (await client.sendTask(name)).get({ timeout: 60 });
  const taking = proxy.hold(
    'reply',
    (command, reply) => calls(CLAIM)(command) || (calls(TAKE)(command) && reply?.includes('"eta"') === true),
  );
  const { id } = await client.sendTask(name, { countdown });
  const held = await taking;
  onCommand = () => held.pass();
  return id;
}

test.each(['plain', 'unique', 'job'])('inspect scheduled lists a %s task that is still being parked', async (name) => {
  const id = await sendSlowly(name);
  expect(await inspect().scheduled()).toMatchObject({ 'test@h': [{ request: { id } }] });
});

test('inspect query_task finds a task that is still being parked', async () => {
  const id = await sendSlowly('plain');
  expect(await inspect().queryTask(id)).toMatchObject({ 'test@h': { [id]: ['scheduled', { id }] } });
});

test('inspect reserved lists a task that is still acquiring its unique key', async () => {
  const id = await sendSlowly('hourly', 0);
  expect(await inspect().reserved()).toMatchObject({ 'test@h': [{ id }] });
});

test('inspect query_task finds a task that is still acquiring its unique key', async () => {
  const id = await sendSlowly('hourly', 0);
  expect(await inspect().queryTask(id)).toMatchObject({ 'test@h': { [id]: ['reserved', { id }] } });
});

test('inspect scheduled replies although Redis keeps refusing to park a task', async () => {
  let refusals = 0;
  proxy.fail((command) => calls(PARK)(command) && ++refusals > 0);
  onCleanup(() => proxy.fail(null));
  await client.sendTask('plain', { countdown: 600 });
  await until('a refusal', () => refusals > 0);
  expect(await inspect().scheduled()).toEqual({ 'test@h': [] });
});
