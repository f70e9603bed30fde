/** Random canvases produce the same results, whether Celery 5.7, Celery 5.6 or celeriac builds them or runs them. */
import { beforeAll, expect, test } from '@jest/globals';
import { Celeriac } from '../../../src/index.ts';
import { resultFromTuple } from '../../../src/results/read-tuple.ts';
import { startTestWorker } from '../../../src/testing/index.ts';
import { isSentOtherwise, sentByCelery } from '../../support/canvas-answers.ts';
import { build, canvasCases, send, type CanvasCase } from '../../support/canvas-specs.ts';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { findPython, startPythonWorker, type CeleryVersion } from '../../support/processes.ts';

const SEED = Number(process.env['CANVAS_SEED'] ?? 20261217);
const COUNT = 25;
const QUEUES = ['celery', 'b', 'q2', 'q3'];
const TIMEOUT = { timeout: 30 };

const server = useRedis();
let cases: readonly CanvasCase[];
let expected: readonly unknown[];

/** Builds and runs the canvases with celeriac alone, to get the expected results. */
beforeAll(async () => {
  // A task that is a group of chunks has a result that Celery itself cannot store.
  const some = (await canvasCases(COUNT * 3, SEED))
    .map(runnable)
    .filter((each) => !JSON.stringify(each).includes('"chunks"'));
  const theirs = await sentByCelery(findPython() as string, server.freshDb(), some);
  cases = some.filter((_, at) => theirs[at]?.error === undefined && !isSentOtherwise(theirs[at] ?? {})).slice(0, COUNT);
  expect(cases).toHaveLength(COUNT);
  const app = appOn(server.freshDb());
  autoClose(await startTestWorker(app, { concurrency: 4, queues: QUEUES }));
  expected = await resultsOf(app);
}, 120_000);

test.each<CeleryVersion>(['today', '5.6'])(
  'Celery (%s) returns the expected results for random canvases that celeriac builds',
  async (celery) => {
    if (findPython(celery) === undefined) return;
    const url = server.freshDb();
    await startPythonWorker(
      { broker: url },
      { celery, app: 'canvas_app', args: ['-P', 'threads', '-c', '4', '-Q', QUEUES.join(',')] },
    );
    expect(await resultsOf(appOn(url))).toEqual(expected);
  },
  120_000,
);

test.each<CeleryVersion>(['today', '5.6'])(
  'celeriac returns the expected results for random canvases that Celery (%s) builds',
  async (celery) => {
    const python = findPython(celery);
    if (python === undefined) return;
    const url = server.freshDb();
    const app = appOn(url);
    autoClose(await startTestWorker(app, { concurrency: 4, queues: QUEUES }));
    const sent = await sentByCelery(python, url, cases, { CANVAS_SEND_ONLY: '1' });
    // Celery 5.6 cannot build some of the canvases.
    const composed = sent.flatMap(({ error, result }, at) => (error === undefined ? [{ at, result }] : []));
    expect(composed.length).toBeGreaterThan(COUNT * 0.7);
    const results = composed.map(({ result }) => resultFromTuple(result, app.canvas.results).get(TIMEOUT));
    expect(await Promise.all(results)).toEqual(composed.map(({ at }) => expected[at]));
  },
  120_000,
);

function appOn(url: string): Celeriac {
  const app = autoClose(new Celeriac('canvas_app', { brokerUrl: url, resultBackend: url }));
  app.task('t.a', { params: ['*args', '**kwargs'] }, (args: unknown[]) => args);
  app.task('t.b', { params: ['*args', '**kwargs'], priority: 5, queue: 'b' }, (args: unknown[]) => args);
  return app;
}

async function resultsOf(app: Celeriac): Promise<unknown[]> {
  const sent = await Promise.all(cases.map((each) => send(app, build(app, each.spec), each)));
  return Promise.all(sent.map((result) => result.get(TIMEOUT)));
}

/** Removes unregistered tasks, ignored results, delays, and a task id that all cases would share. */
function runnable(each: CanvasCase): CanvasCase {
  const text = JSON.stringify(each, (name, value: unknown) =>
    ['countdown', 'ignore_result', 'task_id'].includes(name) ? undefined : value,
  );
  return JSON.parse(text.replaceAll('u.unknown', 't.a')) as CanvasCase;
}
