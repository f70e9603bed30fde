/**
 * Processes a list so that the work can resume between any two items after a pause, cancellation, timeout, shutdown or
 * crash.
 * Counterpart: process_with_checkpoints of the Python job managers. Both of their checkpoint formats are read
 * (last_index, processed_ids, total_items; or current_index, processed_items), and the first is written.
 *
 * A checkpoint only lists finished items, so a crash repeats at most the items since the last save (`every`).
 */
import { isObjectNotArray } from '../../../util/values/objects.ts';
import { dumps, EncodedJson, loads } from '../../../protocol/serializers/json.ts';
import { errorMessage } from '../../../util/values/error-message.ts';
import type { Checkpoint } from './checkpoint.ts';
import { DoneItems } from './done-items.ts';
import { ItemResults, resultsInOrder, type CollectOptions } from './item-results.ts';
import { ProgressThrottle } from './progress-throttle.ts';
import { Pause } from '../../../tasks/outcome/predicates.ts';

/** Options of `processWithCheckpoints`: how often it saves a checkpoint, and how it identifies and reports items. */
export interface ProcessOptions<Item> {
  /**
   * Number of items between checkpoints. A checkpoint is also saved on completion, pause and failure.
   *
   * @defaultValue 10 for a list of 200 to 10,000 items, 5% of a shorter list, and 0.1% of a longer one
   */
  readonly every?: number;
  /** Returns the id that identifies an item in the checkpoint. @defaultValue the item's `id`, or else its index */
  readonly idOf?: (item: Item, index: number) => string | number;
  /** Returns the progress message for an item. @defaultValue `Processing item 3 of 10` */
  readonly message?: (item: Item, index: number, total: number) => string;
}

/** Options of `processWithCheckpoints` with a value, such as a running total, that survives pauses and retries. */
export interface StatefulOptions<Item, State> extends ProcessOptions<Item> {
  /**
   * The initial value of a JSON object or array that the callback can modify. Each checkpoint stores it as it was after
   * the last finished item.
   */
  readonly state?: State;
}

/** Options of `processWithCheckpoints` that make it return each item's result. */
export interface CollectingOptions<Item, State> extends StatefulOptions<Item, State> {
  /** Collects the return values of all items, including those from earlier runs, in `results`. */
  readonly collect: true | CollectOptions;
}

/** The counts that `processWithCheckpoints` returns. */
export interface ProcessResult {
  /** Number of finished items, including those from earlier runs. */
  readonly processed: number;
  /** Number of items in the list. */
  readonly total: number;
}

/** The result of `processWithCheckpoints` with the option `state`. */
export interface StatefulResult<State> extends ProcessResult {
  /** The state after the last item. Set only if the `state` option was given. */
  readonly state?: State;
}

/** The result of `processWithCheckpoints` with the option `collect`. */
export interface CollectedResult<Result, State = unknown> extends StatefulResult<State> {
  /** The results in item order. An item processed by a run without `collect` has the result null. */
  readonly results: readonly Result[];
}

/** The parts of the running task that `processItems` uses. */
export interface ProcessPorts {
  readonly checkpoint: Checkpoint;
  readonly isPauseAsked: () => Promise<boolean>;
  readonly progress: (current: number, total: number, message: string) => Promise<void>;
  readonly signal: AbortSignal;
}

/** The callback that processes one item. */
export type Each<Item> = (item: Item, index: number) => unknown;

/** A callback that processes one item and also receives the shared state. */
export type StatefulEach<Item, Result, State> = (
  item: Item,
  index: number,
  state: State,
) => Result | PromiseLike<Result>;

export async function processItems<Item, State>(
  ports: ProcessPorts,
  items: Iterable<Item>,
  each: StatefulEach<Item, unknown, State>,
  options: StatefulOptions<Item, State> & Partial<CollectingOptions<Item, State>> = {},
): Promise<StatefulResult<State> & Partial<CollectedResult<unknown, State>>> {
  const { checkpoint, progress } = ports;
  const { every, idOf = idOfItem, message = describe, collect } = options;
  checkIntervals(every);
  const all = Array.isArray(items) ? (items as readonly Item[]) : [...items];
  const total = all.length;
  const saved = await checkpoint.load();
  const done = new DoneItems(saved, all.map(idOf));
  const earlier = isObjectNotArray(saved) ? saved : {};
  const results = collect === undefined ? null : new ItemResults(collect === true ? {} : collect, bytesIn(earlier));
  const state = options.state === undefined ? null : new SharedState<State>(earlier['state'] ?? options.state);
  // By default, save a checkpoint every 10 items, but at most about 1,000 times in total. Each checkpoint rewrites the
  // ids of all finished items, so frequent saves would be slow for a very long list.
  const schedule = new CheckpointSchedule(
    every ?? Math.max(10, Math.ceil(total / 1000)),
    every !== undefined,
    done.size,
  );
  const reports = new ProgressThrottle();
  const save = async (more: Readonly<Record<string, unknown>> = {}): Promise<void> => {
    const data = {
      ...done.toData(total),
      ...(state === null ? {} : { state: state.snapshot }),
      ...(results === null ? {} : { results_bytes: results.bytes }),
      ...more,
    };
    await (results === null ? checkpoint.save(data) : checkpoint.saveWithResults(data, results.take()));
  };
  const reportPause = (): Promise<void> =>
    reports.reportNow(() => progress(done.size, total, `Paused after ${done.size} of ${total}`));
  try {
    for (const [index, item] of all.entries()) {
      if (done.has(index)) continue;
      await stopIfRequested(ports, save, reportPause);
      try {
        const result = await each(item, index, state?.value as State);
        state?.takeSnapshot();
        results?.add(done.keyAt(index), result);
      } catch (error) {
        await save({ failed_item: storable(item), error: errorMessage(error) });
        throw error;
      }
      done.add(index);
      const current = done.size;
      if (results?.isOverLimit === true) {
        await save();
        throw results.limitError(current, total);
      }
      if (current < total && schedule.isDue(current, total)) await save();
      // Progress reports are throttled, so this function may be called later, from a timer. Skip it if the run has been
      // aborted by then, or PROGRESS would overwrite the task's final state.
      const report = async (): Promise<void> => {
        if (!ports.signal.aborted) await progress(current, total, message(item, index, total));
      };
      await (current === total ? reports.reportNow(report) : reports.report(report));
    }
  } finally {
    await reports.stop();
  }
  // All items are done, but do not delete the checkpoint yet: if the worker crashed before storing the task's result,
  // the next run would repeat every item. Save it instead; `clearsOnSuccess` makes the worker delete it after the
  // result is stored.
  if (total > 0) await save();
  checkpoint.clearsOnSuccess = true;
  return {
    processed: done.size,
    total,
    ...(state === null ? {} : { state: state.value }),
    ...(results === null ? {} : { results: resultsInOrder(done.keys(), await checkpoint.loadResults()) }),
  };
}

/** Called before each item. If the run was aborted or a pause was requested, saves a checkpoint and throws. */
async function stopIfRequested(
  { signal, isPauseAsked }: ProcessPorts,
  save: () => Promise<void>,
  reportPause: () => Promise<void>,
): Promise<void> {
  const shouldPause = !signal.aborted && (await isPauseAsked());
  if (!shouldPause && !signal.aborted) return;
  await save();
  signal.throwIfAborted();
  await reportPause();
  throw new Pause();
}

/**
 * The caller's `state` object, which all items can modify, and its snapshot after the last finished item. Only the
 * snapshot is saved, because a failed item may leave partial changes.
 */
class SharedState<State> {
  readonly value: State;
  #text: string;

  /** @throws EncodeError if the state cannot be serialized as JSON. */
  constructor(given: unknown) {
    if (typeof given !== 'object' || given === null) {
      throw new TypeError('processWithCheckpoints: state must be an object or a list, which items can change');
    }
    this.#text = dumps(given);
    // Give the items a deep copy to modify. The caller's `state` option may be a module-level constant, and changes to
    // it would leak into other runs.
    this.value = loads(this.#text) as State;
  }

  get snapshot(): EncodedJson {
    return new EncodedJson(this.#text);
  }

  takeSnapshot(): void {
    this.#text = dumps(this.value);
  }
}

function bytesIn({ results_bytes: bytes }: Readonly<Record<string, unknown>>): number {
  return typeof bytes === 'number' ? bytes : 0;
}

/** Decides when a checkpoint is due: every `every` steps, and also every 5% of the total unless `isExact` is set. */
export class CheckpointSchedule {
  readonly #every: number;
  readonly #isExact: boolean;
  #savedAt: number;

  constructor(every: number, isExact = false, savedAt = 0) {
    this.#every = every;
    this.#isExact = isExact;
    this.#savedAt = savedAt;
  }

  isDue(current: number, total: number): boolean {
    const steps = current - this.#savedAt;
    const isDue = steps >= this.#every || (!this.#isExact && steps > 0 && total > 0 && steps >= total * 0.05);
    if (isDue || steps < 0) this.#savedAt = current;
    return isDue;
  }
}

function idOfItem(item: unknown, index: number): string | number {
  const id = isObjectNotArray(item) ? item['id'] : undefined;
  return typeof id === 'string' || typeof id === 'number' ? id : index;
}

function describe(_item: unknown, index: number, total: number): string {
  return `Processing item ${index + 1} of ${total}`;
}

function checkIntervals(every: number | undefined): void {
  if (every !== undefined && !(Number.isInteger(every) && every > 0)) {
    throw new TypeError(`processWithCheckpoints: every must be a whole number from 1, not ${String(every)}`);
  }
}

/** Returns a JSON copy of the item, or its string form if it is too large or cannot be serialized. */
function storable(item: unknown): unknown {
  try {
    const text: unknown = JSON.stringify(item); // undefined for functions and symbols
    return typeof text === 'string' && text.length <= 65_536 ? JSON.parse(text) : String(item);
  } catch {
    return String(item);
  }
}

/**
 * Splits items into arrays of up to `size`, for work that is cheaper in batches:
 * `processWithCheckpoints(inBatches(rows, 50), ...)`.
 */
export function inBatches<Item>(items: Iterable<Item>, size: number): Item[][] {
  if (!(Number.isInteger(size) && size > 0)) throw new TypeError(`inBatches: the size must be a whole number from 1`);
  const batches: Item[][] = [];
  let batch: Item[] = [];
  for (const item of items) {
    batch.push(item);
    if (batch.length < size) continue;
    batches.push(batch);
    batch = [];
  }
  if (batch.length > 0) batches.push(batch);
  return batches;
}
