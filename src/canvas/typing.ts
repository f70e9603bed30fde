/**
 * Types that check whether each task in a canvas accepts the previous task's result. This file has no runtime code. Its
 * tests are in test/types/canvas-typing.ts.
 */
import type { AcceptsOf, AnySignature, ResultOf, TakesResult } from './signature.ts';

type Args = readonly unknown[];

/**
 * The parameter type of the last overloads of `chain`, `group` and `chord`. These overloads accept no additional calls.
 * They exist because TypeScript reports the last overload's error, which gives a helpful message for a task passed
 * without `.s()`.
 */
export type SignatureOrTask = AnySignature | BareTask;

interface BareTask {
  readonly definition: unknown;
  si(...args: never[]): unknown;
}

export type IsSignature<Of> = Of extends BareTask
  ? { readonly 'a task itself is no signature: write .s(), as in add.s(2, 2)': true }
  : unknown;

export type Signatures<Tasks extends readonly SignatureOrTask[]> = {
  readonly [Index in keyof Tasks]: Tasks[Index] & IsSignature<Tasks[Index]>;
};

/** The tasks of a chain, with a type error on each task that does not accept the previous task's result. */
export type Linked<Tasks extends readonly unknown[]> = {
  readonly [Index in keyof Tasks]: Tasks[Index] & TakesPreviousResult<Tasks, Index>;
};

export type LinkedSignatures<Tasks extends readonly SignatureOrTask[]> = {
  readonly [Index in keyof Tasks]: Tasks[Index] & IsSignature<Tasks[Index]> & TakesPreviousResult<Tasks, Index>;
};

type TakesPreviousResult<Tasks extends readonly unknown[], Index> =
  Before<Tasks, Index> extends infer Found
    ? [Found] extends [never]
      ? unknown
      : Index extends keyof Tasks
        ? TakesResult<ResultOf<Found>, Tasks[Index]>
        : unknown
    : never;

/** The task before `Index`, or `never` for the first task. `[never, ...Tasks]` shifts every index by one. */
type Before<Tasks extends readonly unknown[], Index> = Index extends '0'
  ? never
  : Index extends keyof [never, ...Tasks]
    ? [never, ...Tasks][Index]
    : never;

export type FirstOf<Tasks extends readonly unknown[]> = Tasks extends readonly [infer First, ...unknown[]]
  ? First
  : Tasks[number];
export type LastOf<Tasks extends readonly unknown[]> = Tasks extends readonly [...unknown[], infer Last]
  ? Last
  : Tasks[number];

/** The arguments that every task in the list accepts. */
export type AcceptedByAll<Tasks extends readonly unknown[]> = Tasks extends readonly [infer First, ...infer Rest]
  ? AcceptsOf<First> & AcceptedByAll<Rest>
  : Tasks extends readonly []
    ? Args
    : AcceptsOf<Tasks[number]>;

/** A tuple of the result types of the tasks. */
export type ResultsOf<Tasks extends readonly unknown[]> = {
  -readonly [Index in keyof Tasks]: ResultOf<Tasks[Index]>;
};
