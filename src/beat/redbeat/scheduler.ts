/**
 * The scheduler that keeps its entries in Redis, where programs change them while it runs, and where a lock lets one of
 * several beats send, celeriac's and Python's alike. Counterpart: RedBeatScheduler of redbeat/schedulers.py, 2.4.2.
 *
 * A run is written down before it is sent, as redbeat does: who dies in between loses that one run, and nobody sends it
 * twice. It is written only by who holds the lock, and only where the entry still is as it was read.
 *
 * Differs from Celery: a lost lock does not end it, it waits for its turn. By default it looks every 5 seconds, not every
 * 300, so what a program changes holds soon, and another beat takes over within half a minute after a crash, not 25.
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
/** Redbeat: the lock outlives so many of the longest sleeps. */
const LOCK_SLEEPS = 5;

/** A run that is written down and not sent yet. */
interface Written {
  readonly entry: RedBeatEntry;
  readonly key: string;
  readonly before: EntryTexts;
  /** The meta that was written. */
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
  /** What `beat_schedule` says. */
  #statics: readonly RedBeatDefinition[] = [];
  /** What was new of them; null: they are not stored yet. */
  #made: Made | null = null;
  /** By how much the clock was set since; milliseconds. */
  #step = 0;
  /** By this clock; Infinity: another beat may have sent since. */
  #lookedAt = Infinity;
  /** The broker did not take them. */
  #owed: readonly Written[] = [];
  /** The broker has not answered yet. */
  readonly #underWay = new Set<Written>();
  /** Entries that cannot be read, by key, with what was said of each. */
  readonly #unreadable = new Map<string, string>();
  #closing: Promise<void> | undefined;

  /** @throws ConfigError */
  constructor(app: Celeriac, clocks = SYSTEM_CLOCKS) {
    const { config, logger } = app;
    const { target, connection, keys, lockSeconds } = redbeatSettings(config);
    this.#app = app;
    this.#now = clocks.wall;
    this.#steps = new ClockSteps(clocks);
    this.#context = scheduleContext(config);
    const longest = config.beatMaxLoopInterval === 0 ? MAX_INTERVAL_SECONDS : config.beatMaxLoopInterval;
    const seconds = lockSeconds ?? longest * LOCK_SLEEPS;
    // The lock is renewed before it runs out.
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

  /** @throws ConfigError or EncodeError for an entry of `beat_schedule` that cannot be kept in Redis. */
  open(): Promise<void> {
    this.#statics = readEntries(this.#app).map((entry) => ({ ...entry, enabled: true }));
    // Stored with the first tick, which outlasts whatever Redis is up to; what can never be stored is told now.
    for (const entry of this.#statics) writeDefinition(entry);
    return Promise.resolve();
  }

  /** Never rejects: whatever Redis says, it may say otherwise later. While Redis is away it waits. */
  async tick(): Promise<number> {
    try {
      const wakeAt = await this.#tick();
      this.#trouble.over((outage) => `beat: the schedule in Redis is there again, after ${outage} s`);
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

  /** @returns when to tick again; Unix milliseconds, as all times here. */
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
      // One that is stopped releases the lock before it runs out.
      return this.#in(Math.min(look.lockEndsInSeconds, this.maxIntervalSeconds, MAX_INTERVAL_SECONDS));
    }
    if (look.isForgotten && this.#statics.length > 0) {
      this.#app.logger.warn('beat: Redis knows nothing of beat_schedule any more; it is stored anew');
      await this.#install();
      return this.#now();
    }
    const now = this.#now();
    const isSetBack = now < this.#lookedAt && (await this.#store.forgetFuture(now));
    this.#lookedAt = now;
    if (isSetBack) return now;
    // The first one shows whether the broker takes them: what is written down and not sent is lost with this process. The rest
    // goes together, since each needs two ways to Redis and back.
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

  /** Whatever else is due has to wait. */
  get #isInterrupted(): boolean {
    return this.#closing !== undefined || this.#owed.length > 0 || this.#turn.isLost;
  }

  /** Sends an entry that is due. @returns when it wants to be looked at again. */
  async #visit(found: Found): Promise<number> {
    const { key, dueAt, texts } = found;
    const now = this.#now();
    const read = this.#read(found, now);
    // What comes behind one that cannot be read is found when the time of this one has come.
    if (read === null) return dueAt > now ? dueAt : Infinity;
    const { entry, isDue, nextSeconds } = read;
    return isDue ? this.#run(key, entry, texts as EntryTexts, now, nextSeconds) : now + nextSeconds * 1000;
  }

  async #run(key: string, entry: RedBeatEntry, before: EntryTexts, now: number, nextSeconds: number): Promise<number> {
    const change = this.#store.ranAt(entry, now, entry.totalRunCount + 1, now);
    const outcome = await this.#store.write(key, before, change, this.#turn.lock);
    if (outcome === 'lock-lost') this.#turn.lose();
    // Else somebody edited it, and it is read again.
    if (outcome !== 'changed') return now;
    const isSent = await this.#send({ entry, key, before, meta: change.text });
    return isSent ? now + nextSeconds * 1000 : this.#in(RETRY_SECONDS);
  }

  /** False: some are owed still. */
  async #sendOwed(): Promise<boolean> {
    const owed = this.#owed;
    this.#owed = [];
    await Promise.all(owed.map((run) => this.#send(run)));
    return this.#owed.length === 0;
  }

  /** False: the run is owed. */
  async #send(run: Written): Promise<boolean> {
    this.#underWay.add(run);
    const isSent = await this.#sender.send(run.entry);
    this.#underWay.delete(run);
    if (!isSent) this.#owed = [...this.#owed, run];
    return isSent;
  }

  /** null: it cannot be read, which is told once for each reason. It stays where it is, for a beat that can. */
  #read({ key, texts, dueAt }: Found, now: number): (Due & { readonly entry: RedBeatEntry }) | null {
    let reason = 'it is no hash';
    if (texts === null) {
      this.#app.logger.warn(`beat: the entry ${key} is gone from Redis, and from the schedule now`);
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
      // Given back it might be sent twice.
      this.#app.logger.error(
        `beat: the broker has not answered; whether this run of ${entry.name} is sent is not known`,
      );
    }
    // Sent one after the other, and answered before the connection closes; a Redis that is away keeps nobody waiting.
    const last = [...this.#owed.map((run) => this.#giveBack(run)), this.#turn.release()];
    await this.#store.redis.close();
    await Promise.all(last);
  }

  /** A run that the broker did not take is due for the next beat. */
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
