/**
 * Tasks whose messages TAKE leaves in their lists: those that only other workers run, by queue, and those that are throttled
 * (throttled-tasks.ts). A task is listed only after one of its messages has arrived, so most workers filter nothing.
 */
import { asciiString } from '../../protocol/redelivery.ts';
import type { Delivery } from '../holding/delivery.ts';

/** The most task names kept for a queue. A dropped name costs one round trip when its task comes again. */
const MOST_NAMES = 5000;
/** The most delivery tags kept, for messages whose task the script cannot see. */
const MOST_TAGS = 100;
/** Marks are dropped after this time. Other members may have put back more messages than a take always looks at. */
const MARKS_MS = 30_000;

/** Keys in a filter that no queue or task can have: a queue's key has quotes around it, and a task's has none. */
const OTHER_QUEUES = '*';
const INVERTED = '"inverted"';

interface Names {
  /** When a message of one of these tasks was last seen, in Unix milliseconds. */
  seenAt: number;
  readonly tasks: Set<string>;
  readonly tags: Set<string>;
}

/** Bookmarks by list: how far TAKE has looked through it. */
export class Marks {
  readonly #marks = new Map<string, string>();
  #since = 0;

  /** For TAKE. */
  get text(): string {
    if (Date.now() - this.#since > MARKS_MS) this.clear();
    return this.#marks.size === 0 ? '' : JSON.stringify(Object.fromEntries(this.#marks));
  }

  /** @param mark - '' if the look ended near the front. */
  set(list: string, mark: string): void {
    if (mark === '') return;
    if (this.#marks.size === 0) this.#since = Date.now();
    this.#marks.set(list, mark);
  }

  clear(): void {
    this.#marks.clear();
  }
}

export class PassedBy {
  readonly marks = new Marks();
  readonly #throttled = new Set<string>();
  readonly #queues = new Map<string, Names>();
  #text: string | undefined = '';

  get queues(): string[] {
    return [...this.#queues.keys()];
  }

  tasksOf(queue: string): string[] {
    return [...(this.#queues.get(queue)?.tasks ?? [])];
  }

  has(queue: string, task: string): boolean {
    return this.#throttled.has(task) || this.#queues.get(queue)?.tasks.has(task) === true;
  }

  /** For TAKE; '' where nothing is passed by. */
  get text(): string {
    if (this.#queues.size === 0 && this.#throttled.size === 0) return '';
    const throttled = [...this.#throttled];
    this.#text ??= JSON.stringify({
      ...Object.fromEntries(
        [...this.#queues].map(([queue, { tasks, tags }]) => [
          JSON.stringify(queue),
          tableOf([...tasks, ...throttled], [...tags]),
        ]),
      ),
      ...(throttled.length === 0 ? {} : { [OTHER_QUEUES]: tableOf(throttled) }),
    });
    return this.#text;
  }

  throttle(task: string): void {
    if (!this.#throttled.has(task)) this.#text = undefined;
    this.#throttled.add(task);
  }

  unthrottle(task: string): void {
    this.#throttled.delete(task);
    this.#text = undefined;
    this.marks.clear();
  }

  /** Passes by the messages of a task. If one comes all the same, it does not show its task and is listed by its tag. */
  add({ queue, field }: Pick<Delivery, 'queue' | 'field'>, task: string): void {
    const names = this.#queues.get(queue) ?? { seenAt: 0, tasks: new Set<string>(), tags: new Set<string>() };
    this.#queues.set(queue, names);
    names.seenAt = Date.now();
    if (names.tasks.has(task)) put(names.tags, field, MOST_TAGS);
    else put(names.tasks, task, MOST_NAMES);
    this.#text = undefined;
  }

  /** Stops passing these tasks by. */
  remove(queue: string, tasks: readonly string[]): void {
    const names = this.#queues.get(queue);
    if (names === undefined || tasks.length === 0) return;
    for (const task of tasks) names.tasks.delete(task);
    names.tags.clear();
    if (names.tasks.size === 0) this.#queues.delete(queue);
    this.#text = undefined;
    this.marks.clear();
  }

  /** A take passed messages by in a list of this queue, up to `mark`. */
  seen(queue: string, list: string, mark: string): void {
    const names = this.#queues.get(queue);
    if (names !== undefined) names.seenAt = Date.now();
    this.marks.set(list, mark);
  }

  /** Forgets the queues in which no message was passed by for `afterMs`. */
  forget(afterMs: number): void {
    for (const [queue, { seenAt }] of this.#queues) {
      if (Date.now() - seenAt >= afterMs) this.remove(queue, this.tasksOf(queue));
    }
  }
}

function put(names: Set<string>, name: string, most: number): void {
  if (names.size >= most && !names.has(name)) names.delete(names.values().next().value as string);
  names.add(name);
}

/** A filter for TAKE that passes by everything but one task. */
export function onlyTask(task: string): string {
  return JSON.stringify({ [OTHER_QUEUES]: { ...tableOf([task]), [INVERTED]: true } });
}

/** Whether TAKE finds this task's name in the text of a message. */
export function showsTask(raw: string, task: string): boolean {
  const shown = /"task":\s*"([^"]*)"/u.exec(raw);
  return shown?.index === raw.indexOf('"task":') && spellings(task).includes(shown[1] as string);
}

function tableOf(tasks: readonly string[], tags: readonly string[] = []): Record<string, true> {
  const names = [...tasks.flatMap(spellings), ...tags, ...(tags.length > 0 ? [''] : [])];
  return Object.fromEntries(names.map((name) => [name, true]));
}

/** The spellings of a name in JSON: Python escapes characters beyond ASCII, and other writers do not. */
function spellings(name: string): string[] {
  return [...new Set([JSON.stringify(name), asciiString(name)])].map((text) => text.slice(1, -1));
}
