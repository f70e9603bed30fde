/** Reads and writes the checkpoint and the journal of one call (backend/progress.ts, ../format/call.ts). */
import {
  applyToProgress,
  type Field,
  type ProgressAction,
  type ProgressAddress,
  type ProgressValues,
  type StoredProgress,
} from '../../../../backend/progress.ts';
import { expiredCheckpoint, isEmptyCheckpoint } from '../format/checkpoint-format.ts';
import { requireJobPrefix } from '../format/job-prefix.ts';
import { NOTE_PREFIXES, OF_RUN, STEP_COUNT, VERSION_FIELD } from '../format/journal-fields.ts';
import { ttlAfter, type JobKeys } from '../format/keys.ts';
import { WriteOrder } from './write-order.ts';

export interface ProgressPorts {
  readonly id: string;
  readonly keys: JobKeys;
  readonly values: () => ProgressValues | Promise<ProgressValues>;
  readonly call: () => string | Promise<string>;
  /** True for the progress of a running task, which the job manager should show. */
  readonly isRun?: boolean;
}

type Write = Extract<ProgressAction, { kind: 'write' }>;

type Conditions = Pick<ProgressAddress, 'flags' | 'unlessSet' | 'version'>;

interface Location extends Required<Pick<ProgressAddress, 'key' | 'hash' | 'keptWith' | 'call'>> {
  readonly values: ProgressValues;
}

export interface WriteOptions
  extends Partial<Pick<Write, 'keepsCheckpoint' | 'fields' | 'drop'>>, Omit<Conditions, 'flags'> {
  /** The effect of a pause request on the write. By default, the write does not check for one. */
  readonly onPause?: 'report' | 'prevent' | undefined;
}

export class Progress {
  readonly #ports: ProgressPorts;
  #isUsed = false;
  #flags: string[] | undefined;
  #location: Location | undefined;
  /** The number of accesses that wait for the location. */
  #locating = 0;
  #order: WriteOrder<StoredProgress> | undefined;

  constructor(ports: ProgressPorts) {
    this.#ports = ports;
  }

  get isUsed(): boolean {
    return this.#isUsed;
  }

  async readCheckpoint(): Promise<string | null> {
    return (await this.#apply({ kind: 'read', withFields: false })).checkpoint;
  }

  readAll(): Promise<StoredProgress> {
    return this.#apply({ kind: 'read', withFields: true });
  }

  /** Reads all fields, and checks for a pause request. */
  read(): Promise<StoredProgress> {
    return this.#apply({ kind: 'read', withFields: true }, { flags: this.#pauseFlags });
  }

  /** Reads the named fields, and checks for a pause request. */
  pick(names: readonly string[]): Promise<StoredProgress> {
    return this.#apply({ kind: 'pick', names }, { flags: this.#pauseFlags });
  }

  /** Returns those of the named fields that exist. */
  async readSome(names: readonly string[]): Promise<StoredProgress['fields']> {
    return (await this.#apply({ kind: 'pick', names })).fields;
  }

  /** @param more - fields that a subclass adds to each write */
  write(
    checkpoint: string,
    { keepsCheckpoint = false, fields = [], drop = [], unlessSet = [], version, onPause }: WriteOptions = {},
    more: readonly Field[] = [],
  ): Promise<StoredProgress> {
    const seconds = this.#ports.keys.settings.checkpointSeconds;
    const unlessFlagged = onPause === 'prevent';
    const action = {
      kind: 'write',
      checkpoint,
      keepsCheckpoint,
      fields: fields.concat(more),
      drop,
      seconds,
      unlessFlagged,
    } as const;
    const flags = onPause === undefined ? [] : this.#pauseFlags;
    return this.#apply(action, { flags, unlessSet, version });
  }

  /** Keeps the progress for its usual lifetime after the given time, in Unix milliseconds. */
  async keepPast(timeMs: number): Promise<void> {
    await this.#apply({ kind: 'extend', seconds: ttlAfter(timeMs, this.#ports.keys.settings.checkpointSeconds) });
  }

  async clear(): Promise<void> {
    await this.#apply({ kind: 'clear' });
  }

  /**
   * Marks a handler's own checkpoint as expired. If the next call with the same id and arguments loaded it, that call
   * would skip rows.
   */
  async expire(): Promise<void> {
    const text = await this.readCheckpoint();
    if (text !== null && !isEmptyCheckpoint(text)) await this.write(expiredCheckpoint(text), { drop: [VERSION_FIELD] });
  }

  /**
   * Prepares the id for a rerun or replacement: deletes progress that has a journal, and passes a bare checkpoint on.
   *
   * @param isOtherTask - true to pass it on without the version, which says nothing about that task's code
   */
  async handOver(isOtherTask = false): Promise<void> {
    const { checkpoint, fields } = await this.readAll();
    if (STEP_COUNT in fields) return this.clear();
    if (checkpoint === null) return;
    const drop = isOtherTask
      ? [VERSION_FIELD, NOTE_PREFIXES.replacement + OF_RUN].filter((name) => name in fields)
      : [];
    const seconds = this.#ports.keys.settings.checkpointSeconds;
    if (drop.length > 0)
      await this.#apply({ kind: 'write', checkpoint, keepsCheckpoint: true, fields: [], drop, seconds });
    await this.disown();
  }

  /** Leaves the progress to the next call that writes under this id. */
  async disown(): Promise<void> {
    await this.#apply({ kind: 'disown' });
  }

  /** The signs of a pause or cancel: the flag, and the meta of an older Python manager, which may ask for a pause. */
  get #pauseFlags(): string[] {
    const { id, keys } = this.#ports;
    return (this.#flags ??= [keys.pause(id), keys.legacyMeta(id)]);
  }

  /** Each `await` is costly in a run, so only the first accesses wait for the store and the call. None overtakes those. */
  #apply(action: ProgressAction, { flags = [], unlessSet, version }: Conditions = {}): Promise<StoredProgress> {
    const takesFront = this.#ports.isRun === true && !this.#isUsed && action.kind !== 'clear';
    this.#isUsed = true;
    const apply = ({ values, key, hash, keptWith, call }: Location): Promise<StoredProgress> => {
      const attempt = (): Promise<StoredProgress> =>
        applyToProgress(values, { key, hash, keptWith, call, takesFront, flags, unlessSet, version }, action);
      const isRead = action.kind === 'read' || action.kind === 'pick';
      return isRead ? attempt() : (this.#order ??= new WriteOrder()).run(attempt);
    };
    return this.#location !== undefined && this.#locating === 0 ? apply(this.#location) : this.#locate(apply);
  }

  async #locate(apply: (location: Location) => Promise<StoredProgress>): Promise<StoredProgress> {
    const { id, keys, values, call, isRun = false } = this.#ports;
    const { offeredPrefix } = keys.settings;
    this.#locating += 1;
    try {
      if (isRun && offeredPrefix !== undefined) await requireJobPrefix(offeredPrefix, await values());
      this.#location = {
        key: keys.checkpoint(id),
        hash: keys.results(id),
        keptWith: keys.record(id),
        call: await call(),
        values: await values(),
      };
    } finally {
      this.#locating -= 1;
    }
    return apply(this.#location);
  }
}
