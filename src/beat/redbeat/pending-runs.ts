/**
 * Sends the runs that are recorded in Redis. The script that records a run also stores it as *pending*, until the broker
 * has confirmed its message. Any celeriac beat can finish a pending run, because the send's mark makes a repetition
 * harmless. Python's redbeat sees only that the run is recorded, so it never repeats it.
 */
import { MARK_SECONDS } from '../../broker/routing/send-marks.ts';
import type { Logger } from '../../log.ts';
import { errorMessage } from '../../util/values/error-message.ts';
import { isPastDeadline, readRun, type Run } from '../run.ts';
import type { ScheduleContext } from '../schedules/schedule.ts';
import type { EntrySender } from '../send.ts';
import type { EntryKind } from './keys.ts';
import type { LeaderLock } from './leader-lock.ts';
import { readDefinition, type RedBeatDefinition } from './record.ts';
import type { RedBeatStore } from './store.ts';

/** After this time, the broker may have forgotten a run's mark. The margin allows for a difference between clocks. */
const MAX_AGE_MS = (MARK_SECONDS.long - 3600) * 1000;

/** Serializes a pending run. It has a copy of the definition, because the entry may change before the run is sent. */
export function writePending({ taskId, mark, at }: Run, definition: Buffer, owner: string): string {
  return JSON.stringify({ taskId, mark, at, owner, definition: definition.toString() });
}

export class PendingRuns {
  readonly #store: RedBeatStore;
  readonly #sender: EntrySender;
  readonly #context: ScheduleContext;
  readonly #logger: Logger;
  /** The task ids of runs that this beat has sent, but could not clear yet. */
  readonly #sent = new Set<string>();

  constructor(store: RedBeatStore, sender: EntrySender, context: ScheduleContext, logger: Logger) {
    this.#store = store;
    this.#sender = sender;
    this.#context = context;
    this.#logger = logger;
  }

  /** Sends a recorded run and clears it. Returns false if the broker is unavailable, so that the run stays pending. */
  async send(kind: EntryKind, entry: RedBeatDefinition, run: Run): Promise<boolean> {
    if (!this.#sent.has(run.taskId) && !(await this.#sender.send(entry, run))) return false;
    this.#sent.add(run.taskId);
    await this.#store.clearPending(kind, run.taskId);
    this.#sent.delete(run.taskId);
    return true;
  }

  /**
   * Finishes a run that a poll has found pending, unless it belongs to the other beat that holds the lock.
   * @returns false if the broker is unavailable.
   */
  async finish(lock: LeaderLock, taskId: string, text: string, holder: string | null, now: number): Promise<boolean> {
    const pending = this.#read(taskId, text);
    if (pending !== null) {
      const { entry, run, owner } = pending;
      if (owner === holder) return true;
      if (owner === lock.token) return this.send(lock.kind, entry, { ...run, isInherited: false });
      if (now - run.at <= MAX_AGE_MS && !isPastDeadline(entry.schedule, run.at, now, this.#context))
        return this.send(lock.kind, entry, { ...run, mark: { ...run.mark, isRequired: true } });
      this.#logger.error(
        `beat: another beat stopped while it sent ${entry.name} as task ${taskId}. It is unknown whether that run ` +
          'was sent, and too late to send it again',
      );
    }
    await this.#store.clearPending(lock.kind, taskId);
    return true;
  }

  #read(taskId: string, text: string): { entry: RedBeatDefinition; run: Run; owner: string } | null {
    try {
      const stored = JSON.parse(text) as { definition: string; owner: string };
      const run = readRun(stored);
      if (run?.taskId !== taskId) throw new TypeError('it has no valid task id, mark and time');
      return { entry: readDefinition(stored.definition), run, owner: stored.owner };
    } catch (error) {
      this.#logger.error(`beat: the pending run ${taskId} cannot be read, so it is not sent: ${errorMessage(error)}`);
      return null;
    }
  }
}
