/**
 * Keeps a replay on its path after a plain Error has stood in for one of an unknown class. No code can see whether the handler
 * tests for that class. So the replay must reach the steps that have followed the error before, or else the job fails.
 */
import { IllegalStateError } from '../../../../errors.ts';
import { partsOf, type TaskContext } from '../../../../tasks/context/context.ts';
import { isInHook } from '../../../../tasks/context/write-guard.ts';
import { withoutAutoretry } from '../../../../tasks/retry.ts';
import { withTimeout } from '../../../../util/async/with-timeout.ts';
import {
  OF_RUN,
  startOf,
  type Attempt,
  type Mark,
  type MarkedType,
  type NextStep,
  type Rank,
  type StepRecord,
} from '../../store/format/journal-fields.ts';
import type { Journal } from '../journal/journal.ts';
import type { Block } from '../tree/block.ts';
import { isOfAttempt } from './step-failures.ts';

/** How long a check waits for the next step to be reached. Another branch of the handler may be on its way there. */
const MAX_HOLD_MS = { worker: 10_000, test: 2000 };

export interface StandInPorts {
  readonly task: TaskContext;
  readonly journal: Journal;
  readonly hasStarted: (name: string) => boolean;
  /** Returns true if the handler goes on from a checkpoint of its own, and so may skip any step. */
  readonly hasOwnPosition: () => boolean;
}

/** A step whose outcome has a stand-in, with the block around it and the order of that outcome. */
interface StandIn {
  readonly name: string;
  readonly parent: Block;
  readonly order: number | undefined;
}

export class StandIns {
  /** Set once the replay has left its path. The run ends with it, whatever the handler does. */
  refusal: IllegalStateError | undefined;
  readonly #ports: StandInPorts;
  /** The first step of each unknown class. */
  readonly #classes = new Map<string, string>();
  /** The steps that are yet to be reached, with their blocks. */
  readonly #ahead = new Map<string, Block>();
  readonly #stopped: NextStep[] = [];
  #reached: PromiseWithResolvers<void> | undefined;

  constructor(ports: StandInPorts) {
    this.#ports = ports;
  }

  /**
   * Call this when the outcome of a step has a stand-in.
   * @param failuresOf - returns the stored failures that this run throws again
   */
  note(className: string, { name, parent, order = 0 }: StandIn, failuresOf: (name: string) => readonly Rank[]): void {
    const { journal, hasStarted } = this.#ports;
    this.#classes.getOrInsert(className, name);
    // The error reaches only the blocks around its step. Others may be skipped, or replayed as a whole.
    const siteOf = (step: Pick<NextStep, 'parent' | 'item'>): Block | undefined =>
      parent.chain.find(
        (block) => block.nearest('step')?.activity.name === step.parent && block.nearest('item')?.path === step.item,
      );
    const later = (journal.notes('next').get(OF_RUN) ?? []).filter((step) => !this.#hasBegun(step));
    // After a retry, a step that has failed may succeed. The steps that followed its failure need not come again.
    let end = Infinity;
    for (const step of journal.steps) {
      const item = journal.notes('item').get(step.name);
      const next = { name: step.name, after: startOf(step), parent: step.parent, item };
      if (next.after < order || siteOf(next) === undefined) continue;
      const failures = failuresOf(step.name);
      const failedAt = step.firstFailure?.order ?? 0;
      if (failedAt > order && !failures.some((failure) => failure.order === failedAt)) end = Math.min(end, failedAt);
      // A step of a saved item, and a wait that has lost a race, have only their record.
      const isStored = failures.length > 0 || journal.results.has(step.name) || journal.notes('wait').has(step.name);
      if (isStored || isUnfinished(step)) later.push(next);
    }
    for (const step of later.sort((a, b) => a.after - b.after)) {
      const site = step.after >= order && step.after < end ? siteOf(step) : undefined;
      if (site !== undefined && (step.name === name || !hasStarted(step.name))) this.#ahead.set(step.name, site);
    }
  }

  reach(name: string): void {
    if (!this.#ahead.delete(name)) return;
    this.#reached?.resolve();
    this.#reached = undefined;
  }

  /** Call this before a step makes an attempt. Like `beforeEnd`, but one that an earlier run has begun may always go on. */
  beforeAttempt(name: string, parent: Block): Promise<void> | undefined {
    if (this.#ahead.size === 0) return undefined;
    const { journal } = this.#ports;
    const step = journal.stepOf(name);
    const isBegun = journal.notes('wait').has(name) || (step !== undefined && isUnfinished(step));
    return isBegun ? undefined : this.#check(parent, parent.chain.at(-1) as Block, `started step "${name}"`);
  }

  /** Call this when the code of a block has ended. Interrupts the block if it has missed a step. Never rejects. */
  beforeEnd(block: Block): Promise<void> | undefined {
    return this.#ahead.size === 0 ? undefined : this.#check(block, block, 'ended');
  }

  /** Call this if a pause or shutdown has stopped a new step. It may have no record then, but the replay must reach it too. */
  noteStopped(name: string, parent: Block, after: number): void {
    const { journal } = this.#ports;
    const hasErrors = (marks: readonly Mark[]): boolean =>
      marks.some((mark) => (mark.at(-1) as MarkedType | undefined)?.type === 'Error');
    if (journal.notes('failures').size === 0 && !journal.notes('marks').values().some(hasErrors)) return;
    this.#stopped.push({
      name,
      after,
      parent: parent.nearest('step')?.activity.name,
      item: parent.nearest('item')?.path,
    });
  }

  /**
   * Call this when the run has ended with an error or interruption. Never rejects.
   * @param hasForgotten - true if the next run starts a failed step anew, and so may take another path
   */
  async saveStopped(hasForgotten: boolean): Promise<void> {
    if (!hasForgotten && this.#stopped.length === 0) return;
    await this.#ports.journal.saveNote('next', OF_RUN, hasForgotten ? undefined : this.#stopped).catch(() => undefined);
  }

  /** Makes the stored errors outlast the job's failure, so that its resume replays them. Without an id, they belong to any. */
  async keepErrors(): Promise<void> {
    const { task, journal } = this.#ports;
    const kept = <Each extends Attempt>(each: Each): Each =>
      isOfAttempt(each, task.request) ? { ...each, parentId: undefined } : each;
    await Promise.all([
      ...Array.from(journal.notes('failures'), ([name, all]) => journal.saveNote('failures', name, all.map(kept))),
      ...Array.from(journal.notes('calls'))
        .filter(([, all]) => all.some(({ failure }) => failure !== undefined))
        .map(([name, all]) => journal.saveNote('calls', name, all.map(kept))),
    ]);
  }

  /** @param scope - the block whose steps must have been reached */
  async #check(block: Block, scope: Block, instead: string): Promise<void> {
    const { task, hasOwnPosition } = this.#ports;
    if (isInHook(task) || hasOwnPosition()) return;
    for (let isOverdue = this.refusal !== undefined; ;) {
      const [missed] = this.#ahead.entries().find(([, site]) => site.isWithin(scope)) ?? [];
      if (missed === undefined || partsOf(task).controller.signal.aborted) return;
      if (isOverdue) {
        block.interrupt((this.refusal ??= this.#errorOf(instead, missed)));
        return;
      }
      const reached = (this.#reached ??= Promise.withResolvers());
      // Otherwise a wait that has lost a race would suspend the run meanwhile.
      const holding = block.activity.open('step', missed);
      await withTimeout(MAX_HOLD_MS[task.isCapturing ? 'test' : 'worker'], reached.promise);
      holding.close();
      isOverdue = reached === this.#reached;
    }
  }

  #hasBegun({ name, after }: NextStep): boolean {
    const step = this.#ports.journal.stepOf(name);
    return step !== undefined && startOf(step) >= after;
  }

  #errorOf(instead: string, missed: string): IllegalStateError {
    const sources = Array.from(this.#classes, ([className, step]) => `${className} of step "${step}"`);
    const calls = Array.from(this.#classes.keys(), (className) => `app.errorClass('${className}', ${className})`);
    return withoutAutoretry(
      new IllegalStateError(
        `this process does not know the error class ${sources.join(' and ')}, so the replay got a plain Error. It then ${instead} before it reached step "${missed}", as an earlier run did. Register the class with ${calls.join(' and ')}, and resume the job`,
      ),
    );
  }
}

function isUnfinished({ order, kind }: StepRecord): boolean {
  return order === undefined && kind === undefined;
}
