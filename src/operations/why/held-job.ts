/** Explains a parked job that its time does not hold back: its wait has ended, or it needs newer code, or another job must stop. */
import type { Found } from '../../broker/places/place.ts';
import { OBSTACLE_ATTRIBUTE } from '../../client/control/obstacles.ts';
import { registeredNames } from '../../client/control/registered-names.ts';
import { progressOf, statesWhileWaiting, type SuspendedTask } from '../../features/jobs/store/journal/ended-waits.ts';
import { neededVersion } from '../../features/jobs/store/journal/needed-version.ts';
import type { Waits } from '../../protocol/waits.ts';
import type { Fleet } from '../base/fleet.ts';
import type { OperationsPorts } from '../base/ports.ts';

export interface JobHold {
  readonly summary: string;
  readonly advice: string | null;
  /** True if the queue's workers have all replied, and none has the version. */
  readonly lacksWorker: boolean;
}

/** The message of a suspended task lists its waits until it runs, so only the result backend knows. False if that fails. */
export async function hasEndedWait(ports: OperationsPorts, message: Found, waits: Waits): Promise<boolean> {
  const store = { backend: await ports.backend(), config: ports.config };
  return statesWhileWaiting(store, taskOf(message), waits).then(
    (states) => states === null,
    () => false,
  );
}

/** Describes a job that waits for the job that it resumes. */
export function resumeHold({ taskId, taskName }: Found, awaitedId: string): JobHold {
  const summary = `Task ${taskName}[${taskId}] resumes job ${awaitedId}, and waits for that job to stop.`;
  return { summary, advice: null, lacksWorker: false };
}

/** Returns null unless a worker of the queue reports a lower version of the task than the job needs. */
export async function versionHold(ports: OperationsPorts, fleet: Fleet, message: Found): Promise<JobHold | null> {
  const { queue, taskId, taskName, envelope } = message;
  if (taskId === null || taskName === null) return null;
  const progress = progressOf({ backend: await ports.backend(), config: ports.config }, taskOf(message));
  const isReplacement = Number(envelope.headers['replaced_task_nesting']) > 0;
  const needed = await neededVersion(progress, taskName, isReplacement).catch(() => 1);
  if (needed === 1) return null;

  const nodes = [...new Set(fleet.celeriacConsumersOf(queue))].sort();
  // The obstacle is the sign of a celeriac worker, whose task has version 1 if it names none.
  const args = { taskinfoitems: [OBSTACLE_ATTRIBUTE, 'version'] };
  const reachable = nodes.filter((node) => fleet.hasMailbox(node));
  const replies = await fleet.request('registered', args, reachable);
  const versions = nodes.flatMap((node) => versionsIn(replies.get(node), taskName).map((has) => ({ node, has })));
  const older = versions.filter(({ has }) => has < needed).map(({ node, has }) => `${node} has version ${has}`);
  if (older.length === 0) return null;

  const newer = versions.filter(({ has }) => has >= needed).map(({ node }) => node);
  const silent = nodes.filter((node) => !Array.isArray(replies.get(node)));
  const held = `Task ${taskName}[${taskId}] is held back in queue "${queue}": it needs version ${needed} of its task, but ${older.join(', ')}.`;
  if (newer.length > 0)
    return { summary: `${held} It waits to be taken by ${newer.join(', ')}.`, advice: null, lacksWorker: false };
  return {
    summary: silent.length === 0 ? held : `${held} There is no reply from ${silent.join(', ')}.`,
    advice: `Start a worker with that version and -Q ${queue}. If the present code can continue the job's steps, set the task's version to ${needed}`,
    lacksWorker: silent.length === 0,
  };
}

/** Workers that share a name have one merged reply, so it can have several versions. */
function versionsIn(reply: unknown, taskName: string): number[] {
  return (Array.isArray(reply) ? reply : [])
    .filter((line) => registeredNames([line])[0] === taskName && String(line).includes(`[${OBSTACLE_ATTRIBUTE}=`))
    .map((line) => Number(/ version=(\d+)\]$/u.exec(String(line))?.[1] ?? 1));
}

function taskOf({ taskId, envelope }: Found): SuspendedTask {
  return { id: taskId ?? '', headers: envelope.headers, mayBePaused: false };
}
