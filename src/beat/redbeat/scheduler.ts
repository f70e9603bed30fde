/**
 * A scheduler that stores its entries in Redis, where applications can change them at runtime. A lock ensures that only
 * one of several beats (celeriac or Python) sends tasks. Counterpart: RedBeatScheduler of redbeat/schedulers.py, 2.4.2.
 *
 * As in redbeat, a run is recorded before its task is sent, so no run is sent twice. Only the lock owner can record a
 * run, and only if the entry has not changed since it was read. Redbeat loses the run in a crash between the two steps.
 * Here the next beat sends it (pending-runs.ts).
 *
 * Differs from Celery: after losing the lock, this scheduler waits to acquire it again instead of exiting. By default
 * it polls every 5 seconds instead of every 300. Changes therefore apply quickly, and after a crash another beat takes
 * over within 30 seconds instead of 25 minutes.
 */
import { append } from '../../util/values/append.ts';
import type { CoreApp } from '../../client/app.ts';
import { RedisReplyError } from '../../errors.ts';
import { humanDuration } from '../../log/celery-log-lines.ts';
import { openRedis } from '../../redis/connection/connection.ts';
import { withUnlimitedRetries } from '../../redis/base/options.ts';
import { clusterPrefixOf } from '../../redis/base/port.ts';
import { OutageLog } from '../../util/async/outage-log.ts';
import { errorMessage } from '../../util/values/error-message.ts';
import { ClockJumps, SYSTEM_CLOCKS } from '../clock-jumps.ts';
import { scheduleContext } from '../context.ts';
import { readEntries } from '../entries.ts';
import { afterChange } from '../schedule-change.ts';
import type { Scheduler } from '../scheduler.ts';
import type { Due, ScheduleContext } from '../schedules/schedule.ts';
import { EntrySender, RETRY_SECONDS } from '../send.ts';
import type { EntryKind } from './keys.ts';
import {
  currentChange,
  isEntryDue,
  kindOf,
  writeDefinition,
  type RedBeatDefinition,
  type RedBeatEntry,
} from './record.ts';
import { PendingRuns, writePending } from './pending-runs.ts';
import { redbeatSettings } from './settings.ts';
import { readEntry, RedBeatStore, type RawEntry, type CreatedEntries } from './store.ts';
import { LeaderLock, type PolledEntry, type PollResult } from './leader-lock.ts';

const MAX_INTERVAL_SECONDS = 5;
/** The default lock timeout is this multiple of the maximum sleep between ticks, as in redbeat. */
const LOCK_TIMEOUT_FACTOR = 5;

export class RedBeatScheduler implements Scheduler {
  readonly displayName = 'redbeat.schedulers.RedBeatScheduler';
  readonly info: string;
  readonly maxIntervalSeconds: number;
  readonly #app: CoreApp;
  readonly #now: () => number;
  readonly #jumps: ClockJumps;
  readonly #context: ScheduleContext;
  readonly #store: RedBeatStore;
  readonly #locks: Readonly<Record<EntryKind, LeaderLock>>;
  readonly #sender: EntrySender;
  readonly #pending: PendingRuns;
  readonly #outageLog: OutageLog;
  /** The entries defined in `beat_schedule`. */
  #statics: readonly RedBeatDefinition[] = [];
  /**
   * The `beat_schedule` entries that did not exist in Redis until this beat stored them. Their start time is corrected
   * if the system clock jumps. Null until `beat_schedule` has been stored.
   */
  #created: CreatedEntries | null = null;
  /**
   * Milliseconds by which the system clock has jumped, and by which the entries in `#created` have yet to be corrected.
   */
  #clockJump = 0;
  /**
   * When this beat last read the due entries as the lock's owner, in Unix milliseconds. A tick at an earlier time
   * checks for last runs that lie in the future. Infinity forces that check, at startup and while another beat, with
   * another clock, owns the lock.
   */
  readonly #polledAt = { standard: Infinity, extended: Infinity };
  /** True if the broker was unavailable for a send of the current tick. */
  #hasSendFailed = false;
  /** The last logged error for each unreadable entry, by Redis key. */
  readonly #unreadable = new Map<string, string>();
  #closing: Promise<void> | undefined;

  /** @throws ConfigError if the redbeat settings are invalid. */
  constructor(app: CoreApp, clocks = SYSTEM_CLOCKS) {
    const { config, logger } = app;
    const { target, connection, keys, lockSeconds } = redbeatSettings(config);
    this.#app = app;
    this.#now = clocks.wall;
    this.#jumps = new ClockJumps(clocks);
    this.#context = scheduleContext(config);
    const maxSleep = config.beatMaxLoopInterval === 0 ? MAX_INTERVAL_SECONDS : config.beatMaxLoopInterval;
    const seconds = lockSeconds ?? maxSleep * LOCK_TIMEOUT_FACTOR;
    const lockKey = keys.lock('standard');
    // Sleep for at most half the lock timeout, so that the lock is renewed before it expires.
    this.maxIntervalSeconds = lockKey === null ? maxSleep : Math.min(maxSleep, seconds / 2);
    const redis = openRedis(target, withUnlimitedRetries(connection));
    this.#store = new RedBeatStore(redis, keys.at(redis), this.#context);
    const lockOf = (kind: EntryKind): LeaderLock => new LeaderLock(redis, this.#store.keys, kind, seconds, logger);
    this.#locks = { standard: lockOf('standard'), extended: lockOf('extended') };
    this.#sender = new EntrySender(app);
    this.#pending = new PendingRuns(this.#store, this.#sender, this.#context, logger);
    this.#outageLog = new OutageLog(logger);
    redis.on('retrying', (_delayMs, _attempt, error) => this.#logOutage(error ?? 'the server closed the connection'));
    this.info = [
      `redis -> ${target.displayUrl}`,
      ...(lockKey === null ? [] : [`lock -> ${lockKey} ${humanDuration(seconds)} (${seconds}s)`]),
    ].join('\n');
  }

  /** @throws ConfigError or EncodeError if an entry of `beat_schedule` cannot be stored in Redis. */
  open(): Promise<void> {
    this.#statics = readEntries(this.#app).map((entry) => ({ ...entry, enabled: true }));
    // Serialize the entries and discard the output, only so that an invalid one fails at startup. They are written to
    // Redis in the first tick, because a tick is retried if Redis is unreachable and `open()` is not.
    for (const entry of this.#statics) writeDefinition(entry);
    return Promise.resolve();
  }

  /**
   * Never rejects: any Redis error may be temporary, so it is logged and the tick is retried. Waits while Redis is
   * unreachable.
   */
  async tick(): Promise<number> {
    try {
      const wakeAt = await this.#tick();
      this.#outageLog.recovered((outage) => `beat: the schedule in Redis is available again after ${outage} s`);
      return Math.max(0, (wakeAt - this.#now()) / 1000);
    } catch (error) {
      this.#logOutage(error);
      return RETRY_SECONDS;
    }
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  /** @returns the time of the next tick, in Unix milliseconds like all times in this class. */
  async #tick(): Promise<number> {
    this.#hasSendFailed = false;
    await clusterPrefixOf(this.#store.redis);
    this.#clockJump += this.#jumps.next();
    if (this.#created === null) await this.#install();
    else if (this.#clockJump !== 0)
      this.#created = await this.#store.adjustForClockJump(this.#created, this.#clockJump, this.#now());
    this.#clockJump = 0;
    const { standard, extended } = this.#locks;
    const wakeAt = await this.#sendDue(standard);
    if (this.#isInterrupted || !(standard.hasSeenExtended || this.#hasStatics('extended'))) return wakeAt;
    return Math.min(wakeAt, await this.#sendDue(extended));
  }

  #hasStatics(kind: EntryKind): boolean {
    return this.#statics.some((entry) => kindOf(entry) === kind);
  }

  /** Sends the due entries of one kind, if this beat gets their lock. @returns when to check them again. */
  async #sendDue(lock: LeaderLock): Promise<number> {
    const { kind } = lock;
    const poll = await lock.poll(this.#now(), this.maxIntervalSeconds);
    if (!poll.isLeader) this.#polledAt[kind] = Infinity;
    // A standby does this too, because the beat that has taken over the lock may not know about pending runs.
    if (!(await this.#finishPending(lock, poll))) return this.#timeAfter(RETRY_SECONDS);
    if (!poll.isLeader) {
      // Another beat owns the lock. Do not simply sleep until the lock expires: its owner deletes it on shutdown, and
      // this beat should then take over within a few seconds.
      return this.#timeAfter(Math.min(poll.lockEndsInSeconds, this.maxIntervalSeconds, MAX_INTERVAL_SECONDS));
    }
    if (poll.isScheduleLost && this.#hasStatics(kind)) {
      this.#app.logger.warn('beat: Redis has lost the entries of beat_schedule; storing them again');
      await this.#install();
      return this.#now();
    }
    const now = this.#now();
    const isSetBack = now < this.#polledAt[kind] && (await this.#store.rescoreFutureRuns(kind, now));
    this.#polledAt[kind] = now;
    if (isSetBack) return now;
    // Send the first entry alone, so that the others stay due for any kind of beat while the broker is down. If that
    // works, send them concurrently, because each needs three Redis round trips.
    const [first, ...others] = poll.found;
    const wakeAts = [this.#timeAfter(this.maxIntervalSeconds)];
    if (first !== undefined) wakeAts.push(await this.#sendIfDue(first));
    if (!this.#isInterrupted && !lock.isLost)
      append(wakeAts, await allFinished(others.map((found) => this.#sendIfDue(found))));
    return wakeAts.reduce((earliest, at) => Math.min(earliest, at));
  }

  /** Returns false if nothing more may be sent in this tick. */
  async #finishPending(lock: LeaderLock, { pending, otherToken }: PollResult): Promise<boolean> {
    const finishing: Promise<boolean>[] = [];
    for (let at = 0; at < pending.length; at += 2) {
      const [taskId, run] = pending.slice(at, at + 2) as [string, string];
      finishing.push(this.#pending.finish(lock, taskId, run, otherToken, this.#now()));
    }
    if ((await allFinished(finishing)).includes(false)) this.#hasSendFailed = true;
    return !this.#isInterrupted;
  }

  #timeAfter(seconds: number): number {
    return this.#now() + seconds * 1000;
  }

  async #install(): Promise<void> {
    this.#created = await this.#store.install(this.#statics, this.#now());
  }

  /** True if no more entries may be sent in this tick: the scheduler is closing, or a send has failed. */
  get #isInterrupted(): boolean {
    return this.#closing !== undefined || this.#hasSendFailed;
  }

  /** Sends an entry's task if it is due. @returns when to check the entry again. */
  async #sendIfDue(found: PolledEntry): Promise<number> {
    const { key, dueAt, texts } = found;
    const now = this.#now();
    const read = this.#read(found, now);
    // The entry is unreadable, so it is skipped. If it is not due yet, still tick again at its due time: the poll
    // returned only this one future entry, so valid entries that are due soon after it are not known yet.
    if (read === null) return dueAt > now ? dueAt : Infinity;
    const { entry, isDue, nextSeconds } = read;
    return isDue ? this.#run(key, entry, texts as RawEntry, now, nextSeconds) : now + nextSeconds * 1000;
  }

  async #run(key: string, entry: RedBeatEntry, before: RawEntry, now: number, nextSeconds: number): Promise<number> {
    const change = this.#store.runUpdate(entry, now, entry.totalRunCount + 1, now);
    const leader = this.#locks[before.kind];
    const run = this.#sender.begin(now);
    const pending = [run.taskId, writePending(run, before.definition, leader.token)] as const;
    const outcome = await this.#store.write(key, before, { ...change, pending }, leader.lock);
    if (outcome === 'lock-lost') leader.markLost();
    // The run could not be recorded, because another process edited the entry or this beat lost the leader lock. Do not
    // send the task; tick again immediately to read the current state.
    if (outcome !== 'changed') return now;
    if (await this.#pending.send(before.kind, entry, run)) return now + nextSeconds * 1000;
    this.#hasSendFailed = true;
    return this.#timeAfter(RETRY_SECONDS);
  }

  /**
   * Parses an entry and checks whether it is due. Returns null if it is unreadable, and logs that once per distinct
   * error. The entry stays in Redis, because another beat may be able to read it.
   */
  #read({ key, texts, dueAt }: PolledEntry, now: number): (Due & { readonly entry: RedBeatEntry }) | null {
    let reason = 'it is not a hash';
    if (texts === null) {
      this.#app.logger.warn(`beat: the entry ${key} is gone from Redis and was removed from the schedule`);
      return null;
    }
    if (texts !== 'no-hash') {
      try {
        const entry = readEntry(texts);
        const schedule = afterChange(entry.schedule, currentChange(texts.change, entry.lastRunAt));
        const due = isEntryDue({ ...entry, schedule }, dueAt, now, this.#context);
        this.#unreadable.delete(key);
        return { entry, ...due };
      } catch (error) {
        reason = errorMessage(error);
      }
    }
    if (this.#unreadable.get(key) !== reason) {
      this.#app.logger.error(`beat: the entry ${key} cannot be read, so it is not sent: ${reason}`);
    }
    this.#unreadable.set(key, reason);
    return null;
  }

  #logOutage(error: unknown): void {
    if (this.#closing !== undefined) return;
    const isRefused = error instanceof RedisReplyError && error.reply === 'NOPERM';
    const reason = `${errorMessage(error)}${isRefused ? `. ${this.#store.keys.permissionAdvice}` : ''}`;
    this.#outageLog.failed(reason, `beat: no access to the schedule in Redis, trying again: ${reason}`);
  }

  async #close(): Promise<void> {
    // Do not await the releases yet, because they would hang if Redis is unreachable. `redis.close()` waits for their
    // replies only if Redis is reachable.
    const releases = Object.values(this.#locks).map((lock) => lock.release());
    await this.#store.redis.close();
    await Promise.all(releases);
  }
}

/** Like `Promise.all`, but rejects only when all have settled, so that the next tick finds no run still in flight. */
async function allFinished<T>(promises: readonly Promise<T>[]): Promise<T[]> {
  await Promise.allSettled(promises);
  return Promise.all(promises);
}
