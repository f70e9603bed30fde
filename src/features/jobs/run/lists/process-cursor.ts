/**
 * Processes a source that does not fit into memory. Its checkpoint is the cursor up to which all items are finished, and
 * the cursors of the finished items beyond it.
 */
import { types } from 'node:util';
import { dumps, EncodedJson } from '../../../../protocol/serializers/json.ts';
import { checkCursor, nothingReadError } from './cursor-checks.ts';
import { BARRIER, ItemLoop, type LoopPorts } from './item-loop.ts';
import type { StatefulEach } from './process-items.ts';
import { SharedState, type SavedState } from './shared-state.ts';
import type { StoredValue, StoredValues } from './stored-values.ts';

const DEFAULT_EVERY = 1000;
const SAVE_INTERVAL_MS = 1000;
/** Bounds the memory and the checkpoint while one slow item holds the cursor back. */
const MAX_ITEMS_AHEAD = 1000;

/** Items in a fixed order that can be read from any position, such as the rows of a table by their primary key. */
export interface CursorSource<Item, Cursor> {
  /** The cursor before the first item, such as 0. */
  readonly start: Cursor;
  /**
   * Returns the items after the cursor, in order. An array, `Set` or `Map` may be one page: when its items have finished,
   * `read` is called again, until it brings nothing new. Any other iterable must yield all items.
   */
  readonly read: (
    after: Cursor,
  ) => AsyncIterable<Item> | Iterable<Item> | PromiseLike<AsyncIterable<Item> | Iterable<Item>>;
  /** Returns an item's position, which must be serializable, contain no `Date`, and differ from that of every other item. */
  readonly cursorOf: (item: Item) => Cursor;
}

/** Options of a cursor: how often it saves the cursor, and how it runs and reports items. */
export interface CursorOptions<Item, State = undefined> {
  /** Number of items between checkpoints. @defaultValue 1,000 items or one second, whichever comes first */
  readonly every?: number;
  /** Number of items that are processed at once. It cannot be combined with `state`. @defaultValue 1 */
  readonly concurrency?: number;
  /** The expected number of items, for the percentage of the progress. @defaultValue 0, which means unknown */
  readonly total?: number;
  /** Returns the progress message for an item. @defaultValue `Processing item 3` */
  readonly message?: (item: Item, index: number) => string;
  /**
   * The initial value of an object or array. It is copied like the result of a step. The callback receives the
   * copy as its third argument. That copy is saved with the cursor, and a change to the original throws.
   */
  readonly state?: State;
}

/** The count and the state that a cursor returns. */
export interface CursorResult<State = undefined> {
  /** Number of finished items, including those from earlier runs. */
  readonly processed: number;
  /** The copy of the option `state`, as the last item left it. */
  readonly state: State;
}

interface Saved extends SavedState {
  readonly cursor?: unknown;
  readonly cursor_marks?: StoredValue['marks'];
  readonly processed?: number;
  /** A cursor that two items had. A later run must fail too, because it would read past the second item. */
  readonly duplicate?: string | null;
  /** The encoded cursors of the finished items behind an unfinished one. */
  readonly ahead?: readonly string[];
  /** The class of a cursor that is stored as another type. Null once the source has ended. */
  readonly changed_type?: string | null;
}

interface Entry<Item> {
  readonly item: Item;
  readonly index: number;
  readonly cursor: StoredValue;
}

export async function processCursor<Item, Cursor, State>(
  ports: LoopPorts,
  source: CursorSource<Item, Cursor>,
  each: StatefulEach<Item, unknown, State>,
  options: CursorOptions<Item, State> = {},
): Promise<CursorResult<State>> {
  const { every, total = 0, message = (_item: Item, index: number) => `Processing item ${index + 1}` } = options;
  const loop = new ItemLoop('cursor', ports, options, write);
  checkArguments(source, options);
  const { values } = ports;
  const saved = ((await ports.checkpoint.load()) ?? {}) as Saved;
  const state = options.state === undefined ? null : new SharedState<State>(values, options.state, saved);
  let { cursor, cursor_marks: marks, processed = 0, duplicate = null, changed_type: changedType = null } = saved;
  if (duplicate !== null) throw duplicateError(duplicate);
  /** The cursors of the finished items behind an unfinished one, by index. */
  const ahead = new Map<number, StoredValue>();
  /** The same from earlier runs, until this run has read those items. */
  const skipped = new Set(saved.ahead);
  let unsaved = { count: 0, since: performance.now() };

  function write(more: object): Promise<void> {
    const finished = [...ahead.values().map(({ text }) => text), ...skipped];
    return ports.checkpoint.save({
      cursor,
      cursor_marks: marks,
      processed,
      ...state?.fields,
      duplicate,
      ...(finished.length === 0 ? {} : { ahead: finished }),
      ...(changedType === null ? {} : { changed_type: changedType }),
      ...more,
    });
  }

  async function* entries(): AsyncGenerator<Entry<Item> | typeof BARRIER> {
    const first = processed;
    let index = first;
    let after = resumePoint(values, source.start, saved) as Cursor;
    // If `read` ignores the cursor, as a query for unsent rows does, a row that could not be sent comes back in every
    // page. The last page is remembered to recognize such a row.
    let lastPage = new Set<string>();
    for (;;) {
      const items = await source.read(after);
      const page = Array.isArray(items) || types.isSet(items) || types.isMap(items) ? new Set<string>() : undefined;
      const firstOfPage = index;
      let previous: string | undefined;
      for await (const item of items) {
        const own = source.cursorOf(item);
        const stored = values.encode(own);
        const { text } = stored;
        if (text === 'null') throw new TypeError(`cursor: cursorOf returned nothing for item ${index + 1}`);
        if (text === previous) throw duplicateError((duplicate = text));
        if (index === first)
          changedType = checkCursor(ports.task, own, values.decode(stored), first + skipped.size > 0);
        previous = text;
        page?.add(text);
        if (lastPage.has(text)) continue;
        after = own;
        yield { item, index: index++, cursor: stored };
      }
      if (page === undefined || index === firstOfPage) break;
      lastPage = page;
      yield BARRIER;
    }
    // Sources such as `readline` end quietly when their signal aborts.
    ports.signal.throwIfAborted();
    if (index === first && changedType !== null && cursor !== undefined) throw nothingReadError(changedType);
  }

  await loop.run(entries(), {
    isFull: () => ahead.size >= MAX_ITEMS_AHEAD,
    paused: () => [processed, total, `Paused after ${processed}`],
    process: async ({ item, index, cursor: own }, activity) => {
      if (!skipped.delete(own.text)) {
        const work = (): unknown => each(item, index, state?.value as State);
        loop.dropAfterSave(await loop.attempt({ item, key: own.text, activity }, work, () => state?.takeSnapshot()));
      }
      ahead.set(index, own);
      for (let next = ahead.get(processed); next !== undefined; next = ahead.get(processed)) {
        ahead.delete(processed++);
        [cursor, marks] = [new EncodedJson(next.text), next.marks];
      }
      const at = performance.now();
      if ((unsaved.count += 1) >= (every ?? (at - unsaved.since >= SAVE_INTERVAL_MS ? 1 : DEFAULT_EVERY))) {
        unsaved = { count: 0, since: at };
        await loop.save();
      }
      return loop.report(() => [processed, total, message(item, index)]);
    },
  });
  changedType = null;
  await loop.save();
  await loop.report(() => [processed, total, `Processed ${processed}`], true);
  return { processed, ...(state === null ? {} : { state: state.value }) } as CursorResult<State>;
}

function resumePoint(values: StoredValues, start: unknown, { cursor, cursor_marks: marks }: Saved): unknown {
  if (marks !== undefined) return values.decode({ text: dumps(cursor), marks });
  // 2.0 has stored a small bigint without a mark.
  return typeof start === 'bigint' && typeof cursor === 'number' ? BigInt(cursor) : (cursor ?? start);
}

function checkArguments(source: { read?: unknown; cursorOf?: unknown } | undefined, options: object): void {
  if (typeof source?.read !== 'function' || typeof source.cursorOf !== 'function')
    throw new TypeError('cursor: the source must be { start, read: (after) => items, cursorOf: (item) => cursor }');
  if (Reflect.get(options, 'collect') !== undefined)
    throw new TypeError('cursor: collect would keep all results in memory. Store them yourself, or use state');
}

function duplicateError(cursor: string): TypeError {
  return new TypeError(
    `cursor: two items have the cursor ${cursor}, so a resume could skip one. Make cursorOf unique, for example with the row's id, and restart the job`,
  );
}
