/**
 * Finds dead letters by the ids of their tasks. The stream has no index of those, so a finder remembers the ids that its
 * search has passed. An action on many tasks thus searches the stream once, instead of once for each task.
 */

interface Letter {
  readonly id: string;
  readonly taskId: string | null;
}

type Read<Entry> = (command: 'XRANGE' | 'XREVRANGE', from: string, to: string) => AsyncGenerator<Entry, void>;

export const LETTER_ID = /^\d+-\d+$/u;

/** Use one for each request. It keeps at most one page of messages in memory. */
export class DeadLetterFinder<Entry extends Letter> {
  readonly #read: Read<Entry>;
  readonly #older: AsyncGenerator<Entry, void>;
  /** The ids of each task's dead letters, newest first. */
  readonly #seen = new Map<string | null, string[]>();
  /** The id of the newest entry that was read. Undefined before the search has begun. */
  #newest: string | undefined;
  #searching: Promise<Entry | null> = Promise.resolve(null);

  constructor(read: Read<Entry>) {
    this.#read = read;
    this.#older = read('XREVRANGE', '+', '-');
  }

  /** Returns the dead letter with this id, or the task's newest one. After a failed search, later ones fail too. */
  find(id: string): Promise<Entry | null> {
    if (LETTER_ID.test(id)) return this.#entry(id);
    return (this.#searching = this.#searching.then(() => this.#search(id)));
  }

  async #search(taskId: string): Promise<Entry | null> {
    // The task may have failed since the last search.
    for await (const entry of this.#newest === undefined ? [] : this.#read('XRANGE', `(${this.#newest}`, '+')) {
      this.#newest = entry.id;
      this.#idsOf(entry.taskId).unshift(entry.id);
    }
    const ids = this.#idsOf(taskId);
    for (let at = 0; ; at += 1) {
      while (at === ids.length) if (!(await this.#readOlder())) return null;
      // An entry may have been deleted since it was seen.
      const entry = await this.#entry(ids[at] as string);
      if (entry !== null) return entry;
    }
  }

  /** Returns false at the end of the stream. */
  async #readOlder(): Promise<boolean> {
    const { done, value: entry } = await this.#older.next();
    this.#newest ??= done === true ? '0-0' : entry.id;
    if (done !== true) this.#idsOf(entry.taskId).push(entry.id);
    return done !== true;
  }

  #idsOf(taskId: string | null): string[] {
    return this.#seen.getOrInsertComputed(taskId, () => []);
  }

  async #entry(id: string): Promise<Entry | null> {
    for await (const entry of this.#read('XRANGE', id, id)) return entry;
    return null;
  }
}
