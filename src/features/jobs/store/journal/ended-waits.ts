/** Decides from the result backend whether a suspended task must run again. */
import type { Backend } from '../../../../backend/backend.ts';
import type { Config } from '../../../../config/config.ts';
import type { TaskMeta } from '../../../../protocol/result-meta.ts';
import { READY_STATES } from '../../../../protocol/states.ts';
import type { Waits } from '../../../../protocol/waits.ts';
import { Progress } from './call-progress.ts';
import { inheritedCall } from '../format/call.ts';
import { IDLE_FIELD, NOTE_PREFIXES, OF_RUN, STEP_COUNT, VALUE_PREFIX } from '../format/journal-fields.ts';
import { jobKeys } from '../format/keys.ts';

interface Ports {
  readonly backend: Backend;
  readonly config: Config;
}

export interface SuspendedTask {
  readonly id: string;
  readonly headers: Readonly<Record<string, unknown>>;
  readonly mayBePaused: boolean;
  /** True if the task may belong to an app with another result backend. Then nothing shows that it waits, unless its steps are here. */
  readonly mayBeForeign?: boolean;
}

/** Returns the states of the awaited calls, or null if a wait has ended. */
export async function statesWhileWaiting(
  ports: Ports,
  task: SuspendedTask,
  waits: Waits,
): Promise<readonly (TaskMeta | Error)[] | null> {
  const { calls, untilMs, loss } = waits;
  if (Date.now() >= (untilMs ?? Infinity) || loss?.lost !== undefined) return null;
  const metas = calls.length === 0 ? [] : await ports.backend.fetchMany(calls);
  const hasOutcome = metas.some((meta) => meta instanceof Error || READY_STATES.has(meta.status));
  return hasOutcome || (await isSignalled(ports, task, waits)) ? null : metas;
}

/** Returns true if an awaited value has come, the handler has gone on, or the job is asked to pause. */
export async function isSignalled(ports: Ports, task: SuspendedTask, { values, idleMs }: Waits): Promise<boolean> {
  const awaited = values.map((name) => VALUE_PREFIX + name);
  const ofSteps = task.mayBeForeign === true ? [STEP_COUNT] : [];
  const { fields, isFlagged } = await progressOf(ports, task).pick([IDLE_FIELD, ...awaited, ...ofSteps]);
  const has = (name: string): boolean => Object.hasOwn(fields, name);
  if (awaited.some(has) || Number(fields[IDLE_FIELD]) > idleMs) return true;
  if (task.mayBeForeign === true && !has(STEP_COUNT)) return true;
  if (!task.mayBePaused || isFlagged !== true) return false;
  return (await ports.backend.values.get(jobKeys(ports.config).pause(task.id))) === '1';
}

/** Returns false if the task's steps are gone. A value creates the journal's key again, but not these fields. */
export async function hasSteps(ports: Ports, task: SuspendedTask): Promise<boolean> {
  const fields = await progressOf(ports, task).readSome([STEP_COUNT, NOTE_PREFIXES.replacement + OF_RUN]);
  return Object.keys(fields).length > 0;
}

export function progressOf(
  { backend, config }: Ports,
  { id, headers }: Pick<SuspendedTask, 'id' | 'headers'>,
): Progress {
  const call = (): string => inheritedCall(headers) ?? '';
  return new Progress({ id, keys: jobKeys(config), values: () => backend.values, call });
}
