import { describe, expect, test } from '@jest/globals';
import { Celeriac } from '../../../../../../src/app/app.ts';
import type { TaskContext } from '../../../../../../src/app/context.ts';
import { STANDARD_KEYS } from '../../../../../../src/features/jobs/store/format/keys.ts';
import { Progress } from '../../../../../../src/features/jobs/store/journal/call-progress.ts';
import { recordCalls } from '../../../../../../src/testing/record-calls.ts';
import { runTask } from '../../../../../../src/testing/run-task.ts';
import { fail, newJob } from '../runs.ts';

const progressOf = (task: TaskContext) =>
  new Progress({ id: 'id', keys: STANDARD_KEYS, values: () => task.values(), call: () => '' });

/** Jest cannot see into Temporal values and URLs, and ignores the order of a Map. */
function shown(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value;
  const tag = Object.prototype.toString.call(value);
  if ('toJSON' in value) return `${tag} ${JSON.stringify(value)}`;
  return [tag, ...(Symbol.iterator in value ? (value as unknown[]) : Object.entries(value))].map(shown);
}

const keyed = new Map<unknown, unknown>([
  ['b', new Set([1n])],
  [2, undefined],
  ['1', 'text'],
  [3n, null],
  [null, true],
  ['__proto__', { a: 1 }],
]);
const VALUES: [string, unknown, string][] = [
  ['a bigint', 42n, '42'],
  ['URLSearchParams', new URLSearchParams('a=1&a=2'), '[["a", "1"], ["a", "2"]]'],
  ['a long bigint', 2n ** 70n, '1180591620717411303424'],
  ['a Set', new Set(['a', new Map()]), '["a", {}]'],
  ['a Map', keyed, '{"b": [1], "1": "text", "3": null, "null": true, "__proto__": {"a": 1}}'],
  ['a URL', { at: [new URL('https://example.com/a?b')] }, '{"at": ["https://example.com/a?b"]}'],
  ['an Instant', Temporal.Instant.fromEpochNanoseconds(1n), '"1970-01-01T00:00:00.000000001Z"'],
  ['a ZonedDateTime', Temporal.ZonedDateTime.from('2027-01-02[Asia/Tokyo]'), '"2027-01-02T00:00:00+09:00[Asia/Tokyo]"'],
  [
    'plain times',
    [Temporal.PlainDate.from('2027-01-02'), Temporal.PlainMonthDay.from('01-02')],
    '["2027-01-02", "01-02"]',
  ],
];

describe.each(VALUES)('%s', (_, value, json) => {
  test('comes back from a step, which stores its JSON', async () => {
    const run = newJob();
    for (const work of [() => value, fail])
      expect(await run(async (task) => shown(await task.step('a', work)))).toEqual(shown(value));
    expect(await run((task) => progressOf(task).readSome(['celeriac:result:a']))).toEqual({
      'celeriac:result:a': json,
    });
    expect(run.warnings()).toEqual([]);
  });

  test.each([false, true])(
    'comes back from the state, results and cursor of a list (in a step: %s)',
    async (isInStep) => {
      const [listed, read] = [newJob(), newJob()];
      const inStep = <Result>(task: TaskContext, work: () => Promise<Result>) =>
        isInStep ? task.step('a', work) : work();
      const list = (bad: number) => async (task: TaskContext) => {
        const each = (n: number, _index: number, state: unknown[]) => (n === bad ? fail() : (state.push(value), value));
        const options = { collect: true, state: [] as unknown[] } as const;
        const { results, state } = await inStep(task, () => task.processWithCheckpoints([1, 2], each, options));
        return shown([results, state]);
      };
      await expect(listed(list(2))).rejects.toThrow('refused');
      expect(await listed(list(1))).toEqual(
        shown([
          [value, value],
          [value, value],
        ]),
      );

      const cursors: unknown[] = [];
      const source = {
        start: [0] as unknown[],
        read: (after: unknown[]) => (cursors.push(after), [1, 2].slice(after[0] as number).values()),
        cursorOf: (n: number) => [n, value],
      };
      const cursor = (bad: number) => async (task: TaskContext) => {
        const each = (n: number, _index: number, state: unknown[]) => (n === bad ? fail() : state.push(value));
        return shown((await inStep(task, () => task.processWithCursor(source, each, { state: [] }))).state);
      };
      await expect(read(cursor(2))).rejects.toThrow('refused');
      expect(await read(cursor(1))).toEqual(shown([value, value]));
      expect(shown(cursors)).toEqual(shown([[0], [1, value]]));
      expect(read.warnings()).toEqual([]);
    },
  );
});

test('a Duration keeps its units', async () => {
  const duration = await newJob()((task) => task.step('a', () => Temporal.Duration.from({ milliseconds: 1500 })));
  expect([duration.seconds, duration.milliseconds]).toEqual([0, 1500]);
});

test('a returned Error keeps its class, properties and cause, and is stored without secrets', async () => {
  class Declined extends Error {
    readonly code = 402;
    readonly password = 'hunter2';
  }
  const run = newJob();
  const settle = () => Promise.allSettled([Promise.reject(new Declined('no funds', { cause: new RangeError('low') }))]);
  for (const work of [settle, fail]) {
    const [{ reason }] = (await run((task) => task.step('a', work))) as [{ reason: Declined }];
    expect([reason instanceof Declined, reason.code, reason.cause instanceof RangeError]).toEqual([true, 402, true]);
  }
  const { fields } = await run((task) => progressOf(task).readAll());
  expect(fields['celeriac:result:a']).toBe(
    '[{"status": "rejected", "reason": {"name": "Error", "message": "no funds"}}]',
  );
  expect(JSON.stringify(fields)).not.toContain('hunter2');
});

test('a returned Error with toJSON keeps that form too', async () => {
  class Invalid extends Error {
    readonly #field = 'email';
    toJSON() {
      return { field: this.#field };
    }
  }
  const error = await newJob()((task) => task.step('a', () => new Invalid('bad')));
  expect([error instanceof Invalid, error.message, JSON.stringify(error)]).toEqual([true, 'bad', '{"field":"email"}']);
});

test('an error in the state keeps what a later item adds to it', async () => {
  const { state } = await newJob()((task) =>
    task.step('a', () =>
      task.processWithCheckpoints(
        [1, 2],
        (row, _index, errors) => Object.assign((errors[0] ??= new Error('bad')), { [`row${row}`]: true }),
        {
          state: [] as Error[],
        },
      ),
    ),
  );
  expect(Object.keys(state?.[0] ?? {})).toEqual(['row1', 'row2']);
});

test('the marks of an item do not apply to the result that has replaced it', async () => {
  const run = newJob();
  const list = (task: TaskContext) =>
    task.processWithCheckpoints(['a'], () => new Error('bad'), { collect: true, idOf: String });
  await run(list);
  await run((task) =>
    progressOf(task).write('', {
      keepsCheckpoint: true,
      fields: [['a', '{"name": "Ann", "message": "a longer text than before"}']],
    }),
  );
  expect((await run(list)).results).toStrictEqual([{ name: 'Ann', message: 'a longer text than before' }]);
});

test.each<new () => object>([Map, Set])('a field of a subclass of %p throws when it is read', async (Base) => {
  class Totals extends Base {
    readonly unit = 'EUR';
  }
  const run = newJob();
  for (const work of [() => new Totals(), fail]) {
    const totals = await run((task) => task.step('outer', () => task.step('inner', work)));
    expect(totals).toHaveProperty('size', 0);
    expect(() => totals.unit).toThrow(`"unit" is a member of a subclass of ${Base.name}`);
  }
});

describe('a getter of an instance', () => {
  class Money {
    readonly cents = 250;
    get euros(): number {
      return fail();
    }
  }

  test('throws when it is read, also after an outer step has returned the instance again', async () => {
    const run = newJob();
    for (const work of [() => new Money(), fail]) {
      const [money] = await run((task) => task.step('outer', async () => [await task.step('inner', work)] as const));
      expect(money).toEqual({ cents: 250 });
      expect(() => money.euros).toThrow('"euros" is a getter of Money');
      expect(Object.assign(money, { euros: 2 }).euros).toBe(2);
    }
    expect(run.warnings()).toEqual([]);
  });

  test('does not throw for a column that toJSON has, or that is undefined', async () => {
    class Model {
      readonly #columns: Record<string, string> = { name: 'Ann', hash: 'hunter2' };
      get name() {
        return this.#columns['name'];
      }
      get nickname() {
        return this.#columns['nickname'];
      }
      get hash() {
        return this.#columns['hash'];
      }
      toJSON() {
        return { name: this.name };
      }
    }
    const user = await newJob()((task) => task.step('a', () => new Model()));
    expect([user.name, user.nickname]).toEqual(['Ann', undefined]);
    expect(() => user.hash).toThrow('"hash" is a getter of Model');
  });

  test('causes one warning in the arguments of a call', async () => {
    const app = new Celeriac('shop');
    const lines: unknown[] = [];
    app.logger.warn = (line) => void lines.push(line);
    const charge = app.task('charge.getter', (_price: Money) => undefined);
    const { stop } = recordCalls(app);
    await Promise.all([charge.delay(new Money()), charge.delay(new Money())]);
    stop();
    expect(lines).toEqual([
      expect.stringContaining('Money in its arguments arrives without its getters, such as "euros"'),
    ]);
  });
});

test('runTask gives the values of steps as a worker would', async () => {
  const app = new Celeriac('shop');
  const count = app.task('count', () => 1);
  const job = app.task('job', { bind: true, job: true }, async (task) => [
    typeof (await task.step('given', () => 0n)),
    typeof (await task.step('new', () => 1n)),
    typeof (await task.call('call', count.s())),
    typeof (await task.waitFor('value')),
    typeof (await task.waitFor('default', { timeout: 0, default: 4n })),
  ]);
  for (const interrupt of [false, true]) {
    const { result, steps } = await runTask(job, { interrupt, steps: { given: 1n, call: 2n, value: 3n } });
    expect(result).toEqual(['bigint', 'bigint', 'number', 'number', 'bigint']);
    expect(steps).toEqual({ given: 1n, new: 1n, call: 2, value: 3, default: 4n });
  }
});
