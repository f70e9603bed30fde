/**
 * Finds the failed steps that a resume would run again although the job has moved on from them. If `ship` fails and the
 * handler refunds the order, a resume would ship it. If the handler only sends an alert, the resume is harmless. The
 * journal cannot tell these apart, so a person must decide.
 */
import { JobConflictError, type HandledStep } from '../../../../errors.ts';
import { loads } from '../../../../protocol/serializers/json.ts';
import { withCommand } from '../../../../util/values/command-advice.ts';
import { shellWord } from '../../../../util/values/shell-word.ts';
import type { JobStore } from '../access/store.ts';
import {
  stepsAround,
  NOTE_PREFIXES,
  parseStep,
  readSteps,
  RESULT_PREFIX,
  startOf,
  type StepFailure,
  type StepRecord,
} from '../format/journal-fields.ts';
import { latestJob } from './current-job.ts';

const MAX_NAMED = 3;

/** Includes those of the failed jobs that its steps have called, because the resume continues these too. */
export async function handledSteps(store: JobStore, id: string, seen = new Set<string>()): Promise<HandledStep[]> {
  const latest = seen.has(id) ? null : await readSteps(store, id);
  if (latest === null) return [];
  seen.add(id);
  const flat = (await store.redis.command('HGETALL', store.keys.results(id))) as string[];
  const fields = new Map(flat.flatMap((name, i) => (i % 2 === 0 ? [[name, flat[i + 1] as string] as const] : [])));
  const journal = new FailedJournal(latest, fields);
  const handled = journal.handled();
  for (const { taskId } of journal.repeated) {
    const child = taskId === undefined ? null : await latestJob(store, taskId, id);
    if (child?.record?.endedAs === 'failed') handled.push(...(await handledSteps(store, child.id, seen)));
  }
  return handled;
}

/** @param permitted - the steps that the caller has named already */
export function handledStepsError(
  id: string,
  steps: readonly HandledStep[],
  permitted: readonly string[] = [],
): JobConflictError {
  const named = steps
    .slice(0, MAX_NAMED)
    .map(({ step, followedBy }) => `step "${followedBy}" started after step "${step}" had failed`);
  if (steps.length > MAX_NAMED) named.push(`the same for ${steps.length - MAX_NAMED} more`);
  const flags = [...permitted, ...steps.map(({ step }) => step)].map((step) => `--repeat ${shellWord(step)}`).join(' ');
  const advice = withCommand(
    'If that is safe, resume it with "repeat"',
    `celeriac jobs resume ${shellWord(id)} ${flags}`,
  );
  const message = `job ${id} was not resumed: ${named.join(', ')}. A resume runs a failed step again. ${advice}`;
  return new JobConflictError(message, 'failed', steps);
}

/** The journal of a failed job. A record of 1.4.6 has no `firstFailure`, so only its last attempt counts. */
class FailedJournal {
  /** The failed steps that the next run starts again. */
  readonly repeated: readonly StepRecord[];
  readonly #steps: ReadonlyMap<string, StepRecord>;
  readonly #fields: ReadonlyMap<string, string>;

  constructor(latest: readonly StepRecord[], fields: ReadonlyMap<string, string>) {
    const evicted = [...fields].flatMap(([field, text]) =>
      field.startsWith(NOTE_PREFIXES.failed) ? (parseStep(text) ?? []) : [],
    );
    this.#steps = new Map([...evicted, ...latest].map((step) => [step.name, step]));
    this.#fields = fields;
    this.repeated = [...this.#steps.values()].filter(
      (step) =>
        failureOrder(step) !== undefined &&
        !this.#isOfSavedItem(step) &&
        ![step.name, ...this.#around(step)].some((name) => this.#isSettled(name)),
    );
  }

  handled(): HandledStep[] {
    const steps = [...this.#steps.values()];
    const found = this.repeated.flatMap((step) => {
      const next = steps.find((other) => this.#follows(other, step));
      return next === undefined ? [] : [{ step, next }];
    });
    // A step that has failed because of an inner one is not listed, so the operator permits only the inner step.
    const outer = new Set(found.flatMap(({ step }) => this.#around(step)));
    return found.flatMap(({ step, next }) => (outer.has(step.name) ? [] : { step: step.name, followedBy: next.name }));
  }

  /**
   * Returns true if the handler has started `next` after the failure, and so may have reacted to it. A sleep does not count,
   * because it has no effect. Nor do the steps around and inside the failed one, which start again at a retry of the job.
   */
  #follows(next: StepRecord, failed: StepRecord): boolean {
    if (next === failed || next.kind === 'sleep') return false;
    if ((next.firstFailure?.after ?? startOf(next)) < (failureOrder(failed) ?? Infinity)) return false;
    if (this.#around(failed).includes(next.name) || this.#around(next).includes(failed.name)) return false;
    const [own, other] = [this.#itemOf(failed), this.#itemOf(next)];
    if (own === undefined) return true;
    if (other === undefined) return !this.#isOfSavedItem(next);
    return own === other || own.startsWith(`${other}/`) || other.startsWith(`${own}/`);
  }

  /** True if a replay returns the step's result, or throws its error again (run/outcomes/timeouts.ts, run/outcomes/stand-ins.ts). */
  #isSettled(name: string): boolean {
    if (this.#fields.has(RESULT_PREFIX + name) || this.#steps.get(name)?.state === 'completed') return true;
    const note = this.#fields.get(NOTE_PREFIXES.failures + name) ?? this.#fields.get(NOTE_PREFIXES.calls + name);
    const last = (loads(note ?? '[]') as StepFailure[]).at(-1);
    return last !== undefined && (last.timeout === 'passed' || last.parentId === undefined);
  }

  /** Saving an item deletes the results and notes of its steps, but not their records. */
  #isOfSavedItem(step: StepRecord): boolean {
    const item = this.#itemOf(step);
    if (item !== undefined) return this.#fields.has(NOTE_PREFIXES.held + item);
    return step.state === 'completed'
      ? !this.#fields.has(RESULT_PREFIX + step.name)
      : step.firstFailure?.isInItem === true;
  }

  #itemOf({ name }: StepRecord): string | undefined {
    return this.#fields.get(NOTE_PREFIXES.item + name);
  }

  #around(step: StepRecord): string[] {
    return stepsAround(step.parent, (name) => this.#steps.get(name)?.parent);
  }
}

function failureOrder({ firstFailure, state, order }: StepRecord): number | undefined {
  return firstFailure?.order ?? (state === 'failed' ? order : undefined);
}
