/** A beat that answers `celery inspect ping`, for health checks. */
import { beforeEach, expect, test } from '@jest/globals';
import type { Scheduler } from '../../../src/beat/scheduler.ts';
import { Beat } from '../../../src/beat/service.ts';
import { Celeriac } from '../../../src/app/app.ts';
import { autoClose, onCleanup, useRedis } from '../../support/fixture.ts';
import { named, Proxy } from '../../support/proxy.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';

const server = useRedis();
let log: string[];
let asker: Celeriac;
let beat: Beat;
let app: Celeriac;
/** The scheduler's current tick. It finishes when the test resolves it. */
let look: PromiseWithResolvers<number> | undefined;

const scheduler: Scheduler = {
  displayName: 'test',
  info: '',
  maxIntervalSeconds: 300,
  open: () => Promise.resolve(),
  tick: () => {
    look = Promise.withResolvers<number>();
    return look.promise;
  },
  close: () => Promise.resolve(),
};

const ping = (timeout: number): Promise<unknown> => asker.control.inspect({ timeout, limit: 1 }).ping();

beforeEach(() => {
  log = [];
  const url = server.freshDb();
  asker = autoClose(new Celeriac('asker', { brokerUrl: url }));
  app = autoClose(new Celeriac('beat', { brokerUrl: url, beat_remote_control_max_tick_age: 0.5 }));
  app.configure({ logger: keepingLogger(log) });
  beat = autoClose(new Beat(app, scheduler, { nodename: 'celerybeat@h' }));
  void beat.run();
  onCleanup(() => look?.resolve(300));
});

test('a healthy beat replies to ping, but not to inspect active', async () => {
  const looking = setInterval(() => look?.resolve(0), 20);
  onCleanup(() => clearInterval(looking));
  // After a stall, the last tick is too old for a reply.
  let reply: unknown;
  await until('a reply', async () => (reply = await ping(1)) !== null);
  expect(reply).toEqual({ 'celerybeat@h': { ok: 'pong' } });
  expect(await asker.control.inspect({ timeout: 0.2 }).active()).toBeNull();
});

test('a beat whose scheduler is stuck stops replying to ping, and logs why', async () => {
  await until('the standstill is told of', async () => {
    await ping(0.1);
    return log.some((line) =>
      /not replying to ping: due tasks have not been checked for [\d.]+ s \(limit: 0\.5 s\)/u.test(line),
    );
  });
  expect(await ping(0.2)).toBeNull();
});

test('a beat that Redis does not let subscribe logs the reason once, and replies when Redis accepts it', async () => {
  const proxy = await Proxy.start(server.freshDb());
  let refusals = 0;
  proxy.fail((command) => named('SUBSCRIBE')(command) && (refusals += 1) <= 2);
  const refused = autoClose(new Celeriac('beat', { brokerUrl: proxy.url }));
  refused.configure({ logger: keepingLogger(log) });
  const idle = { ...scheduler, tick: () => Promise.resolve(300) };
  void autoClose(new Beat(refused, idle, { nodename: 'celerybeat@refused' })).run();
  await until('the third attempt', () => refusals > 2);
  await until('a reply', async () => (await refused.control.inspect({ timeout: 1, limit: 1 }).ping()) !== null);
  expect(log.filter((line) => line.includes('remote control'))).toEqual([
    expect.stringMatching(/^WARNING beat: remote control is not available, retrying: .*refused by the test/u),
  ]);
});
