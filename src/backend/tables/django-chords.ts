/**
 * Chords for the django-db backend. The sender inserts a counter row, and workers decrement it under a row lock as
 * header tasks ("parts") finish.
 * Counterpart: apply_chord and on_chord_part_return of django_celery_results/backends/database.py, 2.6.0.
 *
 * Differs from Celery: the last part does not decrement the counter. It stays at 1 until the body has been sent, so if
 * the worker dies in between, the redelivered part completes the chord in either celeriac or Python. A completion lock
 * in the broker's Redis prevents two deliveries from doing so concurrently.
 */
import { DecodeError } from '../../errors.ts';
import type { Logger } from '../../log.ts';
import type { ResultTuple, TaskMeta } from '../../protocol/result-meta.ts';
import { PENDING, PROPAGATE_STATES, READY_STATES, SUCCESS } from '../../protocol/states.ts';
import { loadsVerbatim } from '../../protocol/serializers/verbatim.ts';
import { Chunker } from '../../util/async/chunker.ts';
import { pause } from '../../util/async/sleep.ts';
import type { ChordEnd, ChordPart, Chords, AddPartReply, PartPlace, Uncount } from '../chords.ts';
import { checkedId } from '../ids.ts';
import { pendingMeta } from '../meta-codec.ts';
import type { CompletionLocks } from '../polled/completion-locks.ts';
import { noAddToChord } from '../polled/unlocked-chords.ts';
import type { Database } from '../sql/database.ts';
import type { Query } from '../sql/session.ts';
import { Name, sql } from '../sql/statement.ts';
import { ChordCounter, type Member } from './chord-counter.ts';
import type { ResultTables } from './result-tables.ts';
import { stringColumn } from './row-format.ts';

export interface DjangoChordsOptions {
  readonly database: Database;
  readonly results: ResultTables;
  readonly locks: CompletionLocks;
  readonly logger: Logger;
}

export const COUNTERS = new Name('django_celery_results_chordcounter');
const COUNT = new Name('count');
const GROUP_ID = new Name('group_id');

const BUSY_PAUSE_MS = 200;

export class DjangoChords implements Chords {
  readonly #options: DjangoChordsOptions;
  /** One queue for each chord that is being counted, so that a locked counter delays only its own chord. */
  readonly #adders = new Map<string, Chunker<ChordPart, AddPartReply>>();

  constructor(options: DjangoChordsOptions) {
    this.#options = options;
  }

  /**
   * Inserts the chord's counter row. An existing row is kept, because the chord is resent if its sender died before the
   * ack.
   */
  async begin(groupId: string, [, tuples]: ResultTuple): Promise<void> {
    const { database } = this.#options;
    const { subTasks, size } = new ChordCounter(JSON.stringify(tuples ?? []), 0);
    const key = database.dialect.given(GROUP_ID);
    const keep = database.dialect.onDuplicate(GROUP_ID, [[GROUP_ID, key]], sql`1 = 0`);
    const row = sql`(${checkedId(groupId, 'group')}, ${subTasks}, ${size})`;
    await database.write(`chord ${groupId} not stored`, (query) =>
      query(sql`INSERT INTO ${COUNTERS} (group_id, sub_tasks, ${COUNT}) VALUES ${row} ${keep}`),
    );
  }

  async setSize(): Promise<void> {
    // Nothing to do: `begin` stored the number of header tasks when it inserted the chord's counter row.
  }

  async addToSize(): Promise<void> {
    throw noAddToChord();
  }

  async add(part: ChordPart, token: string): Promise<AddPartReply> {
    for (;;) {
      const reply = await this.#enqueue(part);
      if (reply !== 'complete' || (await this.#options.locks.acquire(part.groupId, token))) return reply;
      // This was the last header task, but another worker (running a second delivery of it) has the lock for sending
      // the chord's body. That worker may die before it sends the body, so keep trying until it has finished or its
      // lock has expired.
      await pause(BUSY_PAUSE_MS);
    }
  }

  async read(groupId: string): Promise<ChordPart[]> {
    const counter = await this.#counterOf(groupId);
    if (counter === null) return [];
    const { taskIds, members } = counter;
    const metas = await this.#options.results.fetchMany(taskIds, loadsVerbatim);
    const byId = new Map(taskIds.map((taskId, at) => [taskId, metas[at] as TaskMeta | Error]));
    return members.map((member) => partOf(groupId, member, byId)).filter(({ state }) => READY_STATES.has(state));
  }

  async reopen(part: PartPlace): Promise<Uncount> {
    const { groupId, taskId } = part;
    const { database } = this.#options;
    return () =>
      database.write(`chord ${groupId} not reopened`, async (query) => {
        const counter = await findCounter(query, groupId, database.dialect.forUpdate);
        if (counter?.isCounted(part) !== true || (await this.#unready(query, [taskId])).length === 0) return;
        counter.uncount(part);
        await saveCounter(query, groupId, counter);
      });
  }

  async size(groupId: string): Promise<number | null> {
    return (await this.#counterOf(groupId))?.members.length ?? null;
  }

  /**
   * Renews the lock that lets the caller send the chord's body. Returns false if another worker owns it, or has
   * completed the chord and deleted the counter row.
   */
  async hold(groupId: string, token: string): Promise<boolean> {
    const { database, locks } = this.#options;
    const exists = async (): Promise<boolean> => {
      const find = sql`SELECT id FROM ${COUNTERS} WHERE group_id = ${groupId}`;
      return (await database.read(`chord ${groupId} not read`, (query) => query(find))).rows.length > 0;
    };
    // The order matters. During a database outage, `exists` retries for a long time. A lock that was renewed before
    // that could have expired by the time this method returns true.
    return (await exists()) && (await locks.acquire(groupId, token));
  }

  async end(groupId: string, token: string, how: ChordEnd): Promise<void> {
    const { database, locks } = this.#options;
    if (how !== 'released') {
      const remove = sql`DELETE FROM ${COUNTERS} WHERE group_id = ${groupId}`;
      await database.write(`chord ${groupId} not ended`, (query) => query(remove));
    }
    await locks.release(groupId, token);
  }

  #counterOf(groupId: string): Promise<ChordCounter | null> {
    return this.#options.database.read(`chord ${groupId} not read`, (query) => findCounter(query, groupId));
  }

  /**
   * Counts a finished header task, in one transaction with others of its chord. Here `complete` only means that it is
   * the chord's last task. The worker must still acquire the chord's lock before it may send the body.
   */
  async #enqueue(part: ChordPart): Promise<AddPartReply> {
    const { groupId } = part;
    const adder = this.#adders.get(groupId) ?? this.#newAdder(groupId);
    const reply = adder.add(part);
    if (!this.#adders.has(groupId)) {
      this.#adders.set(groupId, adder);
      void adder.idle().then(() => this.#adders.delete(groupId));
    }
    return reply;
  }

  #newAdder(groupId: string): Chunker<ChordPart, AddPartReply> {
    const run = async (parts: readonly ChordPart[]): Promise<AddPartReply[]> => {
      const last = await this.#options.database.write(`tasks of chord ${groupId} not counted`, (query) =>
        this.#count(query, groupId, parts),
      );
      return parts.map((part) => (last === null ? 'done' : last.has(part) ? 'complete' : 'counted'));
    };
    return new Chunker({ maxItems: 1000, maxInFlight: 1, run });
  }

  /**
   * Updates one chord's counter for these finished header tasks. Returns the ones that complete the chord (its last
   * task, possibly delivered more than once), or null if the chord has already finished.
   */
  async #count(query: Query, groupId: string, parts: readonly ChordPart[]): Promise<Set<ChordPart> | null> {
    const counter = await findCounter(query, groupId, this.#options.database.dialect.forUpdate);
    if (counter === null) return null;
    let unready: Promise<string[]> | undefined;
    const unreadyIds = (): Promise<string[]> => (unready ??= this.#unready(query, counter.taskIds));
    // `counter.count` is the number of header tasks still to finish. celeriac marks each task that it counts, but a
    // Python worker only decrements the number. So a task that was redelivered, or is not listed in the row, may have
    // been counted without that flag. Process those tasks last, and decrement for them only if the counter exceeds the
    // number of unmarked tasks that have no final result.
    const mayBeCounted = (part: ChordPart): boolean => part.isRedelivered === true || !counter.has(part.taskId);
    const last = new Set<ChordPart>();
    let isRecounted = false;
    for (const part of [...parts.filter((each) => !mayBeCounted(each)), ...parts.filter(mayBeCounted)]) {
      if (counter.isCounted(part)) continue;
      if (counter.count <= 1 && (await unreadyIds()).length === 0) {
        last.add(part);
        continue;
      }
      counter.markCounted(part);
      if (isRecounted) continue;
      if (counter.count <= 1) {
        // The counter is about to run out although some header tasks are unfinished. Python either counted a task twice
        // or counted a nested group as one task. Reset the counter to the number of unfinished tasks.
        this.#recount(counter, part, await unreadyIds());
        isRecounted = true;
      } else if (!mayBeCounted(part) || counter.count > counter.uncountedOf(await unreadyIds())) {
        counter.count -= 1;
      }
    }
    await saveCounter(query, groupId, counter);
    return last;
  }

  #recount(counter: ChordCounter, { groupId, taskId }: ChordPart, unreadyIds: readonly string[]): void {
    counter.waitFor(unreadyIds);
    if (!unreadyIds.includes(taskId)) return;
    const line = `chord ${groupId} cannot complete: task ${taskId} has stored no result. Tasks of a header must not ignore results`;
    this.#options.logger.error(line);
  }

  async #unready(query: Query, taskIds: readonly string[]): Promise<string[]> {
    const rows = await this.#options.results.tasks.find(query, taskIds, sql`task_id, status`);
    return taskIds.filter((taskId) => !READY_STATES.has(stringColumn(rows.get(taskId) ?? {}, 'status') ?? PENDING));
  }
}

async function saveCounter(query: Query, groupId: string, { subTasks, count }: ChordCounter): Promise<void> {
  await query(sql`UPDATE ${COUNTERS} SET sub_tasks = ${subTasks}, ${COUNT} = ${count} WHERE group_id = ${groupId}`);
}

async function findCounter(query: Query, groupId: string, lock = sql``): Promise<ChordCounter | null> {
  const { rows } = await query(sql`SELECT sub_tasks, ${COUNT} FROM ${COUNTERS} WHERE group_id = ${groupId} ${lock}`);
  const [row] = rows;
  return row === undefined ? null : new ChordCounter(stringColumn(row, 'sub_tasks') ?? '', Number(row['count']));
}

/**
 * Returns the outcome of a header member. For a nested group, this is its first unfinished task, or else its first
 * failed task, or else a success with the list of its results.
 */
function partOf(groupId: string, member: Member, metas: ReadonlyMap<string, TaskMeta | Error>): ChordPart {
  if (typeof member === 'string') {
    const meta = metas.get(member) ?? pendingMeta(member);
    if (meta instanceof Error) throw new DecodeError(`the result of task ${member} cannot be read: ${meta.message}`);
    return { groupId, groupIndex: null, taskId: member, state: meta.status, result: meta.result };
  }
  const parts = member.members.map((each) => partOf(groupId, each, metas));
  const stopped =
    parts.find(({ state }) => !READY_STATES.has(state)) ?? parts.find(({ state }) => PROPAGATE_STATES.has(state));
  return (
    stopped ?? {
      groupId,
      groupIndex: null,
      taskId: member.id,
      state: SUCCESS,
      result: parts.map(({ result }) => result),
    }
  );
}
