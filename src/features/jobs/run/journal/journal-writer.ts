/**
 * Writes the changes that a run makes to its journal within one batch (batch.ts) in one call, and so atomically. Redis refuses a write
 * once a later run has written, because a write that was stuck in the network would replace results that are in use.
 */
import type { Field } from '../../../../backend/progress.ts';
import { writeCheckpoint } from '../../store/format/checkpoint-format.ts';
import type { Progress, WriteOptions } from '../../store/journal/call-progress.ts';
import { RUN_FIELD, STEP_COUNT, STEP_PREFIX, type StepRecord } from '../../store/format/journal-fields.ts';
import type { PauseSigns } from './pause-signs.ts';

export interface JournalPorts {
  readonly taskName: string;
  readonly progress: Progress;
  /**
   * How far the record of a step's start has come when its function is called, if it directly follows another step.
   * `queued` is sent when the function first waits, and so suits only a function that does not block. @defaultValue `stored`
   */
  readonly startsWhen?: 'stored' | 'sent' | 'queued';
  /** Set if the journal is known to be empty. */
  readonly blankStart?: PauseSigns | undefined;
  /** Awaited after the journal is read, before any step uses it. */
  readonly afterRead?: () => Promise<void>;
  readonly guard: <T>(write: () => Promise<T>) => Promise<T | undefined>;
}

/**
 * The new value of a field, or undefined to delete it. A record is serialized only when it is sent, because the end of
 * a quick step replaces the record of its start before that.
 */
export type Change = readonly [field: string, value: string | StepRecord | undefined];

type Changes = Map<string, Change[1]>;

interface Chunk {
  readonly changes: Changes;
  readonly unlessPaused: boolean;
  readonly tick: Promise<void>;
  readonly written: Promise<boolean | undefined>;
  characters: number;
}

/** A chunk takes no further changes beyond these sizes, so that it does not block Redis. */
const MAX_FIELDS = 1000;
const MAX_CHARACTERS = 1_048_576;

export class JournalWriter {
  readonly #ports: JournalPorts;
  readonly #pauseSigns: PauseSigns;
  #chunk: Chunk | undefined;
  #announced: Changes | undefined;
  /** True if a chunk follows the latest announcement, and would overwrite what is added to that. */
  #hasBegunChunk = false;
  #emptyCheckpoint: string | undefined;
  #runNumber = Date.now();

  constructor(ports: JournalPorts, pauseSigns: PauseSigns) {
    this.#ports = ports;
    this.#pauseSigns = pauseSigns;
  }

  /** Resolves to true if the changes were written, and no sign of a pause was found. */
  write(changes: readonly Change[], stepCount: number, unlessPaused = false): Promise<boolean | undefined> {
    let chunk = this.#chunk;
    if (chunk?.tick !== this.#pauseSigns.batch.end || chunk.unlessPaused !== unlessPaused || isFull(chunk))
      chunk = this.#chunk = this.#begin(unlessPaused);
    for (const [field, value] of changes) {
      this.#announced?.delete(field);
      chunk.changes.set(field, value);
      if (typeof value === 'string') chunk.characters += value.length;
    }
    this.#announced?.delete(STEP_COUNT);
    chunk.changes.set(STEP_COUNT, String(stepCount));
    return chunk.written;
  }

  /**
   * Sends the first record of a step, for which nothing waits. It is dropped if the step ends in this batch, and Redis ignores
   * it if it arrives after that end. The end repeats all of it, so a failure loses nothing.
   */
  announce(changes: readonly Change[], stepCount: number): void {
    const isOverfull = (this.#announced?.size ?? 0) > MAX_FIELDS;
    // A write takes its fields only out of the latest announcement, so it must follow the others.
    if (isOverfull) this.#chunk = undefined;
    if (this.#announced === undefined || this.#hasBegunChunk || isOverfull) {
      const announced = (this.#announced = new Map());
      void this.#pauseSigns.batch.end.then(() => this.#sendAnnounced(announced));
    }
    for (const [field, value] of changes) this.#announced.set(field, value);
    this.#announced.set(STEP_COUNT, String(stepCount));
    this.#hasBegunChunk = false;
  }

  #sendAnnounced(changes: Changes): void {
    if (this.#announced === changes) this.#announced = undefined;
    if (changes.size === 0) return;
    const unlessSet = [...changes.keys()].filter((field) => field.startsWith(STEP_PREFIX) && changes.get(field));
    this.#ports.guard(() => this.#send(changes, { unlessSet })).catch(() => undefined);
  }

  #begin(unlessPaused: boolean): Chunk {
    this.#hasBegunChunk = true;
    const tick = this.#pauseSigns.batch.end;
    const changes: Changes = new Map();
    const written = this.#ports.guard(() =>
      this.#send(changes, { onPause: unlessPaused ? 'prevent' : 'report' }, tick),
    );
    return { changes, unlessPaused, tick, written, characters: 0 };
  }

  /** Returns false if it has found a sign of a pause. @param tick - until it ends, further changes may be added */
  async #send(
    changes: Changes,
    { onPause, unlessSet }: Pick<WriteOptions, 'onPause' | 'unlessSet'>,
    tick?: Promise<void>,
  ): Promise<boolean> {
    if (tick !== undefined) await tick;
    const { progress, taskName } = this.#ports;
    const askedAt = performance.now();
    const fields: Field[] = [];
    const drop: string[] = [];
    changes.forEach((value, field) => {
      if (value === undefined) drop.push(field);
      else fields.push([field, typeof value === 'string' ? value : JSON.stringify(value)]);
    });
    // Large results are released with the chunk.
    if (this.#chunk?.changes === changes) this.#chunk = undefined;
    // Python's job managers resume only a job that has a checkpoint, so store an empty one if there is none.
    const checkpoint = (this.#emptyCheckpoint ??= writeCheckpoint(taskName, null));
    for (;;) {
      const version = [RUN_FIELD, this.#runNumber] as const;
      const stored = await progress.write(checkpoint, {
        keepsCheckpoint: true,
        fields,
        drop,
        version,
        onPause,
        unlessSet,
      });
      const higher = stored.fields[RUN_FIELD];
      if (higher === undefined) {
        if (onPause !== undefined) this.#pauseSigns.note(stored.isFlagged === true, askedAt);
        return stored.isFlagged !== true;
      }
      // The other run may only have had a faster clock. If this one has lost its message, the worker's fence stops it now.
      this.#runNumber = Math.max(this.#runNumber, Number(higher) + 1);
    }
  }
}

function isFull({ changes, characters }: Chunk): boolean {
  return changes.size > MAX_FIELDS || characters > MAX_CHARACTERS;
}
