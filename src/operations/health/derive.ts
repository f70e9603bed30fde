/** Derives the conditions of a system from its symptoms. Neither this file nor the rules read Redis or a clock. */
import { condition, ranked, type Condition } from './condition.ts';
import { dropConditions } from './rules/drops.ts';
import { queueConditions } from './rules/queues.ts';
import { redisConditions } from './rules/redis.ts';
import { scheduleConditions } from './rules/schedules.ts';
import { taskConditions } from './rules/tasks.ts';
import { workerConditions } from './rules/workers.ts';
import type { Symptoms } from './symptoms.ts';

/** Returns the conditions, the worst first. */
export function deriveConditions(symptoms: Symptoms): Condition[] {
  const tasks = [...taskConditions(symptoms), ...dropConditions(symptoms)];
  const failing = new Set(
    tasks.flatMap(({ kind, subject }) => (kind === 'failing-task' || kind === 'dropped-task' ? [subject] : [])),
  );
  // Such a broker stops the recording, the workers and their replies, so it is the one cause of all three.
  const isRefusing = symptoms.servers?.some(({ name, refusal }) => name === 'broker' && refusal !== null) === true;
  return ranked([
    ...redisConditions(symptoms),
    ...(isRefusing ? [] : [...queueConditions(symptoms), ...scheduleConditions(symptoms, failing)]),
    ...tasks,
    ...workerConditions(symptoms),
    ...(isRefusing ? [] : unknowns(symptoms)),
  ]);
}

function unknowns({ failedChecks = [], isRecording }: Symptoms): Condition[] {
  const cost = 'surprises';
  const failed = failedChecks.map((subject) =>
    condition('unknown', 'warning', {
      cost,
      subject,
      summary: `Cannot check the ${subject}`,
      next: "see the manager's log",
      fix: 'see the log',
    }),
  );
  if (isRecording !== false) return failed;
  const summary =
    'No manager records events, so it is unknown whether tasks fail or slow down, and whether queues grow';
  const next = "if celeriac_history_max_bytes is 0, raise it and restart the manager. Otherwise see the manager's log";
  return [...failed, condition('unknown', 'info', { cost, subject: 'history', summary, next })];
}
