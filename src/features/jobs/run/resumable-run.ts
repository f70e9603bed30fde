/** Connects the checkpoint, the journal and the steps of one run, and keeps them from overwriting each other. */
import { MemoryKeyValue, type KeyValue } from '../../../backend/key-value.ts';
import { checkpointFromKwargs } from '../../../protocol/job-message.ts';
import type { TaskContext } from '../../../tasks/context/context.ts';
import { guardWrite } from '../../../tasks/context/write-guard.ts';
import { isIgnore } from '../../../tasks/outcome/predicates.ts';
import { discardJournal } from '../store/journal.ts';
import type { JobKeys } from '../store/keys.ts';
import { Checkpoint } from './checkpoint.ts';
import { isListCheckpoint } from './done-items.ts';
import type { LoopStore } from './item-loop.ts';
import { Journal } from './journal.ts';
import { Steps } from './steps.ts';
import { isLaterAttempt } from '../../../protocol/origin.ts';

export class ResumableRun {
  readonly checkpoint: Checkpoint;
  readonly steps: Steps;
  readonly #task: TaskContext;
  readonly #keys: JobKeys;
  readonly #journal: Journal;
  readonly #firstList: LoopStore;
  #hadList: Promise<boolean> | undefined;
  #hasSavedProgress = false;
  #isReplaced = false;

  constructor(task: TaskContext, keys: JobKeys) {
    const { request, name } = task;
    const values = (): KeyValue | Promise<KeyValue> => task.values();
    const guard = async (write: () => Promise<void>): Promise<void> => {
      if (!this.#isReplaced) await guardWrite(task, write);
    };
    // A direct call has no next run, and no worker that would delete its steps.
    const memory = request.calledDirectly ? new MemoryKeyValue() : undefined;
    const journal = new Journal({ taskId: request.id, taskName: name, keys, guard, values: () => memory ?? values() });
    const given = (): unknown => checkpointFromKwargs(request.kwargs);
    const checkpoint = new Checkpoint(request.id, name, values, { keys, given, guard, journal });
    this.#firstList = {
      // Progress that the handler reported before the list does not count the list's items.
      load: async () => (this.#hasSavedProgress && !checkpoint.isSavedByTask ? null : checkpoint.load()),
      save: (data) => checkpoint.save(data),
      saveWithResults: (data, results) => checkpoint.saveWithResults(data, results),
      loadResults: () => checkpoint.loadResults(),
    };
    this.#task = task;
    this.#keys = keys;
    this.#journal = journal;
    this.checkpoint = checkpoint;
    this.steps = new Steps({
      journal,
      checkpoint: this.#firstList,
      pausePoint: async () => (request.calledDirectly ? task.throwIfAborted() : task.pausePoint()),
      run: task,
    });
  }

  get clearsOnSuccess(): boolean {
    return this.checkpoint.clearsOnSuccess || this.#hasOwnProgress;
  }

  /** Saves reported progress as the checkpoint, unless a list could mistake it for its own, or lose its own to it. */
  async saveProgress(data: object): Promise<void> {
    // A list's checkpoint has no `current`. Progress has, and may have any other field.
    this.#hadList ??= this.checkpoint.load<object>().then(
      (saved) => isListCheckpoint(saved) && !Object.hasOwn(saved ?? {}, 'current'),
      () => false,
    );
    if ((await this.#hadList) || this.steps.tracksProgress || this.checkpoint.isSavedByTask) return;
    this.#hasSavedProgress = true;
    await this.checkpoint.saveProgress(data);
  }

  /** Clears the steps and calls `send`. The replacement has the same id, and may start before this run has ended. */
  async replace(send: () => Promise<never>): Promise<never> {
    const task = this.#task;
    const { id, headers, deliveryInfo } = task.request;
    try {
      if (this.#hasOwnProgress) {
        const clearing = this.checkpoint.clear();
        this.#isReplaced = true;
        await clearing;
      } else if (isLaterAttempt(task.request, headers) || deliveryInfo.redelivered || task.job.isJob) {
        // Only an earlier run can have stored steps. This fails without a result backend, which `replace` does not need.
        await guardWrite(task, async () => discardJournal(await task.values(), this.#keys, id)).catch(
          (error: unknown) => task.logger.debug('the steps of earlier runs were not deleted', { error }),
        );
      }
      return await send();
    } catch (thrown) {
      if (!isIgnore(thrown)) this.#isReplaced = false;
      throw thrown;
    }
  }

  /** True if the run has used the journal, or finished its first list. */
  get #hasOwnProgress(): boolean {
    return this.#journal.isUsed || this.#firstList.clearsOnSuccess === true;
  }
}
