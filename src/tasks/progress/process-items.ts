/**
 * Goes through a list item by item so that the work can stop at any border between two and go on there later: paused,
 * cancelled, out of time, shut down or killed. Counterpart: process_with_checkpoints of the Python job managers, whose
 * checkpoints (last_index, processed_ids, total_items; or current_index, processed_items) are read and the first form
 * written.
 *
 * Invariant: a checkpoint that is saved counts only items that are done; so what is repeated after a crash is at most
 * what was done since the last save (`every`).
 */
import { isObjectNotArray } from '../../util/values/objects.ts';
import { dumps, EncodedJson, loads } from '../../protocol/serializers/json.ts';
import type { Checkpoint } from './checkpoint.ts';
import { DoneItems } from './done-items.ts';
import { ItemResults, resultsInOrder, type CollectOptions } from './item-results.ts';
import { ProgressPace } from './progress-throttle.ts';
import { Pause } from '../outcome/predicates.ts';

export interface ProcessOptions<Item> {
  /**
   * Items between two saves; the end, a pause and a failure save besides.
   *
   * @defaultValue 10, but at most 5 % and at least 0.1 % of all
   */
  readonly every?: number;
  /** What an item is told by in the checkpoint. @defaultValue its `id`, else its place */
  readonly idOf?: (item: Item, index: number) => string | number;
  /** The message of the progress. @defaultValue `Processing item 3 of 10` */
  readonly message?: (item: Item, index: number, total: number) => string;
}

export interface StatefulOptions<Item, State> extends ProcessOptions<Item> {
  /**
   * An object or a list that each item's work may change: JSON, kept with the checkpoint as it was after the last item that
   * was done. This is what it is at the start.
   */
  readonly state?: State;
}

export interface CollectingOptions<Item, State> extends StatefulOptions<Item, State> {
  /** Answer what each item returned, in all runs: `results`. */
  readonly collect: true | CollectOptions;
}

export interface ProcessResult {
  /** Items done, those of earlier runs too. */
  readonly processed: number;
  readonly total: number;
}

export interface StatefulResult<State> extends ProcessResult {
  /** Where one was given: as the last item left it. */
  readonly state?: State;
}

export interface CollectedResult<Result, State = unknown> extends StatefulResult<State> {
  /** In the order of the items; null for one that was done by a run which did not collect. */
  readonly results: readonly Result[];
}

/** What it needs of its run. */
export interface ProcessPorts {
  readonly checkpoint: Checkpoint;
  readonly isPauseAsked: () => Promise<boolean>;
  readonly progress: (current: number, total: number, message: string) => Promise<void>;
  readonly signal: AbortSignal;
}

/** What an item's work is given. */
export type Each<Item> = (item: Item, index: number) => unknown;

/** The same with the state that the items share. */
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
  const state = options.state === undefined ? null : new KeptState<State>(earlier['state'] ?? options.state);
  // A checkpoint names all that is done, so that of a very long list is not written for each few items.
  const pace = new CheckpointPace(every ?? Math.max(10, Math.ceil(total / 1000)), every !== undefined, done.size);
  const reports = new ProgressPace();
  const save = async (more: Readonly<Record<string, unknown>> = {}): Promise<void> => {
    const data = {
      ...done.toData(total),
      ...(state === null ? {} : { state: state.kept }),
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
      await border(ports, save, reportPause);
      try {
        const result = await each(item, index, state?.value as State);
        state?.keep();
        results?.add(done.keyAt(index), result);
      } catch (error) {
        await save({ failed_item: storable(item), error: inWords(error) });
        throw error;
      }
      done.add(index);
      const current = done.size;
      if (results?.isTooMuch === true) {
        await save();
        throw results.tooMuch(current, total);
      }
      if (current < total && pace.isDue(current, total)) await save();
      // A report that waited must not follow the outcome of a run that was ended from outside.
      const report = async (): Promise<void> => {
        if (!ports.signal.aborted) await progress(current, total, message(item, index, total));
      };
      await (current === total ? reports.reportNow(report) : reports.report(report));
    }
  } finally {
    await reports.stop();
  }
  // Saved, not cleared: until the result is stored a crash must find all of it done. Success clears it (settle).
  if (total > 0) await save();
  checkpoint.clearsOnSuccess = true;
  return {
    processed: done.size,
    total,
    ...(state === null ? {} : { state: state.value }),
    ...(results === null ? {} : { results: resultsInOrder(done.keys(), await checkpoint.loadResults()) }),
  };
}

/** Before an item: here the run stops if it is to, and what is done is saved first. */
async function border(
  { signal, isPauseAsked }: ProcessPorts,
  save: () => Promise<void>,
  tell: () => Promise<void>,
): Promise<void> {
  const asked = !signal.aborted && (await isPauseAsked());
  if (!asked && !signal.aborted) return;
  await save();
  signal.throwIfAborted();
  await tell();
  throw new Pause();
}

/** What an item has changed counts when the item is done: one that fails may have changed a part. */
class KeptState<State> {
  readonly value: State;
  #text: string;

  /** @throws EncodeError for what is no JSON. */
  constructor(given: unknown) {
    if (typeof given !== 'object' || given === null) {
      throw new TypeError('processWithCheckpoints: state must be an object or a list, which items can change');
    }
    this.#text = dumps(given);
    // A copy: what was given may be a constant that all runs share.
    this.value = loads(this.#text) as State;
  }

  get kept(): EncodedJson {
    return new EncodedJson(this.#text);
  }

  keep(): void {
    this.#text = dumps(this.value);
  }
}

function bytesIn({ results_bytes: bytes }: Readonly<Record<string, unknown>>): number {
  return typeof bytes === 'number' ? bytes : 0;
}

/** When a checkpoint is due: each so many steps, and each 5 % of them unless a number was asked for. */
export class CheckpointPace {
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

/** The item itself where it is small plain data. */
function storable(item: unknown): unknown {
  try {
    const text: unknown = JSON.stringify(item); // undefined for functions and the like
    return typeof text === 'string' && text.length <= 65_536 ? JSON.parse(text) : String(item);
  } catch {
    return String(item);
  }
}

function inWords(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

/** Lists of `size` items each, for work that is cheaper in batches: `processWithCheckpoints(inBatches(rows, 50), ...)`. */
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
