/**
 * Type tests for the values in messages and results, checked by tsc and never run. Each `@ts-expect-error` fails the check
 * when the line below it starts to compile.
 */
/* oxlint-disable no-unused-vars, typescript/no-unnecessary-type-parameters -- names stand here for their types alone */
import type { SQLInputValue } from 'node:sqlite';
import { z } from 'zod';
import { z as z3 } from 'zod/v3';
import {
  chain,
  chord,
  group,
  taskClient,
  valueSchemas,
  type Celeriac,
  type Decimal,
  type Received,
  type Task,
  type TaskContext,
  type TaskOptions,
} from '../../src/index.ts';
import { runTask } from '../../src/testing/index.ts';

/** Compiles only for two types that are the same. */
type Same<A, B> = (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? true : false;
const proof = <_Holds extends true>(): void => undefined;
type Stays<Value> = Same<Received<Value>, Value>;

declare const app: Celeriac;
declare const shared: TaskOptions;

type Json = string | number | null | Json[] | { [key: string]: Json };
interface Folder {
  readonly name: string & { readonly brand: 'name' };
  readonly children: Folder[];
  readonly changed?: readonly [Date, Decimal, Buffer];
}
interface Sizes {
  readonly bytes: bigint;
  readonly parts: Sizes[];
}

export async function results(): Promise<void> {
  proof<Same<Received<Map<number, URL>>, Record<string, string>>>();
  proof<
    Same<
      Received<{ readonly id?: bigint; days: Temporal.PlainDate[] }>,
      { readonly id?: number | bigint; days: string[] }
    >
  >();
  proof<Same<Received<readonly [Folder, Temporal.Instant | null]>, readonly [Folder, string | null]>>();
  proof<Same<Received<Sizes>['parts'][0]['bytes'], number | bigint>>();
  proof<[Stays<Json>, Stays<Folder>, Stays<unknown>, Stays<never>, Stays<number | bigint>, Stays<object>][number]>();

  const count = app.task('count', (word: string) => new Map([[word, 1]]));
  const sent = await (await count.delay('a')).get();
  const tested = (await runTask(count, { args: ['a'] })).result;
  const remote = await (await taskClient<{ count: typeof count }>(app)('count').delay('a')).get();
  const direct = await count.run('a');
  proof<Same<typeof sent, Record<string, number>>>();
  proof<Same<typeof tested, Record<string, number> | undefined>>();
  proof<Same<typeof remote, Record<string, number>>>();
  proof<Same<typeof direct, Map<string, number>>>();
  chain(count.s('a'), app.task('total', (counts: Record<string, number>) => counts).s());
  chain(app.task('id', () => 1n).s(), app.remote<[id: bigint]>('python').s());
}

export function parameters(): void {
  // @ts-expect-error -- it arrives as an object
  app.task('t', (counts: Map<string, number>) => counts.size);
  // @ts-expect-error -- a small one arrives as a number
  app.task('t', { bind: true }, (_task, order: { lines: { cents?: bigint }[] }) => order);
  // @ts-expect-error -- it arrives as a string
  app.task('t', shared, (...sites: URL[]) => sites);
  // @ts-expect-error -- it arrives as a string
  app.task('t', { run: (day?: Temporal.PlainDate) => day });
  // @ts-expect-error -- it arrives as a string
  app.batch('t', { size: 2, wait: 1 }, (_items: [site: URL][]) => undefined);
  app.task('t', (_id: number | bigint, _site: string | URL, _folder: Folder, _json: Json, _signal?: AbortSignal) => 0);
  app.task('t', { args: z.object({ site: z.url().transform((text) => new URL(text)) }) }, ({ site }) => site.host);
  app.task('t', (_init: RequestInit, _form: string | URLSearchParams, _values: SQLInputValue[]) => 0);
  app.task('t', (_counts: Map<string, number> | Record<string, number>) => 0);
  // @ts-expect-error -- its items arrive as numbers
  app.task('t', (_counts: Map<string, number> | Record<string, string>) => 0);
  // @ts-expect-error -- a small one arrives as a number
  app.task('t', (_id: string | bigint) => 0);

  const pack = app.task('pack', (id: number, { gzip = false } = {}) => gzip && id);
  const bound = app.task(
    'pack',
    { bind: true },
    (task, [level] = [1], { gzip = false } = {}) => gzip && [task.name, level],
  );
  proof<Same<typeof pack, Task<[id: number, options?: { gzip?: boolean | undefined } | undefined], number | false>>>();
  app.job('pack', (task, { gzip = false } = {}) => gzip && task.name);
  // @ts-expect-error -- it arrives as a string
  app.job('t', (_task, site: URL) => site);
  void bound.delay([9], { gzip: true });
  // @ts-expect-error -- of the wrong type
  void bound.delay([9], { gzip: 1 });
}

export async function generic<Row extends { id: string }>(row: Row, args: z.ZodType<unknown, Row>): Promise<Row> {
  app.task('t', { args }, () => 0);
  const wrap = app.task('wrap', (given: Row) => ({ row: given }));
  return (await (await wrap.delay(row)).get()).row;
}

export function wrappers<Args extends unknown[], Result>(handler: (task: TaskContext, ...args: Args) => Result) {
  return [
    app.job('t', handler),
    app.job('t', { maxRetries: 1 }, handler),
    app.task('t', { bind: true }, handler),
  ] as const;
}

export async function wrapped(): Promise<void> {
  const [double] = wrappers((_task, x: number) => 2 * x);
  proof<Same<typeof double, Task<[x: number], number>>>();
  await double.delay(1);
}

export function inputsOfSchemas(): void {
  // @ts-expect-error -- a small one arrives as a number
  app.task('t', { args: z.object({ id: z.bigint() }) }, () => 0);
  // @ts-expect-error -- it arrives as an object
  app.job('t', { args: z.object({ counts: z.map(z.string(), z.number()) }) }, () => 0);
  app.task('t', { args: z.object({ id: z.coerce.bigint(), ...valueSchemas }) }, ({ id }) => id / 2n);
  app.task('t', { args: z3.object({ id: z3.coerce.bigint() }) }, ({ id }) => id / 2n);
}

export function schemasOfObjects(): void {
  const mail = z.object({ to: z.string() });
  app.task('t', { args: z.union([mail, z.object({ phone: z.string() })]) }, (input) => 'to' in input);
  app.task('t', { args: mail.transform(({ to }) => to).optional() }, (to) => to?.length);
  app.task('t', { args: z.preprocess((input) => input, mail) }, ({ to }) => to);
  // @ts-expect-error -- the arguments are the fields of an object
  app.task('t', { args: z.string() }, (text) => text);
  // @ts-expect-error -- the arguments are the fields of an object
  app.task('t', { bind: true, args: z.array(mail) }, () => 0);
  // @ts-expect-error -- the arguments are the fields of an object
  app.batch('t', { size: 2, wait: 1, args: z.number() }, () => undefined);
}

export async function childCalls(task: TaskContext): Promise<void> {
  const add = app.task('add', (x: number, y: number) => x + y);
  const sum = await task.call('sum', add.s(1, 2));
  proof<Same<typeof sum, number>>();
  // @ts-expect-error -- a step runs one task
  await task.call('sums', group(add.s(1, 2)));
  // @ts-expect-error -- a step runs one task
  await task.call<number>('sums', chord([add.s(1, 2)], add.si(1, 2)));
}
