/**
 * Tracks the tasks whose messages the TAKE script leaves in their lists: tasks that only other workers run (per queue),
 * and tasks that are throttled (throttled-tasks.ts). A task is added only after one of its messages has arrived, so
 * most workers filter nothing.
 */
import type { Delivery } from '../holding/delivery.ts';
import { needsSpelling } from '../holding/needs.ts';
import { Anchors } from './anchors.ts';
import { dumps } from '../../protocol/serializers/json.ts';

/**
 * Maximum number of task names kept per queue. An evicted name costs one extra round trip when that task arrives again.
 */
const MAX_NAMES = 5000;

/**
 * Special keys in the filter for the TAKE script: "all other queues", and "skip every task except those listed". They
 * cannot collide with real names, because queue names are quoted in the filter and task names are not.
 */
const OTHER_QUEUES = '*';
const INVERTED = '"inverted"';

interface Names {
  /** When a message of one of these tasks was last seen, in Unix milliseconds. */
  seenAt: number;
  readonly tasks: Set<string>;
}

export class SkippedTasks {
  readonly anchors = new Anchors();
  readonly #throttled = new Set<string>();
  readonly #queues = new Map<string, Names>();
  #json: string | undefined = '';

  get queues(): string[] {
    return [...this.#queues.keys()];
  }

  tasksOf(queue: string): string[] {
    return [...(this.#queues.get(queue)?.tasks ?? [])];
  }

  has(queue: string, task: string): boolean {
    return this.#throttled.has(task) || this.#queues.get(queue)?.tasks.has(task) === true;
  }

  /** The filter as a JSON argument for the TAKE script, or '' if no task is skipped. */
  get text(): string {
    if (this.#queues.size === 0 && this.#throttled.size === 0) return '';
    const throttled = [...this.#throttled];
    this.#json ??= JSON.stringify({
      ...Object.fromEntries(
        [...this.#queues].map(([queue, { tasks }]) => [JSON.stringify(queue), tableOf([...tasks, ...throttled])]),
      ),
      ...(throttled.length === 0 ? {} : { [OTHER_QUEUES]: tableOf(throttled) }),
    });
    return this.#json;
  }

  /** Returns the filter for the tasks that only other workers run in one queue, as JSON. */
  textOf(queue: string): string {
    return JSON.stringify(tableOf(this.tasksOf(queue)));
  }

  throttle(task: string): void {
    if (!this.#throttled.has(task)) this.#json = undefined;
    this.#throttled.add(task);
  }

  /** @param exhausted - the lists that are known to hold no message of the task. The others are scanned again. */
  unthrottle(task: string, exhausted: readonly string[]): void {
    this.#throttled.delete(task);
    this.#json = undefined;
    this.anchors.keepOnly(exhausted);
  }

  /** Makes fetches leave this task's messages in the queue, and those that are marked as needing it (holding/needs.ts). */
  add(queue: string, task: string): void {
    const names = this.#queues.getOrInsertComputed(queue, () => ({ seenAt: 0, tasks: new Set<string>() }));
    names.seenAt = Date.now();
    if (names.tasks.has(task)) return;
    if (names.tasks.size >= MAX_NAMES) names.tasks.delete(names.tasks.values().next().value as string);
    names.tasks.add(task);
    this.anchors.checkpoint(queue, task);
    this.#json = undefined;
  }

  /** Stops skipping these tasks in the queue. */
  remove(queue: string, tasks: readonly string[]): void {
    const names = this.#queues.get(queue);
    if (names === undefined || tasks.length === 0) return;
    for (const task of tasks) if (names.tasks.delete(task)) this.anchors.rollBack(queue, task);
    if (names.tasks.size === 0) this.#queues.delete(queue);
    this.#json = undefined;
  }

  /** Records that TAKE has skipped messages in one of the queue's lists. */
  recordSkip(queue: string): void {
    const names = this.#queues.get(queue);
    if (names !== undefined) names.seenAt = Date.now();
  }

  /** Clears the filter of each queue that has had no skipped message for `afterMs`. */
  forget(afterMs: number): void {
    for (const [queue, names] of this.#queues) {
      if (this.anchors.hasRuns(queue)) names.seenAt = Date.now();
      else if (Date.now() - names.seenAt >= afterMs) this.remove(queue, this.tasksOf(queue));
    }
  }
}

/** Returns a filter for the TAKE script that skips every task except this one. */
export function onlyTask(task: string): string {
  return JSON.stringify({ [OTHER_QUEUES]: { ...tableOf([task]), [INVERTED]: true } });
}

/** Returns true if the TAKE script's string search would find this task name in the raw message. */
export function hasVisibleTaskName(raw: string, task: string): boolean {
  const shown = /"task":\s*"([^"]*)"/u.exec(raw);
  return shown?.index === raw.indexOf('"task":') && spellings(task).includes(shown[1] as string);
}

/** Returns true if a filter with this task is certain to skip the message, without a header that says what it needs. */
export function isSkippedByHeader(delivery: Delivery, task: string): boolean {
  const { raw } = delivery;
  const hasOneName = raw.indexOf('"task":') === raw.lastIndexOf('"task":');
  return hasOneName && delivery.decode().headers['task'] === task && hasVisibleTaskName(raw, task);
}

function tableOf(tasks: readonly string[]): Record<string, true> {
  const names = tasks.flatMap((task) => [...spellings(task), needsSpelling(task)]);
  return Object.fromEntries(names.map((name) => [name, true]));
}

/** Returns the possible JSON spellings of a name. Python escapes non-ASCII characters, and other encoders do not. */
export function spellings(name: string): string[] {
  return [...new Set([JSON.stringify(name), dumps(name)])].map((text) => text.slice(1, -1));
}
