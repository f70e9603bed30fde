/**
 * Type tests for canvas, checked by tsc and never run. Each `@ts-expect-error` fails the check when the line below it
 * starts to compile.
 */
/* oxlint-disable no-unused-vars, typescript/no-unnecessary-type-parameters, typescript/no-unsafe-class-instance-assignment -- names stand here for their types alone */
import {
  chain,
  chord,
  group,
  type AsyncResult,
  type Celeriac,
  type GroupResult,
  type PythonValue,
  type ResultBase,
  type Task,
} from '../../src/index.ts';

/** Compiles only for two types that are the same. */
type Same<A, B> = (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? true : false;
const proof = <_Holds extends true>(): void => undefined;

declare const app: Celeriac;
declare const add: Task<[x: number, y: number, z?: number], number>;
declare const double: Task<[n: number], number>;
declare const upper: Task<[text: string], string>;
declare const length: Task<[text: string], number>;
declare const sum: Task<[numbers: number[]], number>;
declare const join: Task<[parts: readonly (string | number)[]], string>;
declare const log: Task<[message: unknown], null>;
declare const nothing: Task<[], null>;

export async function partialArguments(): Promise<void> {
  add.s(1, 2);
  add.s(2);
  add.s();
  add.s(1, 2, 3);
  // @ts-expect-error -- of the wrong type
  add.s('1', 2);
  // @ts-expect-error -- one too many
  add.s(1, 2, 3, 4);
  // @ts-expect-error -- an immutable signature has all of its arguments
  add.si(1);
  proof<Same<Awaited<ReturnType<ReturnType<typeof add.s>['applyAsync']>>, AsyncResult<number>>>();
  (await (await add.s(2, 2).applyAsync({ countdown: 5 })).get()) satisfies number;
  await add.s(2, 2).set({ queue: 'q' }).delay();
  // The rest of the arguments, where some are missing.
  await add.s(2).delay(1);
  // @ts-expect-error -- of the wrong type
  await add.s(2).delay('1');
}

export async function pipes(): Promise<void> {
  (await (await add.s(1, 2).pipe(double.s()).pipe(add.s(4)).applyAsync()).get()) satisfies number;
  const text = upper.s('a').pipe(length.s()).pipe(double.s());
  proof<Same<Awaited<ReturnType<(typeof text)['applyAsync']>>, AsyncResult<number>>>();
  // @ts-expect-error -- a string is not a number
  upper.s('a').pipe(double.s());
  // @ts-expect-error -- a number is not a string
  add.s(1, 2).pipe(upper.s());
  // @ts-expect-error -- no parameter is left for the result
  add.s(1, 2).pipe(double.s(3));
  // @ts-expect-error -- it takes no arguments at all
  add.s(1, 2).pipe(nothing.s());
  add.s(1, 2).pipe(nothing.si());
  add.s(1, 2).pipe(double.si(3)).pipe(log.s());
  // The result types of tasks in other languages are unknown, so they are not checked.
  app.signature('python.task').pipe(double.s()).pipe(app.signature('python.other'));
}

export async function chains(): Promise<void> {
  const result = await chain(upper.s('a'), length.s(), double.s(), add.s(1)).applyAsync();
  proof<Same<typeof result, AsyncResult<number>>>();
  // @ts-expect-error -- the second one takes a number
  chain(upper.s('a'), double.s());
  // @ts-expect-error -- the last task takes a string
  chain(add.s(1, 2), double.s(), upper.s());
  chain(app.signature('python.task'), double.s());
  chain([1, 2, 3].map((n) => add.s(n)));
  chain(...[add.s(1, 1), add.s(1)]);
  // delay() supplies the first task's remaining arguments.
  await chain(double.s(), add.s(1)).delay(5);
  // @ts-expect-error -- of the wrong type
  await chain(double.s(), add.s(1)).delay('5');
}

export async function groups(): Promise<void> {
  const both = await group(add.s(1, 2), upper.s('a')).applyAsync();
  proof<Same<typeof both, GroupResult<[number, string]>>>();
  const [first, second] = await both.get();
  proof<Same<[typeof first, typeof second], [number, string]>>();
  const many = await group([1, 2, 3].map((n) => double.s(n))).applyAsync();
  (await many.get()) satisfies number[];
  add.s(1, 2).pipe(group(double.s(), add.s(1)));
  // @ts-expect-error -- one of them takes no number
  add.s(1, 2).pipe(group(double.s(), upper.s()));
  group(double.s(1), double.s(2)).pipe(sum.s());
  // @ts-expect-error -- the header also returns strings
  group(double.s(1), upper.s('a')).pipe(sum.s());
  group(double.s(1), upper.s('a')).pipe(join.s());
  chain(group(double.s(1), double.s(2)), sum.s(), double.s());
}

export function tasksThemselves(): void {
  // @ts-expect-error -- .s() is missing
  chain(add.s(1, 2), double);
  // @ts-expect-error -- .s() is missing
  group(double, double);
  // @ts-expect-error -- .s() is missing
  chord([add.s(1, 2)], sum);
}

export async function chords(): Promise<void> {
  const result = await chord([double.s(1), double.s(2)], sum.s()).applyAsync();
  proof<Same<typeof result, AsyncResult<number>>>();
  chord(group(double.s(1), double.s(2)), sum.s());
  // @ts-expect-error -- the body takes numbers
  chord([upper.s('a'), upper.s('b')], sum.s());
  // @ts-expect-error -- the body takes one number, not a list
  chord([double.s(1), double.s(2)], double.s());
  (await chord([double.s(1)], group(sum.s(), sum.s())).applyAsync()) satisfies ResultBase<[number, number]>;
  chord([double.s(1)], sum.s()).pipe(double.s());
  // @ts-expect-error -- a number is not a string
  chord([double.s(1)], sum.s()).pipe(upper.s());
}

export async function maps(): Promise<void> {
  (await (await double.map([1, 2, 3]).applyAsync()).get()) satisfies number[];
  (await (
    await add
      .starmap([
        [1, 2],
        [3, 4],
      ])
      .applyAsync()
  ).get()) satisfies number[];
  // @ts-expect-error -- wrong argument types
  add.starmap([['a', 'b']]);
  (await (await add.chunks([[1, 2]], 1).applyAsync()).get()) satisfies number[][];
}

export function pythonValues(): void {
  const gives = app.remote<[], { ids: string[] }>('gives');
  const wraps = app.remote<[], PythonValue<'UUID'>>('wraps');
  const takes = app.remote<[order: { ids: PythonValue<'UUID'>[] }], null>('takes');
  chain(gives.s(), takes.s());
  chain(wraps.s(), upper.s());
  // @ts-expect-error -- a UUID is not a number
  chain(wraps.s(), double.s());
  // @ts-expect-error -- Python would get strings
  takes.si({ ids: ['7'] });
}
