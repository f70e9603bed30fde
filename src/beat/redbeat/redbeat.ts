/** Periodic tasks that a program changes while a beat runs. Counterpart: RedBeatSchedulerEntry of redbeat/schedulers.py, 2.4.2. */
import { publishRetry } from '../../broker/routing/publish-retry.ts';
import type { Celeriac } from '../../client/app.ts';
import type { SendOptions } from '../../client/send.ts';
import { expectEnd, lastMember, scanMembers } from '../../protocol/serializers/json-scan.ts';
import { openRedis } from '../../redis/connection/connection.ts';
import { clusterPrefixOf } from '../../redis/base/port.ts';
import { scheduleContext } from '../context.ts';
import { readEntry as readFields } from '../entries.ts';
import type { Schedule } from '../schedules/schedule.ts';
import type { RedBeatEntry } from './record.ts';
import { redbeatSettings } from './settings.ts';
import { readEntry, RedBeatStore } from './store.ts';

export interface RedBeatEntryOptions {
  /** An entry of the same name is replaced. */
  readonly name: string;
  readonly task: string;
  /** `schedule(30)`, `crontab({ hour: 7 })`, or seconds. */
  readonly schedule: Schedule | number;
  readonly args?: readonly unknown[];
  readonly kwargs?: Readonly<Record<string, unknown>>;
  /** Any option of a call. */
  readonly options?: Omit<SendOptions, 'args' | 'kwargs'>;
  /** False: it is kept, and not sent. @defaultValue true */
  readonly enabled?: boolean;
}

/**
 * The entries of the scheduler `redbeat.RedBeatScheduler`, of celeriac's beat and of Python's:
 *
 *     const redbeat = new RedBeat(app);
 *     await redbeat.save({ name: 'report-7', task: 'reports.make', schedule: crontab({ hour: 6 }), args: [7] });
 *     await redbeat.disable('report-7');
 */
export class RedBeat {
  readonly #store: RedBeatStore;

  /** Connects with its first use. @throws ConfigError for settings that name no Redis. */
  constructor(app: Celeriac) {
    const { config } = app;
    const { target, connection, keys } = redbeatSettings(config);
    const redis = openRedis(target, { ...connection, ...publishRetry(config), holdsProcess: false });
    this.#store = new RedBeatStore(redis, keys.at(redis), scheduleContext(config));
  }

  /**
   * Keeps an entry. A new one runs for the first time when its schedule says so next; of one that is known, what is kept
   * of its runs stays.
   *
   * @throws ConfigError for one that redbeat cannot keep, EncodeError for arguments that are no JSON.
   */
  async save({ name, enabled = true, ...fields }: RedBeatEntryOptions): Promise<void> {
    const definition = { ...readFields(name, fields, 'redbeat'), enabled };
    await this.#withStore((store) => store.save([definition], Date.now()));
  }

  /** null: there is none of that name. @throws DecodeError or ConfigError for one that only Python can read (rrule). */
  async load(name: string): Promise<RedBeatEntry | null> {
    const texts = await this.#withStore((store) => store.read(name));
    return texts && readEntry(texts);
  }

  /** The names of the entries that are due first, with their times; null: never. */
  dueTimes(limit = 1000): Promise<{ name: string; dueAt: Date | null }[]> {
    return this.#withStore(async ({ redis, keys }) => {
      const flat = (await redis.command('ZRANGE', keys.schedule, 0, limit - 1, 'WITHSCORES')) as string[];
      return flat.flatMap((key, at) => {
        const seconds = Number(flat[at + 1]);
        return at % 2 === 1
          ? []
          : { name: key.slice(keys.entry('').length), dueAt: seconds < 0 ? null : new Date(seconds * 1000) };
      });
    });
  }

  /** False: there was none. */
  delete(name: string): Promise<boolean> {
    return this.#withStore((store) => store.delete(name));
  }

  /** It is sent again; at once, where it was due meanwhile. False: there is none. */
  enable(name: string): Promise<boolean> {
    return this.#setEnabled(name, true);
  }

  /** It stays, and is not sent. False: there is none. */
  disable(name: string): Promise<boolean> {
    return this.#setEnabled(name, false);
  }

  /** Counts its schedule from now, or from another time, as if it had run then. False: there is none. */
  reschedule(name: string, lastRunAt: Date = new Date()): Promise<boolean> {
    return this.#withStore((store) =>
      store.change(name, (texts) => {
        const entry = readEntry(texts);
        return store.ranAt(entry, lastRunAt.getTime(), entry.totalRunCount, Date.now());
      }),
    );
  }

  /** Idempotent. */
  close(): Promise<void> {
    return this.#store.redis.close();
  }

  /** Touches nothing else of the definition, which may have what only Python can read. */
  #setEnabled(name: string, enabled: boolean): Promise<boolean> {
    return this.#withStore((store) =>
      store.change(name, ({ definition }) => ({
        field: 'definition',
        text: withMember(definition.toString(), 'enabled', String(enabled)),
      })),
    );
  }

  /** The names of the keys depend on whether the server is a cluster. */
  async #withStore<T>(use: (store: RedBeatStore) => Promise<T>): Promise<T> {
    const { redis } = this.#store;
    if (redis.clusterPrefix === null) await clusterPrefixOf(redis);
    return use(this.#store);
  }
}

/** @throws DecodeError where there is no JSON object. */
function withMember(text: string, name: string, value: string): string {
  const { members, end } = scanMembers(text, 0);
  expectEnd(text, end);
  const member = lastMember(text, members, name);
  if (member !== undefined) return text.slice(0, member.valueStart) + value + text.slice(member.valueEnd);
  return `${text.slice(0, end - 1)}${members.length === 0 ? '' : ', '}"${name}": ${value}}`;
}
