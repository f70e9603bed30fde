/** Explains a suspended task by the steps that wait. */
import { READY_STATES } from '../../protocol/states.ts';
import type { WaitingStep } from '../../protocol/waits.ts';
import type { OperationsPorts } from '../base/ports.ts';
import { NO_OUTCOME_ADVICE, UNSTORED_ADVICE, waitAdvice } from '../state/advice.ts';
import type { Whereabouts } from '../state/task-location.ts';
import { isDeadEnd, lacksOutcome } from '../workflow/dead-end.ts';

const MAX_LISTED_STEPS = 3;
const MAX_SEARCHES = 3;

export async function withAwaitedSteps(ports: OperationsPorts, found: Whereabouts): Promise<Whereabouts> {
  const { taskId, waitingSteps: steps = [], willBeDiscarded } = found;
  const [first] = steps;
  if (first === undefined || willBeDiscarded !== null) return found;
  const listed = steps.slice(0, MAX_LISTED_STEPS);
  const sentences = listed.map((step) => `Its step "${step.name}" ${describeWait(step)}.`);
  if (steps.length > listed.length) sentences.push('Further steps wait too.');
  const unstored = await findUnstored(ports, steps);
  if (unstored !== undefined)
    sentences.push(`Task ${unstored.taskId} has ended with state ${unstored.state}, but has stored no result.`);
  const remedy = lacksOutcome(unstored?.state) ? NO_OUTCOME_ADVICE : UNSTORED_ADVICE;
  const advice = found.advice ?? (unstored === undefined ? waitAdvice(taskId, first) : remedy);
  return { ...found, summary: [found.summary, ...sentences].join(' '), advice };
}

function describeWait({ kind, taskId, isRetry, until }: WaitingStep): string {
  if (isRetry) return `has failed, and is retried at ${until ?? ''}`;
  if (kind === 'sleep') return `sleeps until ${until ?? ''}`;
  return `waits for ${kind === 'call' ? `task ${taskId ?? ''}` : 'a value'}${until === null ? '' : `, until ${until} at the latest`}`;
}

/** Returns a call whose end the history has recorded, although the result backend has no outcome. */
async function findUnstored(
  ports: OperationsPorts,
  steps: readonly WaitingStep[],
): Promise<{ readonly taskId: string; readonly state: string } | undefined> {
  const backend = await ports.backend();
  const ids = steps.flatMap(({ taskId }) => taskId ?? []);
  if (ids.length === 0 || !backend.isEnabled) return undefined;
  // A worker stores a result before it reports the end, so the history is read first.
  const past = await (ids.length === 1 ? ports.pastAbout(ids[0] as string) : ports.past)();
  const ended = ids
    .map((taskId) => ({ taskId, state: past.task(taskId)?.state ?? '' }))
    .filter(({ state }) => READY_STATES.has(state) || lacksOutcome(state));
  const metas = await backend.fetchMany(ended.map(({ taskId }) => taskId));
  const unstored = ended.filter((_, at) => !(metas[at] instanceof Error || READY_STATES.has(metas[at]?.status ?? '')));
  for (const call of unstored.slice(0, MAX_SEARCHES))
    if (!lacksOutcome(call.state) || (await isDeadEnd(ports, call.taskId))) return call;
  return undefined;
}
