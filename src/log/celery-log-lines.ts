/**
 * Celery's log messages, kept verbatim because people grep for them and parsers depend on them. The formats are from
 * celery/app/trace.py, celery/worker/consumer/*.py, celery/worker/request.py, celery/worker/control.py and
 * celery/apps/worker.py, 5.6.3.
 *
 * Callers on the hot path check `logger.isEnabled` first to avoid building unused strings.
 */

import { cutMessage, cutStack } from './cut-error.ts';

/** Placeholder logged instead of arguments or a result when `celeriac_hide_arguments` is set. */
export const HIDDEN = '...';

/**
 * Differs from Celery, which discards a message that cannot be run, and logs its body. The dead letter has that body, and
 * no mask would find a password in its base64.
 */
const DEAD_LETTER_HINT = 'The message is kept as a dead letter: celeriac dead-letter list.';

export const logLines = {
  taskReceived: (name: string, id: string) => `Task ${task(name, id)} received`,
  /** `result` is the Python repr of the return value. */
  taskSucceeded: (name: string, id: string, runtimeSeconds: number, result: string) =>
    `Task ${task(name, id)} succeeded in ${runtimeSeconds}s: ${result}`,
  /** Logged at error level. `exception` is a Python repr, such as `ValueError('x')`. */
  taskFailed: (name: string, id: string, exception: string, traceback: string | null = null) =>
    withTraceback(`Task ${task(name, id)} raised unexpected: ${cutMessage(exception)}`, traceback),
  /** Logged at info level, for an error that the task lists in `throws`. */
  taskFailedExpectedly: (name: string, id: string, exception: string) =>
    `Task ${task(name, id)} raised expected: ${cutMessage(exception)}`,
  /** Logged at critical level, when the error comes from the worker and not from the task. */
  taskInternalError: (name: string, id: string, exception: string, traceback: string | null = null) =>
    withTraceback(`Task ${task(name, id)} INTERNAL ERROR: ${cutMessage(exception)}`, traceback),
  /** `reason` is the string form of a Retry, such as `Retry in 3s: ValueError('x')`. */
  taskRetried: (name: string, id: string, reason: string) => `Task ${task(name, id)} retry: ${cutMessage(reason)}`,
  taskIgnored: (name: string, id: string) => `Task ${task(name, id)} ignored`,
  taskPaused: (name: string, id: string) => `Task ${task(name, id)} paused`,
  /** Logged at warning level. `exception` is in Celery's format, such as `reject requeue=False: no`. */
  taskRejected: (name: string, id: string, exception: string) => `Task ${task(name, id)} ${cutMessage(exception)}`,
  /**
   * Celery logs the same message for revoked and expired tasks. `byHeader` is the matching header if the task was
   * revoked by `revoke_by_stamped_headers`, otherwise null.
   */
  taskRevoked: (name: string, id: string, byHeader: string | null = null) =>
    `Discarding revoked task: ${task(name, id)}${byHeader === null ? '' : ` (revoked by header: ${byHeader})`}`,
  /** Logged at warning level. */
  softTimeLimit: (name: string, id: string, seconds: number) =>
    `Soft time limit (${seconds}s) exceeded for ${task(name, id)}`,
  hardTimeLimit: (name: string, id: string, seconds: number) =>
    `Hard time limit (${seconds}s) exceeded for ${task(name, id)}`,

  /** Logged at error level, for a task that is not registered. */
  unknownTask: (name: string) =>
    `Received unregistered task of type '${printable(name)}'.\n${DEAD_LETTER_HINT}\n\nIs the module that defines it loaded? Unless it is the app's own module (-A), list it in the setting imports.`,
  /** Logged at error level. */
  invalidTask: (reason: string) => `Received invalid task message: ${printable(reason)}\n${DEAD_LETTER_HINT}`,
  /**
   * Logged at warning level, for a message that is not a task message. The first line is Celery's wording, because
   * alerts match on it.
   */
  unknownMessage: `Received and deleted unknown message.  Wrong destination?!?\n${DEAD_LETTER_HINT}`,
  /** Logged at critical level. */
  decodeError: (reason: string) => `Can't decode message body: ${printable(reason)}\n${DEAD_LETTER_HINT}`,

  connected: (url: string) => `Connected to ${url}`,
  /** Logged at error level. `next` is the result of `tryingAgain`, or an empty string. */
  cannotConnect: (url: string, reason: string, next: string) =>
    `consumer: Cannot connect to ${url}: ${reason}.\n${next}\n`,
  /** `max` is the maximum number of attempts, or null to retry forever. */
  tryingAgain: (seconds: number, attempt: number, max: number | null) =>
    `Trying again ${humanSeconds(seconds)}... (${attempt}/${max ?? 'None'})`,
  /** Logged at critical level. */
  retryDisabled: (what: 'establish' | 're-establish', setting: string) =>
    `Retrying to ${what} a connection to the message broker after a connection loss has been disabled (${setting}=False). Shutting down...`,
  /** Logged at critical level. */
  unrecoverable: (reason: string) => `Unrecoverable error: ${reason}`,
  /** Logged at warning level. */
  connectionLost: () => 'consumer: Connection to broker lost. Trying to re-establish the connection...',
  ready: (nodename: string) => `${nodename} ready.`,
  restoring: (count: number) => `Restoring ${count} unacknowledged message(s)`,

  /** Logged at warning level. */
  taskCancelled: (name: string, id: string) =>
    `Task ${task(name, id)} cannot be acknowledged after a connection loss since late acknowledgement is enabled for it.\nTerminating it instead.\n`,

  beatStarting: () => 'beat: Starting...',
  beatStopping: () => 'beat: Shutting down...',
  /** Logged at debug level. */
  beatTicking: (maxSeconds: number) => `beat: Ticking with max interval->${humanDuration(maxSeconds)}`,
  /** Logged at debug level. */
  beatWaking: (seconds: number) => `beat: Waking up ${humanSeconds(seconds)}.`,
  /** Logged at error level. */
  beatDisconnected: (reason: string, seconds: number) =>
    `beat: Connection error: ${reason}. Trying again in ${seconds} seconds...`,
  dueTask: (entry: string, name: string) => `Scheduler: Sending due task ${entry} (${name})`,
  /** Logged at debug level. */
  dueTaskSent: (name: string, id: string) => `${name} sent. id->${id}`,
  /** Logged at error level, when a schedule entry is invalid and cannot be sent. */
  dueTaskFailed: (entry: string, reason: string) => `Message Error: Couldn't apply scheduled task ${entry}: ${reason}`,
} as const;

/** Escapes control characters in untrusted input, so that it cannot control a terminal or forge log lines. */
export function printable(text: string): string {
  return text.replace(CONTROL_CHARS, escaped);
}

/** Like `printable`, but keeps newlines and tabs. */
export function printableLines(text: string): string {
  return text.replace(CONTROL_CHARS, (char) => (char === '\n' || char === '\t' ? char : escaped(char)));
}

/** Matches control characters, all kinds of line breaks, and bidirectional text overrides. */
const CONTROL_CHARS = /[^ -~\xa0-\u2027\u202f-\u2065\u206a-\uffff]/g;

function escaped(char: string): string {
  const code = char.charCodeAt(0).toString(16);
  return code.length > 2 ? `\\u${code}` : `\\x${code.padStart(2, '0')}`;
}

/** Formats a task as `name[id]`. Both values come from the sender, so they are escaped. */
function task(name: string, id: string): string {
  return `${printable(name)}[${printable(id)}]`;
}

function withTraceback(line: string, traceback: string | null): string {
  return traceback === null || traceback === '' ? line : `${line}\n${cutStack(traceback)}`;
}

const UNITS = [
  ['day', 86_400],
  ['hour', 3_600],
  ['minute', 60],
  ['second', 1],
] as const;

/**
 * Formats a duration, such as `5.00 minutes`. Returns `now` for less than a second. Celery: celery/utils/time.py
 * humanize_seconds.
 */
export function humanDuration(seconds: number): string {
  const rounded = Number(seconds.toFixed(2));
  const unit = UNITS.find(([, length]) => rounded >= length);
  if (!unit) return 'now';
  const count = rounded / unit[1];
  return `${count.toFixed(2)} ${unit[0]}${count === 1 ? '' : 's'}`;
}

function humanSeconds(seconds: number): string {
  const duration = humanDuration(seconds);
  return duration === 'now' ? duration : `in ${duration}`;
}
