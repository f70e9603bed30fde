/**
 * Lets `map`, `starmap` and `chunks` obey the limits of the task that they call. Their message waits for a permit as a
 * call with its next item would. It then runs the items that this permit covers, and replaces itself with a message for
 * the others. So no slot ever waits for a limit, and the items still run in order and stop at the first failure.
 *
 * An item's retry continues the map in the same way.
 *
 * The progress is kept in the options of the mapped signature, which Celery ignores. A worker that does not know it
 * starts at the first item again, and still returns the right result.
 */
import { isPlainObject } from '../util/values/objects.ts';

/** The results of the items that earlier messages have run. */
const DONE = 'celeriac_done';
/** The end of the present slice. A worker sets it for the handler, and it is never sent. */
const SLICE = 'celeriac_step';
/** The next attempt of an item that has asked for a retry. */
const RETRY = 'celeriac_retry';

/** The built-in tasks that call another task for each item. */
export const MAP_TASKS: ReadonlySet<string> = new Set(['celery.map', 'celery.starmap']);

type Kwargs = Readonly<Record<string, unknown>>;

export interface MapSlice {
  /** The index of the first item that must wait for another permit. */
  readonly end: number;
  /** The queue for the next message. */
  readonly queue: string;
}

export interface ItemAttempt {
  readonly index: number;
  readonly id: string;
  readonly retries: number;
  readonly args: readonly unknown[];
  readonly kwargs: Kwargs;
}

interface Progress {
  readonly done: readonly unknown[];
  readonly slice: MapSlice | null;
  /** Set if the next item is a retry. */
  readonly retry: ItemAttempt | null;
}

export interface MapCall {
  /** The name of the task that is called for each item. */
  readonly task: string;
  readonly count: number;
  readonly done: readonly unknown[];
  /** Returns the arguments of an item, or null if the item is not a list of arguments. */
  argsAt(index: number): readonly unknown[] | null;
}

/** Reads a call of `celery.map` or `celery.starmap`. Returns null for another task, and for invalid arguments. */
export function readMapCall(name: string, kwargs: Kwargs): MapCall | null {
  if (!MAP_TASKS.has(name)) return null;
  const { task: signature, it } = kwargs;
  if (!isPlainObject(signature) || typeof signature['task'] !== 'string' || !Array.isArray(it)) return null;
  const items = it as readonly unknown[];
  const { done, retry } = progressOf(signature);
  const argsAt = (index: number): readonly unknown[] | null => {
    if (index === retry?.index) return retry.args;
    const args = name === 'celery.map' ? [items[index]] : items[index];
    return index < items.length && Array.isArray(args) ? args : null;
  };
  return { task: signature['task'], count: items.length, done, argsAt };
}

export function progressOf(signature: unknown): Progress {
  const { [DONE]: results, [SLICE]: slice, [RETRY]: retry } = optionsOf(signature);
  const done = Array.isArray(results) ? results : [];
  const isRetry = isPlainObject(retry) && retry['index'] === done.length && Array.isArray(retry['args']);
  return {
    done,
    slice: isPlainObject(slice) ? readSlice(slice) : null,
    retry: isRetry ? (retry as unknown as ItemAttempt) : null,
  };
}

/** Returns a copy of the mapped signature with this progress. */
export function withProgress(
  signature: unknown,
  done: readonly unknown[],
  slice: MapSlice | null,
  retry?: ItemAttempt,
): Kwargs {
  const options = { ...optionsOf(signature), [DONE]: done, [SLICE]: slice, ...(retry && { [RETRY]: retry }) };
  return { ...(signature as Kwargs), options };
}

function readSlice({ end, queue }: Kwargs): MapSlice | null {
  return typeof end === 'number' && typeof queue === 'string' ? { end, queue } : null;
}

function optionsOf(signature: unknown): Kwargs {
  return isPlainObject(signature) && isPlainObject(signature['options']) ? signature['options'] : {};
}
