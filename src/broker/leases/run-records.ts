/**
 * Reads and takes run records. A run record keeps the message of a task that was acknowledged early, so that another worker
 * can fail the task if its own dies. The message is never delivered again.
 *
 *   who                  does                                                    in
 *   the run's worker     writes the record with the ack, and deletes it          worker/gates/recorded-runs.ts
 *   another worker       takes it, fails the task, and deletes it                worker/lost-runs.ts
 *   a rerun or revoke    takes it, and deletes it                                operations/rerun/recorded-run.ts
 *
 * Taking leaves a mark, by which a worker that was only cut off learns that its run has ended without it. A missing record
 * would not show that, because Redis may have lost its data.
 */
import { unwrapEntry } from '../../protocol/redelivery.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import * as reply from '../../redis/scripting/reply.ts';
import type { RunRecord } from '../base/holder.ts';
import type { BrokerKeys } from '../base/keys.ts';
import { splitPosition } from '../holding/position.ts';
import { END_RUNS, FIND_DEAD_RUNNERS, TAKE_RUN } from './scripts.ts';

/** The content of a record's name, from which a process decides whether the record concerns it. */
export interface RunFacts {
  readonly id: string;
  readonly task: string;
  readonly queue: string;
  /** By the clock of the run's worker. */
  readonly startedAtMs: number;
}

export interface RecordedRun extends RunRecord, RunFacts {}

/** @param serial - tells two runs of one message apart */
export function recordName({ id, task, queue, startedAtMs }: RunFacts, serial: number): string {
  return JSON.stringify([id, task, queue, startedAtMs, serial]);
}

/** A worker that counts as dead may only be cut off or frozen. It gets this many further leases to return. */
export const GRACE_LEASES = 10;

export class RunRecords {
  readonly #redis: RedisPort;
  readonly #keys: BrokerKeys;

  constructor(redis: RedisPort, keys: BrokerKeys) {
    this.#redis = redis;
    this.#keys = keys;
  }

  /** Returns the records of the instances that have not been registered for `seconds`. */
  async ofDead(seconds: number): Promise<RecordedRun[]> {
    const instances = await FIND_DEAD_RUNNERS.run(this.#redis, this.#keys, seconds);
    const runs = await this.of(instances);
    const expired = instances.filter((instance) => !runs.some((run) => run.instance === instance));
    await Promise.all(expired.map((instance) => this.delete({ instance, name: '' })));
    return runs;
  }

  async all(): Promise<RecordedRun[]> {
    return this.of(reply.list(reply.text)(await this.#redis.command('ZRANGE', this.#keys.runners, 0, -1)));
  }

  async of(instances: readonly string[]): Promise<RecordedRun[]> {
    const reading = instances.map(async (instance) => {
      const names = reply.list(reply.text)(await this.#redis.command('HKEYS', this.#keys.runRecords(instance)));
      return names.flatMap((name) => parse(instance, name) ?? []);
    });
    return (await Promise.all(reading)).flat();
  }

  /** Returns a record's message, or null if the record is gone. */
  async read({ instance, name }: RunRecord): Promise<string | null> {
    const entry = reply.optional(reply.text)(await this.#redis.command('HGET', this.#keys.runRecords(instance), name));
    return entry && String(splitPosition(unwrapEntry(entry).raw).message);
  }

  /**
   * Returns false if the record is gone, or a worker has taken it.
   * @param taker - the instance of a worker, from which nobody can take the record while it lives
   */
  take(record: RunRecord, taker = ''): Promise<boolean> {
    return TAKE_RUN.run(this.#redis, this.#keys, record, taker);
  }

  /** Deletes a record that the caller has taken. Without a name, it only unlists an instance whose records have expired. */
  async delete({ instance, name }: RunRecord): Promise<void> {
    await END_RUNS.run(this.#redis, this.#keys, instance, [name], false);
  }
}

/** Returns null for a name that no worker has written. Such a record expires. */
function parse(instance: string, name: string): RecordedRun | null {
  try {
    const [id, task, queue, startedAtMs] = JSON.parse(name) as unknown[];
    return {
      instance,
      name,
      id: reply.text(id),
      task: reply.text(task),
      queue: reply.text(queue),
      startedAtMs: reply.integer(startedAtMs),
    };
  } catch {
    return null;
  }
}
