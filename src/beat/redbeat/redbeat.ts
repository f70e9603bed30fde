/**
 * API for changing periodic tasks in Redis while beat is running. Counterpart: RedBeatSchedulerEntry of
 * redbeat/schedulers.py, 2.4.2.
 */
import { publishRetry } from '../../broker/routing/publish-retry.ts';
import type { CoreApp } from '../../client/app.ts';
import type { SendOptions } from '../../client/send.ts';
import { ConfigError, DecodeError, IllegalStateError } from '../../errors.ts';
import { scopeOf, type ScopeConfig } from '../../protocol/scope.ts';
import { expectEnd, lastMember, scanMembers } from '../../protocol/serializers/json-scan.ts';
import { joinedHeaders } from '../../protocol/task-message.ts';
import { openRedis } from '../../redis/connection/connection.ts';
import { clusterPrefixOf } from '../../redis/base/port.ts';
import { currentHeaders } from '../../tasks/context/passed-headers.ts';
import { scheduleContext } from '../context.ts';
import { readEntry as readFields } from '../entries.ts';
import type { EntryDefinition } from '../entry.ts';
import type { Schedule } from '../schedules/schedule.ts';
import type { RedBeatEntry } from './record.ts';
import { redbeatSettings } from './settings.ts';
import { readEntry, RedBeatStore } from './store.ts';
import { forwarded, received } from '../../protocol/forwarding.ts';
import type { TemporalDuration } from '../../util/values/temporal.ts';

/** The periodic task that `RedBeat.save` creates or replaces. */
export interface RedBeatEntryOptions {
  /** Unique name of the entry. An existing entry with the same name is replaced. */
  readonly name: string;
  /** The name of the task to send. */
  readonly task: string;
  /** When the task runs: `schedule(30)`, `crontab({ hour: 7, minute: 0 })`, or an interval in seconds. */
  readonly schedule: Schedule | number | TemporalDuration;
  /** The positional arguments of each call. */
  readonly args?: readonly unknown[];
  /** The keyword arguments of each call. */
  readonly kwargs?: Readonly<Record<string, unknown>>;
  /** Options for sending the task, the same as for `applyAsync`. */
  readonly options?: Omit<SendOptions, 'args' | 'kwargs'>;
  /** If false, the entry is stored but its task is not sent. @defaultValue true */
  readonly enabled?: boolean;
}

/** The fields that `load` adds. `save` ignores them, so that a loaded entry can be changed and saved. */
const RUN_FIELDS = new Set<string>(['lastRunAt', 'totalRunCount', 'zone'] satisfies (keyof RedBeatEntry)[]);

/** How many entries `list` requests at a time. */
const LIST_CHUNK = 500;

/** The periodic tasks in Redis. The package exports it as `RedBeat`, from src/app. */
export class CoreRedBeat {
  readonly #store: RedBeatStore;
  readonly #config: ScopeConfig;

  constructor(app: CoreApp) {
    const { config } = app;
    const { target, connection, keys } = redbeatSettings(config);
    const redis = openRedis(target, { ...connection, ...publishRetry(config), holdsProcess: false });
    this.#config = config;
    this.#store = new RedBeatStore(redis, keys.at(redis), scheduleContext(config));
  }

  /**
   * Creates or replaces an entry. A new entry first runs at its next scheduled time. An existing entry keeps its last
   * run time and run count. A changed crontab counts from now, but a run that was already due is still sent.
   *
   * @throws ConfigError if the entry is invalid or redbeat does not support its schedule, EncodeError if the
   * arguments are not JSON-serializable, or IllegalStateError if its `headers` lack the caller's scope.
   */
  async save({ name, enabled = true, ...given }: RedBeatEntryOptions): Promise<void> {
    const own = Object.entries(given).filter(([field]) => !RUN_FIELDS.has(field));
    // The arguments of a loaded entry keep their types.
    const fields = Object.fromEntries(own.map(([field, value]) => [field, forwarded(value)]));
    const definition = { ...readFields(name, fields, 'redbeat'), enabled };
    requireOwnScope(this.#config, definition);
    await this.#withStore((store) => store.save([definition], Date.now()));
  }

  /**
   * Returns the entry with this name, or null if it does not exist.
   *
   * @throws DecodeError or ConfigError if only Python can read the entry (for example, an rrule schedule).
   */
  async load(name: string): Promise<RedBeatEntry | null> {
    const texts = await this.#withStore((store) => store.read(name));
    const entry = texts && readEntry(texts);
    return entry && { ...entry, args: received(entry.args), kwargs: received(entry.kwargs) };
  }

  /**
   * Returns all entries, including disabled ones, sorted by name. Omits those that only Python can read, which
   * `dueTimes` still names.
   */
  async list(): Promise<RedBeatEntry[]> {
    const names = (await this.#withStore((store) => store.scores(0))).map(([name]) => name).sort();
    const entries: (RedBeatEntry | null)[] = [];
    for (let at = 0; at < names.length; at += LIST_CHUNK) {
      const chunk = names.slice(at, at + LIST_CHUNK).map((name) => this.load(name).catch(ignoreUnreadable));
      entries.push(...(await Promise.all(chunk)));
    }
    return entries.filter((entry) => entry !== null);
  }

  /**
   * Returns the names and due times of up to `limit` entries, earliest first. Entries that are never due come before
   * all others, and their `dueAt` is null.
   */
  async dueTimes(limit = 1000): Promise<{ name: string; dueAt: Date | null }[]> {
    const scores = await this.#withStore((store) => store.scores(limit));
    return scores.map(([name, seconds]) => ({ name, dueAt: seconds < 0 ? null : new Date(seconds * 1000) }));
  }

  /**
   * Returns whether a beat holds the leader lock, or null if locking is disabled.
   * @internal
   */
  isLocked(): Promise<boolean | null> {
    return this.#withStore(async ({ redis, keys }) => {
      const lock = keys.lock('standard');
      return lock === null ? null : (await redis.command('EXISTS', lock)) === 1;
    });
  }

  /** Deletes an entry. Returns false if it did not exist. */
  delete(name: string): Promise<boolean> {
    return this.#withStore((store) => store.delete(name));
  }

  /**
   * Enables an entry. If it became due while it was disabled, its task is sent immediately. Returns false if the entry
   * does not exist.
   */
  enable(name: string): Promise<boolean> {
    return this.#setEnabled(name, true);
  }

  /** Disables an entry: it stays in Redis, but its task is not sent. Returns false if the entry does not exist. */
  disable(name: string): Promise<boolean> {
    return this.#setEnabled(name, false);
  }

  /**
   * Sets the last run time of an entry (by default to now), so that its next run is calculated from that time. Returns
   * false if the entry does not exist.
   */
  reschedule(name: string, lastRunAt: Date = new Date()): Promise<boolean> {
    return this.#withStore((store) =>
      store.change(name, (texts) => {
        const entry = readEntry(texts);
        return store.runUpdate(entry, lastRunAt.getTime(), entry.totalRunCount, Date.now());
      }),
    );
  }

  /** Closes the Redis connection. Safe to call more than once. */
  close(): Promise<void> {
    return this.#store.redis.close();
  }

  /**
   * Edits only the `enabled` property in the stored JSON, because the rest of the definition may contain values that
   * only Python can read.
   */
  #setEnabled(name: string, enabled: boolean): Promise<boolean> {
    return this.#withStore((store) =>
      store.change(name, ({ definition }) => ({
        field: 'definition',
        text: withMember(definition.toString(), 'enabled', String(enabled)),
      })),
    );
  }

  /** Calls `use` once it is known whether the server is a Redis Cluster, because the key names depend on that. */
  async #withStore<T>(use: (store: RedBeatStore) => Promise<T>): Promise<T> {
    const { redis } = this.#store;
    if (redis.clusterPrefix === null) await clusterPrefixOf(redis);
    return use(this.#store);
  }
}

/**
 * Refuses an entry whose headers lack the caller's scope. If it inherited that scope, an entry for all tenants that is
 * saved during one tenant's request would run for that tenant only.
 */
function requireOwnScope(config: ScopeConfig, { name, options }: EntryDefinition): void {
  const own = joinedHeaders(options.headers ?? {});
  const missing = Object.keys(scopeOf(config, currentHeaders()) ?? {}).find((header) => own[header] === undefined);
  if (missing === undefined) return;
  throw new IllegalStateError(
    `entry "${name}" is saved within a scope, but the beat would send it without one. ` +
      `Give it the header "${missing}" in options.headers, with null if it belongs to no tenant`,
  );
}

function ignoreUnreadable(error: unknown): null {
  if (error instanceof DecodeError || error instanceof ConfigError) return null;
  throw error;
}

/**
 * Sets one top-level property in a JSON string and leaves the rest untouched.
 * @throws DecodeError if `text` is not a JSON object.
 */
function withMember(text: string, name: string, value: string): string {
  const { members, end } = scanMembers(text, 0);
  expectEnd(text, end);
  const member = lastMember(text, members, name);
  if (member !== undefined) return text.slice(0, member.valueStart) + value + text.slice(member.valueEnd);
  return `${text.slice(0, end - 1)}${members.length === 0 ? '' : ', '}"${name}": ${value}}`;
}
