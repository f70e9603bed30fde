/** The commands that talk to a running worker. */
import { beforeAll, expect, jest, test } from '@jest/globals';
import { PassThrough } from 'node:stream';
import type { ReadStream, WriteStream } from 'node:tty';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { JOIN } from '../../../src/broker/leases/scripts.ts';
import { EventView } from '../../../src/cli/events/event-view.ts';
import { CoreControl } from '../../../src/client/control/control.ts';
import { Celeriac } from '../../../src/index.ts';
import { autoClose, onCleanup, useRedis } from '../../support/fixture.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';
import { testWorker } from '../../support/worker.ts';
import { runCommand } from './run-command.ts';

const server = useRedis();
const TO_WORKER = ['-d', 'test@h', '-t', '60'];
let url: string;
let app: Celeriac;

beforeAll(async () => {
  url = server.freshDb();
  // A round of recovery would remove the members that a test sets up.
  const settings = { workerSendTaskEvents: true, celeriacRecoveryInterval: 600 };
  app = autoClose(new Celeriac('shop', { brokerUrl: url, resultBackend: url, ...settings }));
  app.configure({ logger: keepingLogger() });
  app.task('mails.send', () => 'sent');
  await testWorker(app).start();
});

const inspect = async (...args: string[]): Promise<string> =>
  (await runCommand(url, 'inspect', ...args, ...TO_WORKER)).stdout;

test('control sends whole numbers and fractions as numbers', async () => {
  await runCommand(url, 'control', 'time_limit', 'mails.send', '90.5', '120', ...TO_WORKER);
  expect(await inspect('registered', 'soft_time_limit', 'time_limit')).toMatch(
    /mails\.send \[soft_time_limit=90\.5 time_limit=120(?:\.0)?\]/u,
  );
  await runCommand(url, 'control', 'pool_grow', '+3', ...TO_WORKER);
  expect(await inspect('stats')).toContain('"max-concurrency": 5');
});

test("recover --orphans removes a dead worker's mailbox, and keeps those of workers that reply or may be reconnecting", async () => {
  const keys = new BrokerKeys();
  const mailboxes = keys.binding('celery.pidbox');
  const [live] = (await app.broker.command('SMEMBERS', mailboxes)) as [string];
  const [dead, silent] = [live.replace('test@h', 'dead@h'), live.replace('test@h', 'silent@h')];
  await app.broker.command('SADD', mailboxes, dead, silent);
  // Two workers fell silent together and one has just returned, so the other may be about to.
  const join = (node: string) => JOIN.run(app.broker, keys, { instance: node, queues: [] }, 600, { node });
  for (const node of ['silent@h', 'back@h']) {
    await join(node);
    await app.broker.command('HINCRBY', keys.member(node), 'renewed', -1000);
  }
  await app.broker.command('ZINCRBY', keys.members, -1000, 'back@h');
  await join('back@h');
  await app.broker.command('ZINCRBY', keys.members, -1000, 'silent@h');
  // The command allows two seconds for the worker's reply, which a busy machine can exceed.
  const ping = jest.spyOn(CoreControl.prototype, 'ping').mockImplementation(function (this: CoreControl) {
    return this.broadcast('ping', {}, { reply: true, limit: 1, timeout: 60 });
  });
  onCleanup(() => ping.mockRestore());

  expect((await runCommand(url, 'recover', '--orphans', '--wait', '0.01')).stdout).toBe(
    'dead@h.celery.pidbox: mailbox of a worker that does not reply\n1 orphan removed.\n',
  );
  expect(await app.broker.command('SMISMEMBER', mailboxes, live, silent, dead)).toEqual([1, 1, 0]);
});

test('the live view of events sets the rate limit that is typed, and shows why a command was not sent', async () => {
  let screen = '';
  const input = Object.assign(new PassThrough(), { setRawMode: () => undefined });
  const output = Object.assign(new PassThrough(), { columns: 120, rows: 24 });
  output.on('data', (frame: Buffer) => (screen = String(frame)));
  const shows = (text: string): Promise<void> => until(`the view to show "${text}"`, () => screen.includes(text));
  const terminal = { input: input as unknown as ReadStream, output: output as unknown as WriteStream };
  const running = new EventView({ app, ...terminal, hasColor: false }).run();
  onCleanup(() => {
    input.write('\x03');
    return running;
  });
  await shows('Keys:');
  await app.sendTask('mails.send');
  await shows('SUCCESS');

  input.write('jl9');
  await shows('New rate limit: 9 ');
  input.write('\x1b');
  await shows('Keys:');
  // At the prompt, q is text and does not quit.
  input.write('l10/q\x7fm');
  await shows('New rate limit: 10/m ');
  input.write('\r');
  await until('the limit', async () => (await inspect('registered', 'rate_limit')).includes('[rate_limit=10/m]'));
  await until('the replies', () => screen.includes('Replies of the workers') && !screen.includes('Waiting'));

  jest.spyOn(app.control, 'revoke').mockRejectedValueOnce(new Error('Redis refused the command'));
  input.write(' c');
  await shows('Redis refused the command');
});

test('the live view of events ends on SIGINT, and outlives a repeated signal', async () => {
  const input = Object.assign(new PassThrough(), { setRawMode: () => undefined }) as unknown as ReadStream;
  const output = Object.assign(new PassThrough(), { columns: 120, rows: 24 }) as unknown as WriteStream;
  const running = new EventView({ app, input, output, hasColor: false }).run();
  await until('the view to open', () => input.listenerCount('keypress') > 0);
  // Without a listener, a signal kills the process.
  expect([process.emit('SIGINT'), process.emit('SIGINT')]).toEqual([true, true]);
  await running;
});
