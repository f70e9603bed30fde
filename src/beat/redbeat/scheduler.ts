/**
 * A scheduler that stores its entries in Redis, where applications can change them at runtime. A lock ensures that only
 * one of several beats (celeriac or Python) sends tasks. Counterpart: RedBeatScheduler of redbeat/schedulers.py, 2.4.2.
 *
 * As in redbeat, a run is recorded before its task is sent. A crash between the two steps loses that run, but no run is
 * sent twice. Only the lock owner can record a run, and only if the entry has not changed since it was read.
 *
 * Differs from Celery: after losing the lock, this scheduler waits to acquire it again instead of exiting. By default
 * it polls every 5 seconds instead of every 300. Changes therefore apply quickly, and after a crash another beat takes
 * over within 30 seconds instead of 25 minutes.
 */
import type { Celeriac } from '../../client/app.ts';
import { humanDuration } from '../../log/celery-log-lines.ts';
import { openRedis } from '../../redis/connection/connection.ts';
import { untiring } from '../../redis/base/options.ts';
import { clusterPrefixOf } from '../../redis/base/port.ts';
import { textOf } from '../../redis/base/classify-error.ts';
import { LastingTrouble } from '../../util/async/outage-log.ts';
import { ClockSteps, SYSTEM_CLOCKS } from '../clock-steps.ts';
import { scheduleContext } from '../context.ts';
import { readEntries } from '../entries.ts';
import type { Scheduler } from '../scheduler.ts';
import type { Due, ScheduleContext } from '../schedules/schedule.ts';
import { EntrySender, RETRY_SECONDS } from '../send.ts';
import { isEntryDue, NEVER_RAN, writeDefinition, type RedBeatDefinition, type RedBeatEntry } from './record.ts';
import { redbeatSettings } from './settings.ts';
import { readEntry, RedBeatStore, type EntryTexts, type Made } from './store.ts';
import { Turn, type Found } from './leader-lock.ts';

const MAX_INTERVAL_SECONDS = 5;
/** The default lock timeout is this multiple of the maximum sleep between ticks, as in redbeat. */
const LOCK_SLEEPS = 5;

/** A run that has been recorded in Redis, but whose task has not been sent yet. */
interface Written {
  readonly entry: RedBeatEntry;
  readonly key: string;
  readonly before: EntryTexts;
  /** The `meta` JSON that was written to record the run. */
  readonly meta: string;
}

export class RedBeatScheduler implements Scheduler {
  readonly displayName = 'redbeat.schedulers.RedBeatScheduler';
  readonly info: string;
  readonly maxIntervalSeconds: number;
  readonly #app: Celeriac;
  readonly #now: () => number;
  readonly #steps: ClockSteps;
  readonly #context: ScheduleContext;
  readonly #store: RedBeatStore;
  readonly #turn: Turn;
  readonly #sender: EntrySender;
  readonly #trouble: LastingTrouble;
  /** The entries defined in `beat_schedule`. */
  #statics: readonly RedBeatDefinition[] = [];
  /** The `beat_schedule` entries that were new to Redis when they were stored. Null until they have been stored. */
  #made: Made | null = null;
  /** How far the system clock has jumped since the new entries were stored or last corrected, in milliseconds. */
  #step = 0;
  /** Local time of the last poll. Infinity if another beat may have sent tasks since then. */
  #lookedAt = Infinity;
  /** Recorded runs that could not be sent because the broker was unavailable. They are retried on the next tick. */
  #owed: readonly Written[] = [];
  /** Runs that are being sent and are waiting for the broker's reply. */
  readonly #underWay = new Set<Written>();
  /** The last logged error for each unreadable entry, by Redis key. */
  readonly #unreadable = new Map<string, string>();
  #closing: Promise<void> | undefined;

  /** @throws ConfigError if the redbeat settings are invalid. */
  constructor(app: Celeriac, clocks = SYSTEM_CLOCKS) {
    const { config, logger } = app;
    const { target, connection, keys, lockSeconds } = redbeatSettings(config);
    this.#app = app;
    this.#now = clocks.wall;
    this.#steps = new ClockSteps(clocks);
    this.#context = scheduleContext(config);
    const longest = config.beatMaxLoopInterval === 0 ? MAX_INTERVAL_SECONDS : config.beatMaxLoopInterval;
    const seconds = lockSeconds ?? longest * LOCK_SLEEPS;
    // Sleep for at most half the lock timeout, so that the lock is renewed before it expires.
    this.maxIntervalSeconds = keys.lock === null ? longest : Math.min(longest, seconds / 2);
    const redis = openRedis(target, untiring(connection));
    this.#store = new RedBeatStore(redis, keys.at(redis), this.#context);
    this.#turn = new Turn(redis, this.#store.keys, seconds, logger);
    this.#sender = new EntrySender(app);
    this.#trouble = new LastingTrouble(logger);
    redis.on('retrying', (_delayMs, _attempt, error) => this.#tellTrouble(error ?? 'the server closed the connection'));
    this.info = [
      `redis -> ${target.displayUrl}`,
      ...(keys.lock === null ? [] : [`lock -> ${keys.lock} ${humanDuration(seconds)} (${seconds}s)`]),
    ].join('\n');
  }

  /** @throws ConfigError or EncodeError if an entry of `beat_schedule` cannot be stored in Redis. */
  open(): Promise<void> {
    this.#statics = readEntries(this.#app).map((entry) => ({ ...entry, enabled: true }));
    // Serialize the entries now only to report invalid ones early. The first tick stores them, because it can wait out
    // a Redis outage.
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
      this.#trouble.over((outage) => `beat: the schedule in Redis is available again after ${outage} s`);
      return Math.max(0, (wakeAt - this.#now()) / 1000);
    } catch (error) {
      this.#tellTrouble(error);
      return RETRY_SECONDS;
    }
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  /** @returns the time of the next tick, in Unix milliseconds like all times in this class. */
  async #tick(): Promise<number> {
    if (!(await this.#sendOwed())) return this.#in(RETRY_SECONDS);
    await clusterPrefixOf(this.#store.redis);
    this.#step += this.#steps.next();
    if (this.#made === null) await this.#install();
    else if (this.#step !== 0) this.#made = await this.#store.correct(this.#made, this.#step, this.#now());
    this.#step = 0;
    const look = await this.#turn.look(this.#now(), this.maxIntervalSeconds);
    if (!look.isOurs) {
      this.#lookedAt = Infinity;
      // Keep polling before the lock expires, because its owner releases it early on shutdown.
      return this.#in(Math.min(look.lockEndsInSeconds, this.maxIntervalSeconds, MAX_INTERVAL_SECONDS));
    }
    if (look.isForgotten && this.#statics.length > 0) {
      this.#app.logger.warn('beat: Redis has lost the entries of beat_schedule; storing them again');
      await this.#install();
      return this.#now();
    }
    const now = this.#now();
    const isSetBack = now < this.#lookedAt && (await this.#store.forgetFuture(now));
    this.#lookedAt = now;
    if (isSetBack) return now;
    // Send the first entry alone to find out whether the broker is available, because runs that are recorded but not
    // sent are lost if this process dies. Send the others concurrently, because each needs two Redis round trips.
    const [first, ...others] = look.found;
    const wakeAts = [this.#in(this.maxIntervalSeconds)];
    if (first !== undefined) wakeAts.push(await this.#visit(first));
    if (!this.#isInterrupted) wakeAts.push(...(await Promise.all(others.map((found) => this.#visit(found)))));
    return Math.min(...wakeAts);
  }

  #in(seconds: number): number {
    return this.#now() + seconds * 1000;
  }

  async #install(): Promise<void> {
    this.#made = await this.#store.install(this.#statics, this.#now());
  }

  /**
   * True if no more entries may be sent in this tick: the scheduler is closing, a send has failed, or the lock was
   * lost.
   */
  get #isInterrupted(): boolean {
    return this.#closing !== undefined || this.#owed.length > 0 || this.#turn.isLost;
  }

  /** Sends an entry's task if it is due. @returns when to check the entry again. */
  async #visit(found: Found): Promise<number> {
    const { key, dueAt, texts } = found;
    const now = this.#now();
    const read = this.#read(found, now);
    // A poll returns only one upcoming entry. If that entry is unreadable, still wake up at its due time to find the
    // entries after it.
    if (read === null) return dueAt > now ? dueAt : Infinity;
    const { entry, isDue, nextSeconds } = read;
    return isDue ? this.#run(key, entry, texts as EntryTexts, now, nextSeconds) : now + nextSeconds * 1000;
  }

  async #run(key: string, entry: RedBeatEntry, before: EntryTexts, now: number, nextSeconds: number): Promise<number> {
    const change = this.#store.ranAt(entry, now, entry.totalRunCount + 1, now);
    const outcome = await this.#store.write(key, before, change, this.#turn.lock);
    if (outcome === 'lock-lost') this.#turn.lose();
    // The entry was edited concurrently or the lock was lost. Tick again immediately to read the current state.
    if (outcome !== 'changed') return now;
    const isSent = await this.#send({ entry, key, before, meta: change.text });
    return isSent ? now + nextSeconds * 1000 : this.#in(RETRY_SECONDS);
  }

  /** Retries the runs that could not be sent earlier. Returns false if some are still unsent. */
  async #sendOwed(): Promise<boolean> {
    const owed = this.#owed;
    this.#owed = [];
    await Promise.all(owed.map((run) => this.#send(run)));
    return this.#owed.length === 0;
  }

  /** Sends a recorded run. If the broker is unavailable, saves the run for a retry and returns false. */
  async #send(run: Written): Promise<boolean> {
    this.#underWay.add(run);
    const isSent = await this.#sender.send(run.entry);
    this.#underWay.delete(run);
    if (!isSent) this.#owed = [...this.#owed, run];
    return isSent;
  }

  /**
   * Parses an entry and checks whether it is due. Returns null if it is unreadable, and logs that once per distinct
   * error. The entry stays in Redis, because another beat may be able to read it.
   */
  #read({ key, texts, dueAt }: Found, now: number): (Due & { readonly entry: RedBeatEntry }) | null {
    let reason = 'it is not a hash';
    if (texts === null) {
      this.#app.logger.warn(`beat: the entry ${key} is gone from Redis and was removed from the schedule`);
      return null;
    }
    if (texts !== 'no-hash') {
      try {
        const entry = readEntry(texts);
        const due = isEntryDue(entry, dueAt, now, this.#context);
        this.#unreadable.delete(key);
        return { entry, ...due };
      } catch (error) {
        reason = textOf(error);
      }
    }
    if (this.#unreadable.get(key) !== reason) {
      this.#app.logger.error(`beat: the entry ${key} cannot be read, so it is not sent: ${reason}`);
    }
    this.#unreadable.set(key, reason);
    return null;
  }

  #tellTrouble(error: unknown): void {
    if (this.#closing !== undefined) return;
    const reason = textOf(error);
    this.#trouble.met(reason, `beat: no access to the schedule in Redis, trying again: ${reason}`);
  }

  async #close(): Promise<void> {
    for (const { entry } of this.#underWay) {
      // Do not roll back an in-flight run: the broker may have received it, so it could be sent twice.
      this.#app.logger.error(
        `beat: the broker has not replied; it is unknown whether this run of ${entry.name} was sent`,
      );
    }
    // Issue these commands before `close()`, which waits for their replies. If Redis is unreachable, `close()` does not
    // wait.
    const last = [...this.#owed.map((run) => this.#giveBack(run)), this.#turn.release()];
    await this.#store.redis.close();
    await Promise.all(last);
  }

  /** Rolls back the record of a run that could not be sent, so that the entry is due again for the next beat. */
  async #giveBack({ entry, key, before, meta }: Written): Promise<void> {
    const change = {
      field: 'meta',
      text: before.meta?.toString() ?? NEVER_RAN,
      score: Math.floor(this.#now() / 1000),
    } as const;
    const written = { definition: before.definition, meta: Buffer.from(meta) };
    const outcome = await this.#store.write(key, written, change).catch(textOf);
    if (outcome === 'changed') return;
    this.#app.logger.error(`beat: a run of ${entry.name} was due and is not sent: ${outcome}`);
  }
}
