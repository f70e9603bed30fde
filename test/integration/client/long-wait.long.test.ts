/** A `get()` that has waited ten seconds warns if its task went to a queue that no worker consumes. */
import { expect, test } from '@jest/globals';
import { Celeriac, chain, chord, group } from '../../../src/index.ts';
import { startTestWorker } from '../../../src/testing/index.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';

const server = useRedis();

test('a long wait warns once for each queue without a worker, and not for a backlog or a taken task', async () => {
  const url = server.freshDb();
  const served = autoClose(new Celeriac('shop', { brokerUrl: url, resultBackend: url }));
  served.task('add', () => 1);
  autoClose(await startTestWorker(served));
  await served.control.pauseQueue('celery');

  const lines: string[] = [];
  const app = autoClose(new Celeriac('shop', { brokerUrl: url, resultBackend: url }));
  app.configure({ logger: keepingLogger(lines) });
  const add = (queue: string) => app.signature('add', { queue });
  const results = [
    await add('celery').delay(),
    await add('taken').delay(),
    await add('single').delay(),
    await add('single').delay(),
    await group(add('members'), add('members')).delay(),
    await chain(add('first'), add('celery')).delay(),
    await chord([add('header'), add('header')], add('celery')).delay(),
  ];
  await app.broker.command('DEL', 'taken');
  const stop = new AbortController();
  const waits = Promise.allSettled(results.map((result) => result.get({ signal: stop.signal })));
  const warnings = (): string[] => lines.filter((line) => line.startsWith('WARNING')).sort();
  await until('the warnings', () => warnings().length >= 4, 60_000);
  // This wait causes another check of a queue that has had its warning.
  await expect(results[2]?.get({ timeout: 12 })).rejects.toThrow('it waits in queue single');
  stop.abort();
  await waits;
  expect(warnings()).toEqual(
    ['first', 'header', 'members', 'single'].map(
      (queue) =>
        `WARNING get() is still waiting: task add was sent to queue "${queue}", which no responding worker consumes. If none is running, start one: celeriac worker -Q ${queue}`,
    ),
  );
}, 120_000);
