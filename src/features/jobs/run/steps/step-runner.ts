/** Runs one start of a step: replays what an earlier run has stored for it, or else does its work and records that. */
import { IllegalStateError, TaskRevokedError } from '../../../../errors.ts';
import { warnOnce } from '../../../../protocol/values/emptied.ts';
import type { TaskContext } from '../../../../tasks/context/context.ts';
import { isIgnore, isReject, isSuspension } from '../../../../tasks/outcome/predicates.ts';
import type { StepRecord } from '../../store/journal-fields.ts';
import type { Activity } from '../tree/activity.ts';
import type { Block } from '../tree/block.ts';
import { ChildCalls } from '../waits/child-calls.ts';
import type { Journal } from '../journal/journal.ts';
import type { OpenWaits } from '../waits/open-waits.ts';
import { ReplayOrder } from '../outcomes/replay-order.ts';
import type { Forgets } from './run-ending.ts';
import { StepFailures } from '../outcomes/step-failures.ts';
import { FunctionResults } from '../outcomes/function-results.ts';
import { encodeResult } from '../outcomes/step-result.ts';
import { receiveValue } from '../waits/value-wait.ts';
import { duplicateError, interrupting, rethrow } from './refusals.ts';
import { endOf, startRecord, type StepPlace } from './step-record.ts';
import { isSignature, type Work } from './step-work.ts';
import { warnIfUncommitted } from './uncommitted.ts';

const RETURNED_SIGNATURE =
  'a step has returned a signature, which is not sent. To run it, write task.call(name, signature)';

export interface StepRunnerPorts {
  readonly task: TaskContext;
  readonly journal: Journal;
  readonly pausePoint: () => Promise<void>;
  /** Called before a step returns its stored result. */
  readonly onReplay: (name: string) => Promise<void>;
}

export interface StepStart extends StepPlace {
  readonly activity: Activity;
  /** The interruption that keeps the step from running. It is read before any await, so that steps that start together all run. */
  readonly interruption: unknown;
}

export class StepRunner {
  readonly #ports: StepRunnerPorts;
  readonly #waits: OpenWaits;
  readonly #children: ChildCalls;
  readonly #failures: StepFailures;
  readonly #results: FunctionResults;
  readonly #replays = new ReplayOrder();

  constructor(ports: StepRunnerPorts, waits: OpenWaits) {
    this.#ports = ports;
    this.#waits = waits;
    this.#children = new ChildCalls(ports.task, ports.journal, waits);
    this.#results = new FunctionResults(ports.task, ports.journal);
    this.#failures = new StepFailures(ports.task, ports.journal);
  }

  /** Returns the step's encoded result. */
  async resultOf(start: StepStart): Promise<string> {
    const { task, journal, onReplay } = this.#ports;
    const { name, work, parent, interruption } = start;
    if (work.kind === 'call' && work.signature !== undefined) await this.#children.check(name, work.signature);
    await journal.load();
    const refusal = this.#refusal(start);
    if (refusal !== undefined) throw interrupting(parent, refusal);
    const failure = work.kind === 'call' ? this.#children.replay(work) : this.#failures.replay(name);
    const stored = journal.results.get(name);
    if (failure !== undefined || stored !== undefined) {
      await this.#replays.turn(failure === undefined ? journal.stepOf(name)?.order : failure.order);
      this.#failures.noteStart();
      if (failure === undefined) return onReplay(name).then(() => stored as string);
      parent.noteFailedStep(name);
      throw failure.error;
    }
    if (interruption !== undefined) return rethrow(interruption);
    task.throwIfAborted();
    // The call may be running, so the function must not do its work again.
    if (work.kind !== 'step' || !this.#children.isOpen(name)) return this.#run(start);
    const call = { kind: 'call', name, signature: undefined, untilMs: null, throwsSnooze: false } as const;
    return this.#run({ ...start, work: call });
  }

  /** Makes the next run start failed steps anew. */
  async forget(which: Forgets): Promise<void> {
    if (which === 'unhandled') await this.#failures.forgetUnhandled();
    else if (which !== 'nothing')
      await Promise.all([this.#failures.forget(), which === 'all' && this.#children.forget()]);
  }

  /** Returns an error if the stored data under this name belongs to another step. */
  #refusal({ name, work, parent }: StepStart): Error | undefined {
    const { journal } = this.#ports;
    const item = parent.nearest('item')?.path;
    const isOwn = (journal.notes('owner').get(name) ?? parent.path) === parent.path;
    if (!isOwn || (journal.notes('item').get(name) ?? item) !== item) return duplicateError(name);
    const record = work.kind === 'value' && !this.#ports.task.isCapturing ? journal.stepOf(name) : undefined;
    // Any stored result would pass for an approval.
    if (record?.state === 'completed' && record.kind !== 'value')
      return new IllegalStateError(
        `step "${name}" waits for a value, but has finished as another kind of step in an earlier run. Give it a new name`,
      );
    return work.kind === 'call' ? this.#children.mismatch(work) : undefined;
  }

  async #run(start: StepStart): Promise<string> {
    const { task, journal, pausePoint } = this.#ports;
    const { name, work, parent, activity } = start;
    const { step, wait, isOpen } = startRecord(journal, start, this.#children.isOpen(name));
    const item = parent.nearest('item')?.path;
    const starting = isOpen ? undefined : journal.startStep(step, { wait, item }, pausePoint);
    if (starting !== undefined) await starting;
    this.#failures.noteStart();
    const block = parent.open('step', JSON.stringify(name), activity);
    const record = (change: Partial<StepRecord>): StepRecord => ({ ...(journal.stepOf(name) ?? step), ...change });
    const ended = (state: StepRecord['state'], error: string | null = null): StepRecord => {
      const duration = Math.max(0, Date.now() - Date.parse(step.startedAt)) / 1000;
      return record({ state, error, duration, order: journal.nextOrder() });
    };
    // These writes are made in one tick, and so atomically.
    const finish = (last: StepRecord, result?: string): Promise<unknown>[] => [
      journal.saveStep(last, result, result === undefined ? [] : block.loopPaths),
      ...(work.kind === 'step' ? this.#forgetInside(block) : [journal.saveNote('wait', name, undefined)]),
    ];
    const suspend = (): unknown => work.kind === 'step' && journal.saveStep(record({ isSuspended: true }));
    activity.onAbandon = (reason) => {
      if (reason === 'returned') return Promise.all(finish(ended('interrupted')));
      return reason === 'suspended' ? suspend() : work.kind === 'step' && journal.saveStep(ended('interrupted'));
    };
    try {
      const result = await block.run(async () => {
        if (work.kind !== 'step') return encodeResult(name, await this.#wait(start, work, wait?.untilMs ?? null));
        this.#results.refuseRepeat(name);
        const value = await work.run();
        if (isSignature(value)) warnOnce(task, RETURNED_SIGNATURE);
        warnIfUncommitted(task, name);
        return this.#results.encode(name, value);
      });
      const writes = finish(ended('completed'), result);
      await (writes.length === 1 ? writes[0] : Promise.all(writes));
      if (parent.nearest('step') !== undefined) journal.remember(name, result);
      return result;
    } catch (error) {
      const last = ended(...endOf(task, error));
      const isFailure = block.interruption === undefined && !isIgnore(error) && !isReject(error);
      const writes: unknown[] = [];
      if (isSuspension(block.interruption)) writes.push(suspend());
      // A wait stays open when its run is interrupted, and so does a call whose outcome could not be read.
      else if (work.kind === 'call' ? !this.#children.isOpen(name) && isFailure : isFailure) {
        parent.noteFailedStep(name);
        writes.push(...finish(last));
        // The step around it has thrown, and is replayed as a whole.
        if (work.kind !== 'call' && !parent.isAbandoned) writes.push(this.#failures.save(name, error, last.order ?? 0));
      } else if (work.kind === 'step') writes.push(journal.saveStep(last));
      // The step's own error matters more than a failure to record it.
      await Promise.allSettled(writes);
      // A cancel revokes the job's calls too, and the news of that can overtake the job's own revoke.
      if (work.kind === 'call' && error instanceof TaskRevokedError && journal.mayBePaused) await pausePoint();
      throw error;
    }
  }

  async #wait(
    { name, activity }: StepStart,
    work: Exclude<Work, { kind: 'step' }>,
    untilMs: number | null,
  ): Promise<unknown> {
    if (work.kind === 'call') return this.#children.run(work, untilMs, activity);
    if (work.kind === 'value') return receiveValue(this.#ports.journal, this.#waits, { name, untilMs }, activity);
    if (!this.#ports.task.isCapturing && Date.now() < (untilMs ?? 0))
      await this.#waits.wait(activity, { name, kind: 'sleep', untilMs });
    return undefined;
  }

  /** A step that has ended is replayed as a whole. If it starts again, the steps that failed inside it run again too. */
  #forgetInside({ failedSteps }: Block): Promise<void>[] {
    return failedSteps.length === 0 ? [] : [this.#failures.forget(failedSteps), this.#children.forget(failedSteps)];
  }
}
