/** Explains a task that is snoozed because its steps wait for other tasks. */
import { parseStep, STEP_PREFIX, waitsForTask } from '../../features/jobs/store/journal-fields.ts';
import { jobKeys } from '../../features/jobs/store/keys.ts';
import type { OperationsPorts } from '../base/ports.ts';
import { whyAdvice } from '../state/advice.ts';
import type { Whereabouts } from '../state/task-location.ts';

const MAX_LISTED_STEPS = 3;

export async function withAwaitedSteps(ports: OperationsPorts, found: Whereabouts): Promise<Whereabouts> {
  const { taskId, place, state, waitsFor, willBeDiscarded } = found;
  if ((place !== 'scheduled' && state !== 'RETRY') || willBeDiscarded !== null) return found;
  // Without a result backend or the permission to read the key, there are no steps.
  const fields = await (
    await ports.backend()
  ).values
    .getFields(jobKeys(ports.config).results(taskId))
    .catch(() => ({}));
  const steps = Object.entries(fields)
    .flatMap(([field, text]) => (field.startsWith(STEP_PREFIX) ? (parseStep(text) ?? []) : []))
    .filter(waitsForTask);
  const [first] = steps;
  if (first === undefined) return found;
  const listed = steps
    .slice(0, MAX_LISTED_STEPS)
    .map((step) => `Its step "${step.name}" waits for task ${step.taskId}.`);
  const more = steps.length > listed.length ? [`Further steps that wait: ${steps.length - listed.length}.`] : [];
  const advice = waitsFor?.kind === 'time' ? whyAdvice(first.taskId) : found.advice;
  return { ...found, summary: [found.summary, ...listed, ...more].join(' '), advice };
}
