/**
 * Canvases from a Python producer, run by Python and celeriac workers together. The worker that finishes the last part
 * continues the canvas.
 */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { autoClose, useRedis } from '../../support/fixture.ts';
import { python, startPythonWorker, startWorker } from '../../support/processes.ts';

const server = useRedis();

const imports = 'from celery import chain, chord, group\n';

/** Canvases and their expected results, which are the same for any mix of workers. */
const canvases: [what: string, program: string, result: unknown][] = [
  ['a chain that contains a group', 'chain(add.s(1, 1), group(add.s(1), add.s(2)), echo.s())()', [3, 4]],
  [
    'a chord with 30 ordered header tasks',
    'chord([add.s(i, i) for i in range(30)])(echo.s())',
    [...Array(30).keys()].map((i) => 2 * i),
  ],
  [
    'a chord within the header of a chord',
    'chord([chord([add.s(1, 1), add.s(2, 2)], echo.s()), add.s(3, 3)])(echo.s())',
    [[2, 4], 6],
  ],
  [
    'a chord with chains in its header and body',
    'chord([chain(add.s(1, 1), add.s(2)), add.s(3, 3)], chain(echo.s(), echo.s()))()',
    [4, 6],
  ],
  ['a chord in a chain', 'chain(add.s(1, 1), chord([add.s(1), add.s(2)], echo.s()), echo.s())()', [3, 4]],
];

async function run(url: string, program: string): Promise<unknown> {
  return python({ broker: url }, `${imports}print(json.dumps((${program}).get(timeout=60)))`);
}

describe('a Python worker and a celeriac worker on one queue', () => {
  let url: string;

  beforeAll(async () => {
    url = server.freshDb();
    await Promise.all([startWorker({ broker: url }, { args: ['-c', '1'] }), startPythonWorker({ broker: url })]);
  });

  test.each(canvases)('%s returns the expected result', async (_, program, result) => {
    expect(await run(url, program)).toEqual(result);
  });

  test("a chord's header runs on both workers, and its body receives all results", async () => {
    const program = `
names = []
# Repeat, because one worker may run the whole header while the other is stalled.
while len(set(names)) < 2: names = chord([who.s() for i in range(60)])(echo.s()).get(timeout=60)
print(json.dumps(names))`;
    const names = (await python({ broker: url }, imports + program)) as string[];
    expect(names).toHaveLength(60);
    expect(new Set(names.map((name) => name.split('@')[0]))).toEqual(new Set(['node', 'python']));
  });

  test("a failed header task fails the chord's body, whichever worker finishes last", async () => {
    const program = `
import time
told = []
for i in range(6):
    result = chord([add.s(1, 1), fail.s('no'), add.s(2, 2)])(echo.s())
    until = time.monotonic() + 60
    while app.backend.get_task_meta(result.id)['status'] == 'PENDING' and time.monotonic() < until:
        time.sleep(0.05)
    meta = app.backend.get_task_meta(result.id)
    told.append([meta['status'], type(meta['result']).__name__])
print(json.dumps(told))`;
    expect(await python({ broker: url }, imports + program)).toEqual(Array(6).fill(['FAILURE', 'ChordError']));
  });
});

describe('a celeriac worker with the prefork pool', () => {
  let url: string;

  beforeAll(async () => {
    url = server.freshDb();
    autoClose(await startWorker({ broker: url }, { args: ['-P', 'prefork', '-c', '2'] }));
  });

  test.each(canvases)('%s returns the expected result', async (_, program, result) => {
    expect(await run(url, program)).toEqual(result);
  });
});
