/** Explains a suspended task by the steps that wait. */
import { PENDING, READY_STATES } from '../../protocol/states.ts';
import type { WaitingStep } from '../../protocol/waits.ts';
import type { Past } from '../base/past.ts';
import type { OperationsPorts } from '../base/ports.ts';
import { UNSTORED_ADVICE, waitAdvice } from '../state/advice.ts';
import type { Whereabouts } from '../state/task-location.ts';

const MAX_LISTED_STEPS = 3;

export async function withAwaitedSteps(ports: OperationsPorts, found: Whereabouts): Promise<Whereabouts> {
  const { taskId, waitingSteps: steps = [], willBeDiscarded } = found;
  const [first] = steps;
  if (first === undefined || willBeDiscarded !== null) return found;
  const listed = steps.slice(0, MAX_LISTED_STEPS);
  const sentences = listed.map((step) => `Its step "${step.name}" ${describeWait(step)}.`);
  if (steps.length > listed.length) sentences.push('Further steps wait too.');
  const unstored = await findUnstored(ports, listed);
  if (unstored !== undefined)
    sentences.push(`Task ${unstored.taskId} has ended with state ${unstored.state}, but has stored no result.`);
  const advice = found.advice ?? (unstored === undefined ? waitAdvice(taskId, first) : UNSTORED_ADVICE);
  return { ...found, summary: [found.summary, ...sentences].join(' '), advice };
}

function describeWait({ kind, taskId, isRetry, until }: WaitingStep): string {
  if (isRetry) return `has failed, and is retried at ${until ?? ''}`;
  if (kind === 'sleep') return `sleeps until ${until ?? ''}`;
  return `waits for ${kind === 'call' ? `task ${taskId ?? ''}` : 'a value'}${until === null ? '' : `, until ${until} at the latest`}`;
}

/** Returns a call whose end the history has recorded, although the result backend knows nothing of it. */
async function findUnstored(
  ports: OperationsPorts,
  steps: readonly WaitingStep[],
): Promise<{ readonly taskId: string; readonly state: string } | undefined> {
  const backend = await ports.backend();
  for (const { taskId } of steps) {
    if (taskId === undefined || !backend.isEnabled) continue;
    // A worker stores a result before it reports the end, so the history is read first.
    const past: Past = await ports.pastAbout(taskId)();
    const state = past.task(taskId)?.state ?? '';
    if (!READY_STATES.has(state)) continue;
    const [meta] = await backend.fetchMany([taskId]);
    if (!(meta instanceof Error) && meta?.status === PENDING) return { taskId, state };
  }
  return undefined;
}
