/** Many ordered tasks on several worker processes, which are killed, stopped and replaced meanwhile. */
import { beforeAll, expect, test } from '@jest/globals';
import { join } from 'node:path';
import { Celeriac } from '../../../../src/index.ts';
import { testPort } from '../../../support/channel.ts';
import { autoClose, tempFolder, useRedis } from '../../../support/fixture.ts';
import { startWorker, type RunningWorker } from '../../../support/processes.ts';
import { startsByDocument, upTo } from '../../../support/starts.ts';
import { until } from '../../../support/until.ts';

const APP = join(import.meta.dirname, '..', '..', '..', 'fixtures', 'apps', 'ordered.mjs');
const [DOCUMENTS, VERSIONS, ROUNDS, BURST] = [20, 250, 5, 5];
const isRetried = (doc: number, version: number): boolean => (version + doc) % 61 === 0;
const server = useRedis();
let folder: string;

beforeAll(() => {
  folder = tempFolder();
});

test('5,000 keepOrder tasks on 20 keys start in order while three workers are killed and replaced', async () => {
  const url = server.freshDb();
  const client = autoClose(new Celeriac('client', { brokerUrl: url }));
  const [redis, starts] = [testPort(url), join(folder, 'starts')];
  let started = 0;
  const start = (): Promise<RunningWorker> =>
    startWorker({ broker: url }, { app: APP, args: ['-n', `w${(started += 1)}@h`, '-c', '8', '--without-mingle'] });
  const isDrained = async (): Promise<boolean> => (await redis.command('EXISTS', 'unacked', 'celery')) === 0;
  const workers = await Promise.all([start(), start(), start()]);
  const perRound = VERSIONS / ROUNDS;
  for (const round of upTo(ROUNDS)) {
    const victim = workers.shift() as RunningWorker;
    let ended: Promise<unknown> | undefined;
    // Tasks of one key follow each other in the queue, so that different workers take them at the same time. A worker
    // ends in the middle of the sending, while it has messages in every stage.
    for (const doc of upTo(DOCUMENTS)) {
      if (doc === DOCUMENTS / 2) ended = round === 2 ? victim.stop() : victim.kill();
      const send = (version: number): Promise<unknown> => {
        const plan = isRetried(doc, version) ? { retryIn: doc % 2 === 0 ? 0 : 0.05 } : {};
        return client.sendTask('change', { args: [starts, `d${doc}`, version, plan], ignoreResult: true });
      };
      // One connection sends in the order of the calls.
      for (let first = round * perRound; first < (round + 1) * perRound; first += BURST)
        await Promise.all(upTo(BURST).map((i) => send(first + i)));
    }
    await ended;
    workers.push(await start());
    await until('the round to be done', isDrained);
  }
  const found = startsByDocument(starts);
  for (const doc of upTo(DOCUMENTS)) {
    // If a worker dies between sending a retry and its ack, the retry finishes the task and the first attempt is
    // delivered again later. No other task may start a second time after a later one.
    const isRepeat = (version: number, i: number, all: number[]): boolean =>
      isRetried(doc, version) && all.indexOf(version) < i;
    expect(found[`d${doc}`]?.filter((...each) => !isRepeat(...each))).toEqual(upTo(VERSIONS));
  }
  expect(await redis.command('EXISTS', 'celeriac:unsorted:celery', 'celeriac:quarantine')).toBe(0);
}, 240_000);
