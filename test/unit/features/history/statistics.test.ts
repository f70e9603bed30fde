import { describe, expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import { originOf } from '../../../../src/features/history/error-origin.ts';
import { groupFailures, groupIdOf } from '../../../../src/features/history/error-groups.ts';
import { matcherOf } from '../../../../src/features/history/query.ts';
import { applyChange, type Change, type TaskFacts, type TaskRecord } from '../../../../src/features/history/record.ts';
import { FLOW, ratesOf } from '../../../../src/features/history/statistics/flow.ts';
import * as histograms from '../../../../src/features/history/statistics/histogram.ts';
import { pack, unpack, type NamedRow } from '../../../../src/features/history/statistics/packing.ts';
import { addEncoded, countRun, RUNS_BY_NAME } from '../../../../src/features/history/statistics/runs.ts';
import { Tracker, type Occurrence } from '../../../../src/features/history/tracker.ts';

test('a quantile of merged histograms is within the stated accuracy', async () => {
  const durations = fc.array(fc.double({ min: 0.001, max: 1e6, noNaN: true }), { minLength: 1 });
  await fc.assert(
    fc.property(durations, fc.constantFrom(0.5, 0.95), (values, share) => {
      const halves: histograms.Histogram[] = [0, 1].map(() => ({ first: 0, counts: [] }));
      const [sum, other] = halves as [histograms.Histogram, histograms.Histogram];
      for (const [at, value] of values.entries()) histograms.addDuration(at % 2 === 0 ? sum : other, value);
      histograms.addHistogram(sum, other);
      const found = histograms.quantile(sum, share);
      const exact = values.toSorted((a, b) => a - b)[Math.ceil(share * values.length) - 1] ?? NaN;
      expect(Math.abs(Number(found) / exact - 1)).toBeLessThanOrEqual(histograms.ACCURACY + 1e-9);
    }),
    { seed: 48 },
  );
});

test('statistics rows with any names and integers are unchanged after encoding and decoding', async () => {
  const numbers = fc.array(fc.integer({ min: -(2 ** 51), max: 2 ** 51 }));
  await fc.assert(
    fc.property(fc.array(fc.record({ name: fc.string({ unit: 'binary' }), numbers })), (rows) => {
      const unpacked: NamedRow[] = [];
      unpack(pack(rows), (name, values) => unpacked.push({ name, numbers: [...values] }));
      expect(unpacked).toMatchObject(rows);
    }),
    { seed: 48 },
  );
});

test('adding encoded rows gives the same sum as adding the rows', async () => {
  const kind = fc.constantFrom('started', 'succeeded', 'failed', 'retried', 'waited');
  const runs = fc.array(fc.record({ kind, seconds: fc.double({ min: 0, max: 1e5, noNaN: true }) }));
  await fc.assert(
    fc.property(fc.array(runs), (buckets) => {
      const [sum, encodedSum] = [RUNS_BY_NAME.empty(), [] as number[]];
      for (const occurrences of buckets) {
        const row = RUNS_BY_NAME.empty();
        for (const occurrence of occurrences) countRun(row, occurrence as Occurrence);
        RUNS_BY_NAME.add(sum, row);
        addEncoded(encodedSum, Float64Array.from(RUNS_BY_NAME.encode(row)));
      }
      expect(RUNS_BY_NAME.decode(encodedSum)).toEqual(sum);
    }),
    { seed: 48 },
  );
});

describe("a task's queue wait time", () => {
  const eta = new Date(15_000).toISOString();
  const sent = (atMs: number, facts: TaskFacts = {}): Change => ['a', 'PENDING', atMs, 'client', facts];
  const received = (atMs: number, facts: TaskFacts = {}): Change => ['a', 'RECEIVED', atMs, 'w', facts];
  const step = (state: Change[1], atMs: number): Change => ['a', state, atMs, 'w'];
  const started = step('STARTED', 20_000);

  test.each<[string, Change[], number[]]>([
    ['is unknown if there is no send time', [received(19_000), started], []],
    ['counts from the sent event', [sent(10_000), received(19_000), started], [10]],
    ['counts from a sent event that comes late', [received(19_000), started, sent(10_000)], [10]],
    [
      'is counted once if two events report the send time',
      [received(19_000, { sentAtMs: 10_000 }), started, sent(10_000)],
      [10],
    ],
    [
      'counts from a sent event that comes after the success',
      [received(19_000), started, step('SUCCESS', 20_001), sent(10_000)],
      [10],
    ],
    ['includes the time before a requeue', [sent(10_000), received(11_000), received(19_000), started], [10]],
    ["is zero if the sender's clock is slightly ahead", [sent(20_100), received(19_999), started], [0]],
    ['is not taken from the sent event of its retry', [received(19_000), started, sent(20_100, { retries: 1 })], []],
    [
      'is known if the sent event of its retry overtakes the start',
      [sent(10_000), received(19_000), sent(20_005, { retries: 1 }), started],
      [10],
    ],
    ['counts from an ETA that was still ahead', [received(1000, { eta }), started], [5]],
    ['is not known from an ETA that had passed', [received(19_000, { eta }), started], []],
    ["is not known if the sender's clock is ahead", [sent(90_000), received(19_000), started], []],
    [
      'is not inherited by a retry',
      [
        sent(10_000),
        received(19_000),
        started,
        step('RETRY', 21_000),
        received(50_000, { retries: 1 }),
        step('STARTED', 50_000),
      ],
      [10],
    ],
    [
      'is not inherited by a rerun',
      [
        received(19_000, { sentAtMs: 10_000 }),
        started,
        step('FAILURE', 21_000),
        sent(10_000),
        received(50_000),
        step('STARTED', 50_000),
      ],
      [10],
    ],
  ])('%s', (_name, changes, waits) => {
    expect(waitsIn(changes.map((change) => [change]))).toEqual(waits);
    expect(waitsIn([changes])).toEqual(waits);
  });

  test('is counted at the time of the start, even if the sent event comes last', () => {
    const { occurrences } = new Tracker(() => undefined).observe([received(19_000), started, sent(10_000)], 100_000);
    expect(occurrences).toMatchObject([
      { kind: 'started', atMs: 20_000 },
      { kind: 'waited', atMs: 20_000 },
    ]);
  });

  function waitsIn(batches: Change[][]): number[] {
    const tracker = new Tracker(() => undefined);
    const occurrences = batches.flatMap((batch) => tracker.observe(batch, 100_000).occurrences);
    return occurrences.flatMap(({ kind, seconds = NaN }) => (kind === 'waited' ? seconds : []));
  }

  /** Returns every order of arrival in which each sender's events keep their own order. */
  function arrivals(senders: Change[][]): Change[][] {
    const orders = senders.flatMap(([first, ...rest], at) =>
      first === undefined ? [] : arrivals(senders.with(at, rest)).map((order) => [first, ...order]),
    );
    return orders.length === 0 ? [[]] : orders;
  }

  test.each([
    ['retry', 'with', { retries: 1 }],
    ['retry', 'without', { retries: 1 }],
    ['snooze', 'with', {}],
    ['snooze', 'without', {}],
  ])('is known for an immediate %s on another worker, %s sent events, in any order', (_kind, sentEvents, facts) => {
    const next = { ...facts, eta: new Date(21_000).toISOString() };
    const senders: Change[][] = [
      [received(19_000, { sentAtMs: 10_000 }), started, received(21_002, next), step('RETRY', 21_003)],
      [
        ['a', 'STARTED', 21_500, 'other'],
        ['a', 'SUCCESS', 21_600, 'other'],
      ],
      sentEvents === 'with' ? [sent(21_000, next)] : [],
    ];
    for (const order of arrivals(senders)) {
      expect({ order, waits: waitsIn([order]).sort((a, b) => b - a) }).toEqual({ order, waits: [10, 0.5] });
      // Across batches, a start that overtakes the one before it is taken for the first.
      const singly = waitsIn(order.map((change) => [change]));
      expect({ order, singly }).toEqual({
        order,
        singly: order[1] === started ? [10, 0.5] : [expect.any(Number), expect.any(Number)],
      });
    }
  });

  test('is still measured if another manager takes over before the task starts', () => {
    const recorded = applyChange(undefined, sent(10_000, { name: 'mail' }));
    const { occurrences } = new Tracker(() => recorded).observe([received(19_000), started], 20_000);
    expect(occurrences.at(-1)).toMatchObject({ kind: 'waited', seconds: 10, task: { name: 'mail' } });
    expect(recorded.steps).toHaveLength(1);
  });
});

describe('the origin of an error', () => {
  const python = (...frames: string[]): string =>
    `Traceback (most recent call last):\n${frames.map((frame) => `  File ${frame}\n    code()\n`).join('')}KeyError: 1\n`;
  const node = (...frames: string[]): string => `Error: no\n${frames.map((frame) => `    at ${frame}`).join('\n')}`;
  const trace = '"/venv/lib/python3.12/site-packages/celery/app/trace.py", line 4, in trace_task';
  const library = '"/venv/lib/python3.12/site-packages/requests/api.py", line 5, in get';

  test.each([
    [
      python(
        trace,
        '"/srv/shop/tasks.py", line 7, in charge',
        '"/srv/shop/bank.py", line 9, in pay',
        library,
        '"/usr/lib/python3.12/socket.py", line 1, in read',
      ),
      { file: '/srv/shop/bank.py', line: 9, function: 'pay' },
    ],
    [
      `${python('"/srv/a.py", line 1, in cause')}\nDuring handling\n\n${python(trace, '"/srv/b.py", line 2, in final')}`,
      { file: '/srv/b.py', line: 2, function: 'final' },
    ],
    [
      python(
        trace,
        '"/v/site-packages/shop/tasks.py", line 7, in charge',
        '"/v/site-packages/shop/bank.py", line 9, in pay',
        library,
      ),
      { file: '/v/site-packages/shop/bank.py', line: 9, function: 'pay' },
    ],
    [python(trace), undefined],
    [
      node(
        'JSON.parse (<anonymous>)',
        'get (/srv/node_modules/@a/b/x.js:1:2)',
        'node:internal/x:1:2',
        'async Bank.pay (file:///srv/my (new) shop/bank.js:9:3)',
        '/srv/tasks.js:7:1',
      ),
      { file: '/srv/my (new) shop/bank.js', line: 9, function: 'Bank.pay' },
    ],
    [
      `${node('async file:///srv/tasks.js:7:1')}\n\nCaused by: ${node('pay (/srv/bank.js:9:3)')}`,
      { file: '/srv/tasks.js', line: 7, function: null },
    ],
    [node(String.raw`pay (C:\shop\bank.js:9:3)`), { file: String.raw`C:\shop\bank.js`, line: 9, function: 'pay' }],
    ['TimeLimitExceeded(5)', undefined],
  ])('is the innermost frame of the application (%#)', (traceback, origin) => {
    expect(originOf(traceback)).toEqual(origin);
  });

  const failed = (id: string, atMs: number, exception: string, traceback = ''): TaskRecord =>
    applyChange(undefined, [id, 'FAILURE', atMs, 'w', { name: `task.${id}`, exception, traceback }]);

  test('groups errors by type and source location, ignoring the deployment path and the message', () => {
    const tasks = [
      failed('a', 1, "KeyError('ann')", python('"/releases/17/shop/bank.py", line 9, in pay')),
      failed('b', 5, "KeyError('bob')", python('"/releases/18/shop/bank.py", line 12, in pay')),
      failed('c', 6, "OSError('bob')", python('"/releases/18/shop/bank.py", line 12, in pay')),
      failed('d', 7, "KeyError('bob')", python('"/releases/18/shop/bank.py", line 30, in refund')),
      failed('e', 8, "Error('no')", node('/srv/tasks.js:7:1')),
      failed('f', 9, "Error('no')", node('/srv/tasks.js:8:1')),
      failed('g', 10, 'TimeLimitExceeded(5)'),
      failed('h', 11, "Error('card declined')", node('charge (/srv/bank.js:8:1)')),
      failed('i', 12, "Error('gateway down')", node('charge (/srv/bank.js:9:1)')),
    ];
    expect(groupFailures(tasks, () => true).map(({ count }) => count)).toEqual([2, 1, 1, 1, 1, 1, 1, 1]);
    const group = groupIdOf(tasks[0] as TaskRecord);
    expect(groupFailures(tasks, matcherOf({ group, since: new Date(2) }))).toMatchObject([
      { type: 'KeyError', count: 1, firstAtMs: 1, lastAtMs: 5, origin: { line: 12 }, names: [{ name: 'task.b' }] },
    ]);
  });
});

test.each([
  [{ change: -50 }, { in: null, out: null, source: 'unknown' }, -5],
  [{ change: 20, started: 30 }, { in: 5, out: 3, source: 'events' }, 2],
  [{ change: 20, countedMs: 10_000, countedIn: 30, countedOut: 10 }, { in: 3, out: 1, source: 'queue' }, 2],
  // The backlog of one priority is unchanged, while tasks of another priority come and go between samples.
  [{ started: 500, countedMs: 10_000 }, { in: 50, out: 50, source: 'events' }, 0],
])('ratesOf turns ten seconds of queue activity %j into the rates %j', (flow, rates, growth) => {
  expect(ratesOf({ ...FLOW.empty(), sampledMs: 10_000, ...flow }, 0)).toEqual({ rates, growth });
});
