/**
 * Celery's log sentences, the words people grep for and parsers look at: the formats of celery/app/trace.py,
 * celery/worker/consumer/*.py, celery/worker/request.py, celery/worker/control.py and celery/apps/worker.py, 5.6.3.
 * Callers on the hot path ask `logger.isEnabled` first, so that no string is made for nothing.
 */

import { cutText } from '../util/values/cut-text.ts';

/** Longest part of a message's body that is shown. Celery: consumer.py dump_body, 1024. */
const BODY_SHOWN = 1_024;

/** Instead of a body or a result, where `celeriac_hide_arguments` is set. */
export const HIDDEN = '...';

/** Celery drops a message that it cannot run, and says so here. */
const KEPT = 'The message is kept as a dead letter: celeriac dead-letter list.';

export const sentences = {
  taskReceived: (name: string, id: string) => `Task ${task(name, id)} received`,
  /** debug */
  taskAccepted: (name: string, id: string, pid: number) => `Task accepted: ${task(name, id)} pid:${pid}`,
  /** `result` as Python's repr prints it. */
  taskSucceeded: (name: string, id: string, runtimeSeconds: number, result: string) =>
    `Task ${task(name, id)} succeeded in ${runtimeSeconds}s: ${result}`,
  /** error; `exception` as Python's repr: ValueError('x'). */
  taskFailed: (name: string, id: string, exception: string, traceback: string | null = null) =>
    withTraceback(`Task ${task(name, id)} raised unexpected: ${exception}`, traceback),
  /** info; the task lists the error in `throws`. */
  taskFailedExpectedly: (name: string, id: string, exception: string) =>
    `Task ${task(name, id)} raised expected: ${exception}`,
  /** critical; the failure is the worker's own. */
  taskInternalError: (name: string, id: string, exception: string, traceback: string | null = null) =>
    withTraceback(`Task ${task(name, id)} INTERNAL ERROR: ${exception}`, traceback),
  /** `reason` as Retry prints itself: Retry in 3s: ValueError('x'). */
  taskRetried: (name: string, id: string, reason: string) => `Task ${task(name, id)} retry: ${reason}`,
  taskIgnored: (name: string, id: string) => `Task ${task(name, id)} ignored`,
  taskPaused: (name: string, id: string) => `Task ${task(name, id)} paused`,
  /** warning; `exception` as Celery prints it: reject requeue=False: no. */
  taskRejected: (name: string, id: string, exception: string) => `Task ${task(name, id)} ${exception}`,
  /** Celery says the same of a revoked and of an expired task. `byHeader`: the stamp that revoked it. */
  taskRevoked: (name: string, id: string, byHeader: string | null = null) =>
    `Discarding revoked task: ${task(name, id)}${byHeader === null ? '' : ` (revoked by header: ${byHeader})`}`,
  taskExpired: (name: string, id: string) => `Discarding revoked task: ${task(name, id)}`,
  /** warning */
  softTimeLimit: (name: string, id: string, seconds: number) =>
    `Soft time limit (${seconds}s) exceeded for ${task(name, id)}`,
  hardTimeLimit: (name: string, id: string, seconds: number) =>
    `Hard time limit (${seconds}s) exceeded for ${task(name, id)}`,
  /** error */
  etaUnreadable: (eta: string, reason: string, task: string) =>
    `Couldn't convert ETA ${eta} to timestamp: ${reason}. Task: ${task}`,

  /** error; an unregistered task. */
  unknownTask: (name: string, body: Shown, headers: string | null = null) =>
    `Received unregistered task of type '${printable(name)}'.\n${KEPT}\n\nIs the module that defines it loaded (-A, include)?\n\nbody: ${shown(body)}${
      headers === null ? '' : `\nheaders: ${headers}`
    }`,
  /** error */
  invalidTask: (reason: string, body: Shown) =>
    `Received invalid task message: ${printable(reason)}\n${KEPT}\n\nbody: ${shown(body)}`,
  contentDisallowed: (reason: string, body: Shown) =>
    `Received invalid task message: ${printable(reason)}\n${KEPT}\n\nbody: ${shown(body)}`,
  /** warning; no task message at all. The first line is Celery's, which alerts match. */
  unknownMessage: (body: Shown) =>
    `Received and deleted unknown message.  Wrong destination?!?\n${KEPT}\n\nbody: ${shown(body)}`,
  /** critical */
  decodeError: (reason: string, body: Shown) =>
    `Can't decode message body: ${printable(reason)}\n\nbody: ${shown(body)}`,
  /** critical */
  ackFailed: (tag: string, reason: string) => `Couldn't ack '${tag}', reason:${reason}`,
  rejectFailed: (tag: string, reason: string) => `Couldn't reject '${tag}', reason: ${reason}`,

  connected: (url: string) => `Connected to ${url}`,
  pidboxConnected: (url: string) => `pidbox: Connected to ${url}.`,
  /** error; `next` is tryingAgain, nextFailover or empty. */
  cannotConnect: (url: string, reason: string, next: string) =>
    `consumer: Cannot connect to ${url}: ${reason}.\n${next}\n`,
  /** `max`: null for ever. */
  tryingAgain: (seconds: number, attempt: number, max: number | null) =>
    `Trying again ${humanSeconds(seconds)}... (${attempt}/${max ?? 'None'})`,
  /** critical */
  retryDisabled: (what: 'establish' | 're-establish', setting: string) =>
    `Retrying to ${what} a connection to the message broker after a connection loss has been disabled (${setting}=False). Shutting down...`,
  /** critical */
  unrecoverable: (reason: string) => `Unrecoverable error: ${reason}`,
  nextFailover: () => 'Will retry using next failover.',
  /** warning */
  connectionLost: () => 'consumer: Connection to broker lost. Trying to re-establish the connection...',
  ready: (nodename: string) => `${nodename} ready.`,
  consuming: (queue: string) => `Started consuming from ${printable(queue)}`,
  cancelling: (queue: string) => `Canceling queue ${printable(queue)}`,
  restoring: (count: number) => `Restoring ${count} unacknowledged message(s)`,
  shutdown: (how: 'Warm' | 'Cold' | 'Soft', processName = 'MainProcess') => `worker: ${how} shutdown (${processName})`,

  mingleSearching: () => 'mingle: searching for neighbors',
  mingleSync: (count: number) => `mingle: sync with ${count} nodes`,
  mingleComplete: () => 'mingle: sync complete',
  mingleAlone: () => 'mingle: all alone',
  gossipMissed: (nodename: string) => `missed heartbeat from ${printable(nodename)}`,
  /** debug */
  gossipJoined: (nodename: string) => `${printable(nodename)} joined the party`,
  gossipLeft: (nodename: string) => `${printable(nodename)} left`,

  /** warning */
  taskCancelled: (name: string, id: string) =>
    `Task ${task(name, id)} cannot be acknowledged after a connection loss since late acknowledgement is enabled for it.\nTerminating it instead.\n`,
  tasksRevoked: (ids: string) => `Tasks flagged as revoked: ${printable(ids)}`,
  terminating: (id: string, signal: string) => `Terminating ${printable(id)} (${signal})`,
  rateLimitSet: (name: string, limit: string) => `New rate limit for tasks of type ${name}: ${limit}.`,
  rateLimitsOff: (name: string) => `Rate limits disabled for tasks of type ${name}`,
  timeLimitsSet: (name: string, soft: string, hard: string) =>
    `New time limits for tasks of type ${name}: soft=${soft} hard=${hard}`,
  noSuchCommand: (name: string) => `No such control command: ${printable(name)}`,
  commandFailed: (reason: string) => `Control command error: ${reason}`,
  scalingUp: (count: number) => `Scaling up ${count} processes.`,
  scalingDown: (count: number) => `Scaling down ${count} processes.`,

  beatStarting: () => 'beat: Starting...',
  beatStopping: () => 'beat: Shutting down...',
  /** debug */
  beatTicking: (maxSeconds: number) => `beat: Ticking with max interval->${humanDuration(maxSeconds)}`,
  /** debug */
  beatWaking: (seconds: number) => `beat: Waking up ${humanSeconds(seconds)}.`,
  /** error */
  beatDisconnected: (reason: string, seconds: number) =>
    `beat: Connection error: ${reason}. Trying again in ${seconds} seconds...`,
  dueTask: (entry: string, name: string) => `Scheduler: Sending due task ${entry} (${name})`,
  /** debug */
  dueTaskSent: (name: string, id: string) => `${name} sent. id->${id}`,
  /** error; the entry cannot be sent as it is. */
  dueTaskFailed: (entry: string, reason: string) => `Message Error: Couldn't apply scheduled task ${entry}: ${reason}`,
} as const;

type Shown = string | Uint8Array;

/** A body cut to what a log can take, and its whole length in bytes. */
function shown(body: Shown): string {
  const bytes = typeof body === 'string' ? Buffer.byteLength(body) : body.byteLength;
  const text =
    typeof body === 'string'
      ? body
      : Buffer.from(body.buffer, body.byteOffset, Math.min(bytes, BODY_SHOWN * 4)).toString();
  return `${printable(cutText(text, BODY_SHOWN))}${text.length > BODY_SHOWN ? '...' : ''} (${bytes}b)`;
}

/** What comes from somebody else: its control characters must not reach a terminal, nor make lines of their own. */
export function printable(text: string): string {
  return text.replace(STEERING, escaped);
}

/** The same for a text that may have several lines. */
export function printableLines(text: string): string {
  return text.replace(STEERING, (char) => (char === '\n' || char === '\t' ? char : escaped(char)));
}

/** Control characters, line breaks of every kind, and what turns the direction of writing. */
const STEERING = /[^ -~\xa0-\u2027\u202f-\u2065\u206a-\uffff]/g;

function escaped(char: string): string {
  const code = char.charCodeAt(0).toString(16);
  return code.length > 2 ? `\\u${code}` : `\\x${code.padStart(2, '0')}`;
}

/** A task as every sentence names it. Both come from whoever sent it. */
function task(name: string, id: string): string {
  return `${printable(name)}[${printable(id)}]`;
}

function withTraceback(line: string, traceback: string | null): string {
  return traceback === null || traceback === '' ? line : `${line}\n${traceback}`;
}

const UNITS = [
  ['day', 86_400],
  ['hour', 3_600],
  ['minute', 60],
  ['second', 1],
] as const;

/** `5.00 minutes`; less than a second is "now". Celery: celery/utils/time.py humanize_seconds. */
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
