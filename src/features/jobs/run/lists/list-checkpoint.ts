/**
 * Stores the checkpoint of a list in time proportional to its length. The *whole* checkpoint has the ids of all finished items,
 * and is what Python reads. It is written at each stop, and when the finished part has doubled. In between, a save
 * stores an *addition* among the list's results: only the new ids, and the other fields of the checkpoint.
 */
import { randomUUID } from 'node:crypto';
import { dumps, loadsAsText } from '../../../../protocol/serializers/json.ts';
import { isObjectNotArray } from '../../../../util/values/objects.ts';
import type { LoopStore, SaveKind } from './item-loop.ts';

/** The field that stores the `Head`. With a number appended, it is the field of that `Addition`. */
const HEAD_FIELD = 'celeriac:added:';
/** Up to this number of ids, the whole checkpoint costs no more than an addition. */
const MAX_IDS_ALWAYS_WHOLE = 100;

type Fields = Readonly<Record<string, unknown>>;

/**
 * Identifies the whole checkpoint that additions continue. If another writer has replaced that, its `revision` is
 * missing or its number of ids differs, and the additions are ignored.
 */
interface Base {
  readonly revision: string;
  readonly size: number;
}

interface Head extends Base {
  readonly additions: number;
  readonly fields: Fields;
}

interface Addition {
  readonly revision: string;
  readonly ids: readonly unknown[];
}

export class ListCheckpoint {
  readonly #store: LoopStore;
  #base: Base | undefined;
  #additions = 0;
  #savedIds = 0;

  constructor(store: LoopStore) {
    this.#store = store;
  }

  /** Returns the whole checkpoint, with the additions of a run that has crashed. */
  async load(): Promise<unknown> {
    const whole = await this.#store.load();
    if (!isObjectNotArray(whole) || !('revision' in whole)) return whole;
    const { revision, processed_ids: ids } = whole;
    const stored = await this.#store.loadResults();
    const read = (field: string): unknown => loadsAsText(stored[field] ?? 'null');
    const head = read(HEAD_FIELD) as Head | null;
    if (head === null || head.revision !== revision || !Array.isArray(ids) || head.size !== ids.length) return whole;
    const added = Array.from({ length: head.additions }, (_, at) => read(HEAD_FIELD + String(at)) as Addition | null);
    // If a delayed write of an earlier run has replaced an addition, its ids are wrong, so only the whole checkpoint counts.
    if (added.some((addition) => addition?.revision !== revision)) return whole;
    return { ...head.fields, processed_ids: [ids, ...added.map((addition) => addition?.ids)].flat() };
  }

  /**
   * @param ids - those of the finished items, in the order in which they have finished
   * @param results - written atomically with the checkpoint
   */
  save(kind: SaveKind, ids: readonly unknown[], fields: Fields, results: Record<string, string>): Promise<void> {
    const [base, from] = [this.#base, this.#savedIds];
    this.#savedIds = ids.length;
    if (kind === 'whole' || base === undefined || ids.length >= 2 * base.size) {
      const goesOn = kind !== 'whole' && ids.length >= MAX_IDS_ALWAYS_WHOLE;
      this.#base = goesOn ? { revision: randomUUID(), size: ids.length } : undefined;
      this.#additions = 0;
      const mark = this.#base && { revision: this.#base.revision };
      return this.#store.saveWithResults({ processed_ids: ids, ...fields, ...mark }, results);
    }
    results[HEAD_FIELD + String(this.#additions++)] = dumps({
      revision: base.revision,
      ids: ids.slice(from),
    } satisfies Addition);
    results[HEAD_FIELD] = dumps({ ...base, additions: this.#additions, fields } satisfies Head);
    return this.#store.saveResults(results);
  }
}
