/** Maps BullMQ option names to their celeriac equivalents, for hints in error messages. */
const CALL_OPTION_HINTS: Readonly<Record<string, string>> = {
  attempts: "the task's option maxRetries",
  backoff: "the task's option retryBackoff",
  deduplication: "debounce, or the task's option unique",
  delay: 'countdown, in seconds',
  jobId: "taskId, or the task's option unique to prevent duplicates",
  removeOnComplete: 'the setting resultExpires',
  removeOnFail: 'the setting resultFailureExpires',
  repeat: 'the setting beatSchedule',
};

const TASK_OPTION_HINTS: Readonly<Record<string, string>> = {
  attempts: 'maxRetries, which does not count the first run',
  backoff: 'retryBackoff, in seconds, with autoretryFor',
  concurrency: 'limits: { concurrency }',
  limiter: 'limits: { rate }',
  timeout: 'timeLimit, in seconds',
};

/** Returns a hint for a BullMQ option, such as ` (write countdown, in seconds)`, or an empty string. */
export function bullmqHint(option: string, where: 'call' | 'task'): string {
  const names = where === 'call' ? CALL_OPTION_HINTS : TASK_OPTION_HINTS;
  return Object.hasOwn(names, option) ? ` (write ${names[option]})` : '';
}
