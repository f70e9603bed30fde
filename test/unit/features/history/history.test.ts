import { expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import type { ReceivedEvent } from '../../../../src/events/receiver.ts';
import { changeOf, maskedTraceback } from '../../../../src/features/history/changes.ts';
import { incrementsOf } from '../../../../src/features/history/counters.ts';
import { maskedText } from '../../../../src/util/values/masked-text.ts';
import { matcherOf, pageOf, stepCounterOf, type TaskFilter } from '../../../../src/features/history/query.ts';
import { applyChange, type Change, type TaskRecord } from '../../../../src/features/history/record.ts';
import { TaskMap } from '../../../../src/features/history/task-map.ts';
import { heapLimitBytes } from '../../../../src/util/system/heap.ts';
import { Tracker } from '../../../../src/features/history/tracker.ts';
import { pyRepr } from '../../../../src/protocol/values/python-repr.ts';

const fold = (changes: readonly Change[]): TaskRecord =>
  changes.reduce<TaskRecord | undefined>((task, change) => applyChange(task, change), undefined) as TaskRecord;

test.each([
  ["{'to': 'ann', 'password': 'a, b}', 'n': 1}", "{'to': 'ann', 'password': '********', 'n': 1}"],
  ["({'login': {'api_key': ['a', ('b',)]}},)", "({'login': {'api_key': '********'}},)"],
  ["(Login(user='ann', token='it\\'s'),)", "(Login(user='ann', token='********'),)"],
  ["{'secret': 'cut in the mid", "{'secret': '********'"],
  ["('postgres://ann:hunter2@db/shop',)", "('postgres://ann:**@db/shop',)"],
  ["('redis://:hun@ter2@db/0',)", "('redis://:**@db/0',)"],
  ["{'url': '/a?token=abc', 'password': 'hun,ter2'}", "{'url': '/a?token=********', 'password': '********'}"],
  ["no login with password: 'a, b'", "no login with password: '********'"],
  ["{ to: 'ann', apiKey: `a, '\"`, token: 12, n: 1 }", "{ to: 'ann', apiKey: '********', token: '********', n: 1 }"],
  ["Error('bad { password: \\'a, b\\' }')", "Error('bad { password: '********'}')"],
  ["KeyError: 'order'", "KeyError: 'order'"],
  ['bad token: expired\n    at read (/app/keys.js:1:2)', 'bad token: expired\n    at read (/app/keys.js:1:2)'],
  ["{'routing_key': 'mails'}", "{'routing_key': 'mails'}"],
])('the task history stores %s as %s', (text, masked) => {
  expect(maskedText(text, 1024, [])).toBe(masked);
});

test('truncated text ends with an ellipsis, even if the cut is inside a secret', () => {
  expect(maskedText('0123456789', 10, [])).toBe('0123456789');
  expect(maskedText('0123456789a', 10, [])).toBe('0123456...');
  expect(maskedText("{'password': 'hunter2 hunter2'}", 24, [])).toBe("{'password': '********'...");
});

test('a secret of any shape is hidden, wherever the text is cut', async () => {
  await fc.assert(
    fc.property(fc.jsonValue(), fc.string(), fc.nat(200), (other, noise, most) => {
      const text = pyRepr({ other: JSON.stringify(other).length, password: [noise, other, 'hunter2'], after: 1 });
      expect(maskedText(text, most, [])).not.toContain('hunter');
    }),
    { seed: 39 },
  );
});

test('a secret in a long traceback is masked wherever the traceback is cut, and the last line is kept', () => {
  const frames = '    at run (/app/tasks.js:1:2)\n'.repeat(200);
  for (let padding = 2000; padding < 2060; padding += 1) {
    for (const secret of ["password='hunter2'", "private_key='BEGIN\nhunter2\nEND'"]) {
      const masked = maskedTraceback(`${frames}Error: ${secret}, ${'x'.repeat(padding)} the end`, []);
      expect(masked).not.toContain('ter2');
      expect(masked).toMatch(/^ {4}at run[^]*\n\.\.\.[^]* the end$/u);
    }
  }
});

test('an event with fields of any type is stored or dropped, and never throws', async () => {
  const fields = [
    'uuid',
    'name',
    'args',
    'kwargs',
    'result',
    'runtime',
    'retries',
    'eta',
    'traceback',
    'root_id',
    'celeriac_sent_at',
  ];
  const noise = fc.dictionary(fc.constantFrom(...fields), fc.anything());
  await fc.assert(
    fc.property(
      noise,
      fc.constantFrom('task-received', 'task-succeeded'),
      fc.double({ noNaN: true }),
      (more, type, timestamp) => {
        const change = changeOf(
          { uuid: 'a', ...more, type, hostname: 'w', timestamp, local_received: 1e9 } as unknown as ReceivedEvent,
          false,
          [],
        );
        if (change === null) return;
        expect(new Date(change[2]).getTime()).not.toBeNaN();
        const { occurrences } = new Tracker(() => undefined).observe([change], 1e12);
        expect(incrementsOf(occurrences).every(({ by }) => Number.isSafeInteger(by))).toBe(true);
      },
    ),
    { seed: 39 },
  );
});

const failed = (id: string, atMs: number, exception: string): TaskRecord =>
  fold([[id, 'FAILURE', atMs, 'w', { name: 'mail', exception }]]);

test('a filter selects the errors that differ only in numbers and ids', () => {
  const tasks = [
    failed('a', 1, "KeyError('order 17')"),
    failed('b', 2, "KeyError('order 9f8e7d6c5b')"),
    failed('c', 3, 'OSError()'),
  ];
  expect(tasks.filter(matcherOf({ error: "KeyError('order #')", state: 'Failed' }))).toHaveLength(2);
  expect(tasks.filter(matcherOf({ search: 'oserror(' }))).toHaveLength(1);
  expect(() => matcherOf({ state: 'broken' })).toThrow(/must be one of PENDING/);
});

test('pagination returns each task once, even if tasks have the same timestamp', () => {
  const tasks = ['a', 'b', 'c', 'd', 'é'].map((id, at) => failed(id, at >> 2, ''));
  const seen: string[] = [];
  let cursor: string | null = null;
  do {
    const page: ReturnType<typeof pageOf<TaskRecord>> = pageOf(tasks, 2, cursor);
    seen.push(...page.tasks.map(({ id }) => id));
    cursor = page.nextCursor;
  } while (cursor !== null);
  expect(seen).toEqual(['é', 'a', 'b', 'c', 'd']);
});

test("filtering the history by a state such as FAILURE matches each attempt that reached it, whatever the task's final state", () => {
  const task = fold([
    ['t', 'RECEIVED', 1, 'a@host', { name: 'charge', queue: 'orders' }],
    ['t', 'STARTED', 2, 'a@host'],
    ['t', 'FAILURE', 3, 'a@host'],
    ['t', 'RECEIVED', 7, 'b@host', { name: 'charge', queue: 'urgent' }],
    ['t', 'STARTED', 8, 'b@host'],
    ['t', 'SUCCESS', 9, 'b@host'],
  ]);
  const steps = (filter: TaskFilter) => stepCounterOf(filter)?.(task);
  expect([matcherOf({ state: 'FAILURE' })(task), matcherOf({ step: 'FAILURE' })(task)]).toEqual([false, true]);
  expect(steps({ step: 'FINISHED', name: 'charge' })).toBe(2);
  expect(steps({ step: 'FINISHED', since: new Date(4) })).toBe(1);
  expect(steps({ step: 'STARTED', worker: 'a@host' })).toBe(1);
  expect(['orders', 'urgent'].map((queue) => steps({ step: 'FAILURE', queue }))).toEqual([1, 0]);
  expect(() => steps({ step: 'DONE' })).toThrow('the step "DONE" must be one of');
});

test.each(['first', 'last'])(
  "a replaced task is found under its own name and its replacement's when its sent event arrives %s",
  (when) => {
    const sent: Change = ['t', 'PENDING', 0, 'sender', { name: 'report.plan' }];
    const runs: Change[] = [
      ['t', 'RECEIVED', 1, 'w', { name: 'report.plan' }],
      ['t', 'STARTED', 2, 'w'],
      ['t', 'PENDING', 3, 'w', { name: 'report.print' }],
      ['t', 'RECEIVED', 4, 'w', { name: 'report.print' }],
      ['t', 'STARTED', 5, 'w'],
      ['t', 'SUCCESS', 6, 'w'],
    ];
    const task = fold(when === 'first' ? [sent, ...runs] : [...runs, sent]);
    expect(task.name).toBe('report.print');
    for (const filter of [{ name: 'report.plan' }, { name: '*.print' }, { search: 'PLAN' }])
      expect(matcherOf(filter)(task)).toBe(true);
    expect(['report.plan', 'report.print'].map((name) => matcherOf({ name, step: 'SUCCESS' })(task))).toEqual([
      false,
      true,
    ]);
  },
);

test("a postponed task's wait counts from its new ETA", () => {
  const timeAt = (seconds: number): string => new Date(seconds * 1000).toISOString();
  const started = { type: 'task-started', uuid: 'a', hostname: 'w', timestamp: 902, local_received: 902 };
  const changes = [
    ['a', 'RECEIVED', 0, 'w', { eta: timeAt(60) }],
    changeOf({ ...started, celeriac_eta: timeAt(900) } as unknown as ReceivedEvent, false, []),
  ] as Change[];
  const { occurrences } = new Tracker(() => undefined).observe(changes, 902_000);
  expect(occurrences.find(({ kind }) => kind === 'waited')).toMatchObject({ seconds: 2, task: { eta: timeAt(900) } });
});

test('a wake is not counted as a start, even if the suspension has left the history', () => {
  const woken = { type: 'celeriac-woken', uuid: 'a', hostname: 'w', timestamp: 902, local_received: 902 };
  const change = changeOf(woken as unknown as ReceivedEvent, false, []) as Change;
  expect(new Tracker(() => undefined).observe([change], 902_000).occurrences).toEqual([]);
  expect(fold([change]).state).toBe('STARTED');
});

test.each([
  ['a', ['2', '3', '4', '0']],
  ['я', ['4', '0']],
])('of tasks with long texts of %s, those that changed last are kept within a share of the heap', (letter, kept) => {
  const tasks = new TaskMap(45_000 / heapLimitBytes());
  for (const id of ['0', '1', '2', '3', '4', '0'])
    tasks.set(id, { record: fold([[id, 'SUCCESS', 1, 'w', { result: letter.repeat(10_000) }]]) });
  tasks.trim();
  expect([...tasks.keys()]).toEqual(kept);
});
