/**
 * Builds all Redis keys of the result backend. A result is published on the channel that has the same name as its key.
 * Counterpart: celery/backends/base.py, BaseKeyValueStoreBackend, 5.6.3.
 * With the same settings, the keys must match Python's exactly. Unlike the broker, the backend may append an underscore
 * to the prefix.
 */
import { checkedId } from '../ids.ts';

const TASK_PREFIX = 'celery-task-meta-';
const GROUP_PREFIX = 'celery-taskset-meta-';

export class ResultKeys {
  readonly prefix: string;
  readonly taskPrefix: string;
  readonly groupPrefix: string;
  /** Prefix of the keys that only celeriac uses. */
  readonly #ownPrefix: string;

  /**
   * @param globalKeyprefix `result_backend_transport_options.global_keyprefix`. An underscore is appended unless it
   * ends with one of `: _ - .`
   */
  constructor(globalKeyprefix = '') {
    const prefix = globalKeyprefix === '' || /[:_\-.]$/.test(globalKeyprefix) ? globalKeyprefix : `${globalKeyprefix}_`;
    this.prefix = prefix;
    this.taskPrefix = prefix + TASK_PREFIX;
    this.groupPrefix = prefix + GROUP_PREFIX;
    this.#ownPrefix = `${prefix}celeriac:`;
  }

  /**
   * Key of the string that stores a task's result meta, and the name of its pub/sub channel. Throws BackendError for an
   * empty id.
   */
  task(taskId: string): string {
    return this.taskPrefix + checkedId(taskId, 'task');
  }

  /** Returns the task id in a result key or channel name, or null if it is not a result key. */
  taskOf(key: string): string | null {
    return key.startsWith(this.taskPrefix) ? key.slice(this.taskPrefix.length) : null;
  }

  /** Key of the string that stores a saved group. Throws BackendError for an empty id. */
  group(groupId: string): string {
    return this.groupPrefix + checkedId(groupId, 'group');
  }

  /**
   * Key of the sorted set that stores the results of a chord's header tasks. It is a list if `result_chord_ordered` is
   * false.
   */
  chordParts(groupId: string): string {
    return `${this.group(groupId)}.j`;
  }

  /** Key of the counter of tasks that `add_to_chord` added to the header. */
  chordAdded(groupId: string): string {
    return `${this.group(groupId)}.t`;
  }

  /** Key of the integer that stores the size of a chord's header. */
  chordSize(groupId: string): string {
    return `${this.group(groupId)}.s`;
  }

  /** Key of the set of header tasks that have been counted. Its members are `<task id>:<index in the header>`. */
  chordCounted(groupId: string): string {
    return `${this.group(groupId)}.d`;
  }

  /**
   * Returns the 7 keys that the chord's Lua scripts expect, in order: header results (`.j`), added tasks (`.t`), size
   * (`.s`), counted tasks (`.d`), the lock for sending the body (`.c`), the saved header, and the set of the ids
   * that have no index.
   */
  chord(groupId: string): string[] {
    const group = this.group(groupId);
    return [
      this.chordParts(groupId),
      this.chordAdded(groupId),
      this.chordSize(groupId),
      this.chordCounted(groupId),
      `${group}.c`,
      group,
      `${this.#ownPrefix}chord:${groupId}:ids`,
    ];
  }
}

type TransportOptions = Readonly<Record<string, unknown>>;

export function keyprefixIn({ global_keyprefix: prefix }: TransportOptions = {}): string {
  return typeof prefix === 'string' ? prefix : '';
}

/** Returns the `global_keyprefix` of the results, or else of the broker. Either one sets an app apart from others. */
export function globalPrefixOf(results?: TransportOptions, broker?: TransportOptions): string {
  return new ResultKeys(keyprefixIn(results)).prefix || keyprefixIn(broker);
}
