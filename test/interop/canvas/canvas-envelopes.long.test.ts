/**
 * Builds random canvases in Python and in TypeScript. Both must produce the same JSON before and after freezing, the
 * same messages, the same data in Redis and the same result tree.
 */
import { beforeAll, expect, test } from '@jest/globals';
import { Celeriac } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { normalised, isSentOtherwise, sentByCelery, sentByUs } from '../../support/canvas-answers.ts';
import { canvasCases } from '../../support/canvas-specs.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { findPython } from '../../support/processes.ts';

const SEED = Number(process.env['CANVAS_SEED'] ?? 20261122);
const COUNT = Number(process.env['CANVAS_CASES'] ?? 200);

const server = useRedis();
let redis: RedisPort;
let app: Celeriac;

beforeAll(() => {
  const url = server.freshDb();
  redis = testPort(url);
  app = autoClose(new Celeriac('canvas_app', { brokerUrl: url, resultBackend: url }));
  app.task('t.a', { params: ['*args', '**kwargs'] }, (args: unknown[]) => args);
  app.task('t.b', { params: ['*args', '**kwargs'], priority: 5, queue: 'b' }, (args: unknown[]) => args);
});

test('celeriac builds and sends random canvases exactly as Celery does', async () => {
  // Generate extra cases, because Celery fails on some, and those cannot be compared.
  const cases = await canvasCases(Math.ceil(COUNT * 1.3), SEED);
  const theirs = await sentByCelery(findPython() as string, server.freshDb(), cases);
  const comparable = cases
    .map((each, index) => ({ each, index, expected: theirs[index] ?? { error: 'no answer' } }))
    .filter(({ expected }) => expected.error === undefined && !isSentOtherwise(expected));
  expect(comparable.length).toBeGreaterThanOrEqual(COUNT);
  for (const { each, index, expected } of comparable.slice(0, COUNT)) {
    const what = `case ${index} of seed ${SEED}: ${JSON.stringify(each)}`;
    const ours = await sentByUs(app, redis, each).catch((error: unknown) => {
      throw new Error(what, { cause: error });
    });
    expect([what, normalised(ours)]).toEqual([what, normalised(expected)]);
  }
}, 120_000);
