/** While Redis refuses all writes, only the sends of a worker's tasks wait. */
import { beforeEach, describe, expect, jest, test } from '@jest/globals';
import { once } from 'node:events';
import { setImmediate } from 'node:timers/promises';
import { Celeriac, JobManager, signals } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { LimitTimers } from '../../../src/worker/pool/base/time-limits.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, onCleanup } from '../../support/fixture.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { startServer } from '../../support/redis.ts';
import { releaseTest } from '../../support/release-run.ts';
import { until } from '../../support/until.ts';
import { testWorker } from '../../support/worker.ts';

const REFUSED = { status: 'rejected', reason: { reply: 'NOREPLICAS' } };
let redis: RedisPort;
let app: Celeriac;
let lines: string[];

beforeEach(async () => {
  const [broker, results] = [await startServer(), await startServer()];
  [redis, lines] = [testPort(broker.url), []];
  app = autoClose(new Celeriac('shop', { brokerUrl: broker.url, resultBackend: results.url }));
  app.configure({ logger: keepingLogger(lines) });
  app.task('unique', { unique: { by: '0' } }, (key: string) => key);
});

const refuse = () => redis.command('CONFIG', 'SET', 'min-replicas-to-write', 1);
const accept = () => redis.command('CONFIG', 'SET', 'min-replicas-to-write', 0);
const send = (number: number, options = {}) => app.sendTask('change', { args: [number], queue: 'other', ...options });
const sendsWait = () => until('a send to wait', () => lines.some((line) => line.includes('refuses all writes')));
const sendEachKind = () =>
  Promise.allSettled([
    send(0),
    send(0, { debounce: { key: 'k', wait: 60 } }),
    app.sendTask('unique', { args: ['k'], queue: 'other' }),
    autoClose(new JobManager(app)).createJob('change', { queue: 'other' }),
  ]);

async function queuedNumbers(): Promise<number[]> {
  const messages = (await redis.command('LRANGE', 'other', 0, -1)) as string[];
  return messages.toReversed().map((text) => Number(/"argsrepr": "\D(\d+)/u.exec(text)?.[1]));
}

async function runInTask(handler: () => Promise<unknown>) {
  const task = app.task('sends', () => handler().then(() => null));
  await testWorker(app).start();
  onCleanup(accept);
  return task.delay();
}

describe.each([
  ['has been declared', true],
  ['is new', false],
])('if the queue %s', (_, isDeclared) => {
  const declareAndRefuse = async (): Promise<void> => {
    if (isDeclared) await send(0).then(() => redis.command('DEL', 'other'));
    await refuse();
  };

  test('a client gets the error', async () => {
    await declareAndRefuse();
    expect(await sendEachKind()).toMatchObject([REFUSED, REFUSED, REFUSED, REFUSED]);
  });

  test("a program that hosts a worker gets the error, while its task's send waits", async () => {
    const result = await runInTask(() => declareAndRefuse().then(() => send(1)));
    await sendsWait();
    expect(await sendEachKind()).toMatchObject([REFUSED, REFUSED, REFUSED, REFUSED]);
    await accept();
    await result.get();
    expect(await queuedNumbers()).toEqual([1]);
  });

  test('later sends do not overtake those that wait', async () => {
    const sends: Promise<unknown>[] = [];
    const sendUntil = async (isDone: () => boolean): Promise<void> => {
      while (!isDone()) {
        sends.push(send(sends.length));
        await redis.command('ECHO', 'a round trip');
      }
    };
    const result = await runInTask(async () => {
      await declareAndRefuse();
      await sendUntil(() => sends.length === 20);
      await sendsWait();
      await accept();
      let isReleased = false;
      void sends.at(-1)?.then(() => (isReleased = true));
      await sendUntil(() => isReleased);
      await Promise.all(sends);
    });
    await result.get();
    expect(await queuedNumbers()).toEqual([...sends.keys()]);
  });
});

describe('a replacement that waits beyond the hard time limit', () => {
  /** Keeps time limits from firing until `ready` resolves. They still count from the start of their runs. */
  function holdLimits(ready: Promise<unknown>): void {
    // oxlint-disable-next-line typescript/unbound-method -- it is called with its instance below
    const { set } = LimitTimers.prototype;
    const spy = jest.spyOn(LimitTimers.prototype, 'set').mockImplementation(function (this: LimitTimers, limits) {
      void ready.then(() => set.call(this, limits));
    });
    onCleanup(() => spy.mockRestore());
  }

  /** Returns after the outage. */
  async function replaceInOutage(afterwards: () => unknown) {
    const outage = Promise.withResolvers<undefined>();
    // The replacement begins its send in the tick of the outage.
    holdLimits(outage.promise.then(() => setImmediate()));
    const next = app.task('next', () => 'done');
    const replaces = app.task('replaces', { bind: true, timeLimit: 2 }, (task) =>
      outage.promise.then(() => task.replace(next.s())).finally(afterwards),
    );
    // This starts later with the same limit, so its failure shows that the first one's has passed.
    const hangs = app.task('hangs', { bind: true, timeLimit: 2 }, async ({ signal }) => {
      await refuse().then(() => outage.resolve(undefined));
      await once(signal, 'abort');
    });
    await testWorker(app).start();
    onCleanup(accept);
    const result = await replaces.applyAsync({ linkError: app.signature('undo', { queue: 'errbacks' }) });
    await expect((await hangs.delay()).get()).rejects.toThrow('TimeLimitExceeded');
    await accept();
    return result;
  }

  test('goes on, and its task does not fail', async () => {
    const result = await replaceInOutage(() => undefined);
    expect(await result.get()).toBe('done');
    expect(await redis.command('LLEN', 'errbacks')).toBe(0);
    expect(lines.filter((line) => line.includes('exceeded for replaces'))).toEqual([]);
  });

  releaseTest('leaves the limit in force for a receiver that follows the wait', async () => {
    const hasTimedOut = () => lines.some((line) => line.includes('exceeded for replaces'));
    const receiver = ({ sender }: { sender: unknown }) => sender === 'next' && until('the limit', hasTimedOut);
    signals.afterTaskPublish.connect(receiver);
    onCleanup(() => signals.afterTaskPublish.disconnect(receiver));
    await replaceInOutage(() => undefined);
    await until('the limit', hasTimedOut, 30_000);
    expect(lines.filter((line) => line.includes('exceeded for replaces'))).toHaveLength(1);
  });

  releaseTest('leaves the limit in force for the rest of the handler', async () => {
    const hasTimedOut = () => lines.some((line) => line.includes('exceeded for replaces'));
    await replaceInOutage(() => until('the limit', hasTimedOut));
    await until('the limit', hasTimedOut);
    expect(lines.filter((line) => line.includes('exceeded for replaces'))).toHaveLength(1);
  });
});
