/** Derives the record that shows a step with its job. */
import { isInterruption } from '../../../../protocol/origin.ts';
import { describeReason, isPause, isRetry } from '../../../../tasks/outcome/predicates.ts';
import type { OpenWaitNote, StepRecord } from '../../store/format/journal-fields.ts';
import type { Journal } from '../journal/journal.ts';
import { maskedErrorText, type ErrorOwner } from '../outcomes/stored-error.ts';
import type { Activity } from '../tree/activity.ts';
import type { Block } from '../tree/block.ts';
import type { Work } from './step-work.ts';

const MAX_ERROR_CHARACTERS = 1000;

export interface StepSite {
  readonly name: string;
  readonly work: Work;
  readonly parent: Block;
  readonly activity: Activity;
}

export interface StartRecord {
  readonly step: StepRecord & { readonly startedAt: string; readonly after: number };
  /** `startedAt` in Unix milliseconds. */
  readonly sinceMs: number;
  readonly wait: OpenWaitNote | undefined;
  /** True if the wait has lasted since an earlier run. */
  readonly isOpen: boolean;
  /** True if the step goes on after a suspension, which is no new start. */
  readonly continues: boolean;
}

export function startRecord(journal: Journal, { name, work, parent }: StepSite, hasOpenCall: boolean): StartRecord {
  const earlier = journal.stepOf(name);
  const stored = journal.notes('wait').get(name);
  const open = stored?.kind === work.kind ? stored : undefined;
  const retry = journal.notes('retry').get(name);
  // A step keeps its start until it has an outcome, because until then it runs beside all steps that end.
  const unfinished = earlier?.order === undefined ? earlier : undefined;
  const after = open === undefined ? ((retry ?? unfinished)?.after ?? journal.lastOrder) : (open.after ?? 0);
  const wait: OpenWaitNote | undefined =
    work.kind === 'step' ? undefined : (open ?? { kind: work.kind, sinceMs: Date.now(), untilMs: work.untilMs, after });
  const continues = open !== undefined || earlier?.isSuspended === true || hasOpenCall;
  const firstFailure = (earlier ?? journal.notes('failed').get(name))?.firstFailure;
  const around = parent.nearest('step');
  const startedAt = continues ? earlier?.startedAt : undefined;
  const sinceMs = startedAt === undefined ? (wait?.sinceMs ?? Date.now()) : Date.parse(startedAt);
  const step = {
    name,
    state: 'running',
    attempts: Math.max(1 + (retry?.retries ?? 0), (earlier?.attempts ?? 0) + (continues ? 0 : 1)),
    duration: null,
    error: null,
    after,
    startedAt: startedAt ?? timeText(sinceMs),
    ...(continues && earlier?.taskId !== undefined && { taskId: earlier.taskId }),
    ...(wait !== undefined && { kind: wait.kind }),
    ...(wait?.untilMs != null && { until: new Date(wait.untilMs).toISOString() }),
    ...(firstFailure !== undefined && { firstFailure }),
    ...(around !== undefined && { parent: around.activity.name }),
  } as const;
  return { step, sinceMs, wait, isOpen: open !== undefined, continues };
}

let latest = { ms: NaN, text: '' };

/** Formatting is slow, and the steps of a busy worker share their milliseconds. */
function timeText(ms: number): string {
  if (ms !== latest.ms) latest = { ms, text: new Date(ms).toISOString() };
  return latest.text;
}

/** Returns the state and the error of a step that has thrown. */
export function endOf(task: ErrorOwner, error: unknown): [state: StepRecord['state'], error?: string] {
  if (isPause(error)) return ['paused'];
  if (isRetry(error) && isInterruption(error.plan)) return ['interrupted'];
  const reason = isRetry(error) ? (error.exc ?? error) : error;
  return ['failed', maskedErrorText(task, reason, describeReason(reason), MAX_ERROR_CHARACTERS)];
}
