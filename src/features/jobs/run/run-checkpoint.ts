/**
 * The checkpoint as one run uses it. A run may have one writer of its position: the handler, `task.progress()`, or a loop
 * outside a step. If a second writer replaced the position of the first, the next run could skip work, so the second gets
 * an error. A save in a hook, or in a `catch` after a stop or a loop's error, is merged into the position instead.
 */
import { IllegalStateError } from '../../../errors.ts';
import { checkpointFromKwargs, RESUMES_HEADER } from '../../../protocol/job-message.ts';
import { dumps, loads } from '../../../protocol/serializers/json.ts';
import { partsOf, type TaskContext } from '../../../tasks/context/context.ts';
import { isInHook } from '../../../tasks/context/write-guard.ts';
import { withoutAutoretry } from '../../../tasks/retry.ts';
import { isPlainObject } from '../../../util/values/objects.ts';
import {
  checkpointOfRun,
  writeCheckpoint,
  writeClearedCheckpoint,
  type CheckpointMarks,
  type ProgressData,
  type StoredCheckpoint,
} from '../store/format/checkpoint-format.ts';
import { Checkpoint, type CheckpointOptions } from './journal/checkpoint.ts';
import type { LoopStore } from './lists/item-loop.ts';
import { mayBeReplay } from './quiet-replay.ts';
import type { RunStop } from './run-stop.ts';
import { beforePosition } from './steps/uncommitted.ts';

/** `either` is `saveProgressCheckpoint`. The handler calls it, but it stores progress, so it conflicts only with a loop. */
type Writer = 'handler' | 'progress' | 'either' | 'loop';

const WRITERS: Readonly<Record<Writer, string>> = {
  handler: 'the handler',
  progress: 'task.progress()',
  either: 'saveProgressCheckpoint()',
  loop: 'a list or cursor outside a step',
};

interface RunCheckpointPorts extends Required<Pick<CheckpointOptions, 'keys' | 'guard' | 'journal' | 'progress'>> {
  readonly stop: RunStop;
  /** Makes an error end the run, even if the handler catches it. */
  readonly interrupt: (error: Error) => void;
}

export class RunCheckpoint extends Checkpoint {
  /** Stores the first list outside a step. */
  readonly firstList: LoopStore;
  /** True from `clear()` until the next save. */
  isCleared = false;
  /** True once `load()` has returned data. */
  hasLoadedData = false;
  readonly #task: TaskContext;
  readonly #ports: RunCheckpointPorts;
  readonly #given: () => unknown;
  #writer: Writer | undefined;
  #earlier: Promise<StoredCheckpoint | undefined> | undefined;
  /** The stored text, if this run knows it. */
  #text: string | null | undefined;
  #hasLoaded = false;
  #hasSaved = false;
  #hasLoopThrown = false;
  #hasMovedOn = false;
  #hasSucceeded = false;

  constructor(task: TaskContext, ports: RunCheckpointPorts) {
    const given = (): unknown => checkpointFromKwargs(task.request.kwargs);
    super(task.request.id, task.name, () => task.values(), { ...ports, given });
    this.#task = task;
    this.#ports = ports;
    this.#given = given;
    this.firstList = {
      // If progress was saved here, the list would take its `current` for the number of finished items, and skip those.
      load: () => this.#read().then(({ data, savedBy }) => (savedBy === 'progress' ? null : data)),
      save: (data) => this.firstList.saveWithResults(data, {}),
      saveWithResults: (data, results) => {
        this.isCleared = false;
        this.#text = undefined;
        return this.saveWithResults(data, results);
      },
      saveResults: (results) => this.saveResults(results),
      loadResults: () => this.loadResults(),
    };
  }

  /** True if the handler has saved a position of its own in this run. */
  get isSavedByHandler(): boolean {
    return this.#hasSaved && this.#writer === 'handler';
  }

  /** False for the first run of a call. */
  get mayBeInherited(): boolean {
    const { request } = this.#task;
    const isResumed = RESUMES_HEADER in request.headers || this.#given() !== undefined;
    return isResumed || mayBeReplay(request) || request.replacedTaskNesting > 0;
  }

  override async load<Data = unknown>(): Promise<Data | null> {
    this.#hasLoaded = true;
    const { data } = await this.#read();
    this.hasLoadedData ||= data !== null;
    return data as Data | null;
  }

  override save(data: unknown): Promise<void> {
    return this.#save('handler', data, 'handler');
  }

  /** Saves progress as the position. */
  saveProgress(data: ProgressData): Promise<void> {
    return this.#save('either', data, 'progress');
  }

  /** Resolves to the function that saves reported progress, or to undefined if progress is only shown. */
  async progressSaver(): Promise<((data: ProgressData) => Promise<void>) | undefined> {
    if (this.#option === false || isInHook(this.#task)) return undefined;
    if (this.#option === true) return this.claim('progress') ? (data) => this.saveProgress(data) : undefined;
    // 1.x saved progress by default. If a job with such a checkpoint stopped updating it, its next pass would start at
    // the outdated position. So that job goes on saving its progress.
    const { savedBy } = (await this.#readEarlier()) ?? {};
    if (savedBy !== 'progress' && savedBy !== 'hook') return undefined;
    return async (data) =>
      this.#writer === undefined ? this.#write(this.#textOf(data, { savedBy: 'progress' })) : undefined;
  }

  /**
   * Makes `writer` the run's only writer. Returns false if the run has another, but its loop has thrown or the run is
   * stopped. The caller is then probably a `catch`, which may add to the position.
   * @throws IllegalStateError if the run has another writer, in any other case
   */
  claim(writer: Writer): boolean {
    const first = (this.#writer ??= writer);
    if (first === 'either' && writer !== 'loop') this.#writer = writer;
    if (this.#writer === writer || (writer === 'either' && first !== 'loop')) return true;
    if (writer !== 'loop' && (this.#hasLoopThrown || this.#ports.stop.reason !== undefined)) return false;
    const cure = [first, writer].includes('loop')
      ? 'Use task.each(name, source, fn) for each list and cursor, with the current file, table or pass in its name'
      : 'Set the option checkpointOnProgress to false, and save each position yourself';
    const text = `both ${WRITERS[first]} and ${WRITERS[writer]} keep the position of "${this.#task.name}", so its next run could skip work. ${cure}`;
    const error = withoutAutoretry(new IllegalStateError(text));
    this.#ports.interrupt(error);
    throw error;
  }

  /**
   * Runs a list or cursor that is outside all steps. A cursor is stored in the journal, so it is normally no writer of
   * the checkpoint. But only its order in the handler identifies it. If a handler loads a position to go on with its
   * second file, that file would get the first file's cursor. So after `load()`, a cursor counts as a writer too.
   */
  async withLoop<Result>(kind: 'list' | 'cursor', run: () => Promise<Result>): Promise<Result> {
    if (kind === 'cursor' && !this.#hasLoaded) return run();
    if (!isInHook(this.#task)) this.claim('loop');
    this.#hasLoopThrown = false;
    return run().catch((error: unknown) => {
      this.#hasLoopThrown = true;
      throw error;
    });
  }

  /** Saves the data of the pause point at which the run stops. */
  async saveAtPause(data: unknown): Promise<void> {
    if (this.#hasSaved) return this.save(data);
    beforePosition(this.#task);
    const copy = loads(dumps(data));
    const stored = await this.#read();
    const isKept = stored.data !== null && stored.savedBy === 'handler';
    await this.#write(this.#textOf(copy, isKept ? stored.marks : { savedBy: 'handler', isOfPause: true }));
  }

  /**
   * Call this when the run passes a pause point with data. Such data is saved only if the run pauses. If the position of
   * an earlier pause stayed, nothing would update it, and the job's next file or pass would start there. So it is cleared.
   */
  async moveOn(): Promise<void> {
    if (this.#hasMovedOn) return;
    this.#hasMovedOn = true;
    await this.#dropIf(({ marks }) => marks.isOfPause === true);
  }

  /**
   * Call this before a retry that has no error, and so may begin a new pass. 1.x did not mark the position of a pause,
   * so `moveOn` cannot recognize it, and the new pass would start there. It is cleared here instead.
   */
  async beforeNewPass(): Promise<void> {
    if (this.#hasMovedOn && this.#option === undefined) await this.#dropIf(({ marks }) => marks.savedBy === undefined);
  }

  /**
   * Call this before a retry or replacement with other arguments, which is refused if it would inherit a position. 1.x
   * saved progress by default, so a task that only shows its progress would fail. That checkpoint is therefore cleared.
   */
  async beforeOtherArguments(): Promise<void> {
    if (this.#option === undefined) await this.#dropIf(({ savedBy }) => savedBy === 'progress');
  }

  override async clear(): Promise<void> {
    const { guard, progress, journal, stop } = this.#ports;
    stop.noteClear();
    this.isCleared = true;
    this.#hasSaved = false;
    this.#text = undefined;
    this.#earlier = Promise.resolve(undefined);
    if (this.#given() === undefined || this.#hasSucceeded) return super.clear();
    // If the checkpoint were deleted, the next run would go back to the data in its message. So it is replaced with a
    // cleared one, in one write that a crash cannot interrupt.
    await guard(async () => {
      const drop = Object.keys((await progress.readAll()).fields);
      await progress.write(writeClearedCheckpoint(this.#task.name), { drop });
    });
    journal.reset();
    this.clearsOnSuccess = true;
  }

  /** Like `clear`, before a replacement. That has a new message, so no cleared checkpoint is needed to hide this one's data. */
  delete(): Promise<void> {
    return super.clear();
  }

  /** Call this before the hooks of a success. No further run reads the message, so `clear` may delete the checkpoint. */
  noteSuccess(): void {
    this.#hasSucceeded = true;
  }

  get #option(): boolean | undefined {
    return partsOf(this.#task).task.options.checkpointOnProgress;
  }

  async #save(writer: Writer, data: unknown, savedBy: 'handler' | 'progress'): Promise<void> {
    const { stop, progress } = this.#ports;
    const text = this.#textOf(data, { savedBy });
    if (isInHook(this.#task)) return stop.hasDiscarded ? undefined : this.#merge(text);
    const isWriter = this.claim(writer);
    if (isWriter) beforePosition(this.#task);
    const write = (): Promise<void> => {
      this.#hasSaved = true;
      return isWriter ? this.#write(text) : this.#merge(text);
    };
    if (stop.reason === undefined) return write();
    return stop.saveOnce(() => {
      // A cold shutdown may end the process before Redis replies. So the save and its undo wait for a reply only if they must.
      const before = this.#text === undefined ? progress.readCheckpoint() : this.#text;
      const written = write();
      const ended = Promise.allSettled([before, written]);
      const undo = async (): Promise<void> => {
        if (!isWriter) await ended;
        await this.#write((await before) ?? this.#textOf(null));
      };
      return { written, undo };
    });
  }

  /** Adds the fields of an encoded checkpoint to the stored position. Data that has no fields, such as a number, replaces it. */
  async #merge(text: string): Promise<void> {
    const { data } = checkpointOfRun(this.key, text);
    const stored = await this.#read();
    if (stored.data === null || !isPlainObject(data)) await this.#write(text);
    else if (isPlainObject(stored.data)) await this.#write(this.#textOf({ ...stored.data, ...data }, stored.marks));
  }

  async #dropIf(test: (earlier: StoredCheckpoint) => boolean): Promise<void> {
    const earlier = await this.#readEarlier();
    if (earlier === undefined || this.#hasSaved || this.#writer === 'loop' || !test(earlier)) return;
    this.#earlier = Promise.resolve(undefined);
    await this.#write(writeClearedCheckpoint(this.#task.name));
  }

  /** Resolves to the position that an earlier run has left, or to undefined. A first run reads nothing. */
  #readEarlier(): Promise<StoredCheckpoint | undefined> {
    if (!this.mayBeInherited || this.#hasSaved) return Promise.resolve(undefined);
    // An invalid checkpoint fails `load()`, but must not fail a handler that only reports progress.
    const reading = (): Promise<StoredCheckpoint | undefined> => this.#read().catch(() => undefined);
    return (this.#earlier ??= reading().then((stored) => (stored?.data === null ? undefined : stored)));
  }

  async #read(): Promise<StoredCheckpoint> {
    const text = await this.#ports.progress.readCheckpoint();
    // If a write was made while this read was pending, `#text` is newer than the reply, and stays.
    this.#text ??= text;
    return checkpointOfRun(this.key, text, this.#given);
  }

  #textOf(data: unknown, marks?: CheckpointMarks): string {
    return writeCheckpoint(this.#task.name, data, marks);
  }

  async #write(text: string): Promise<void> {
    const { guard, progress } = this.#ports;
    this.isCleared = false;
    this.#text = text;
    await guard(async () => {
      await progress.write(text);
    });
  }
}
