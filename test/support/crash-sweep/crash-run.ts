/**
 * Runs one call on a worker that dies at a crash point (the victim), and lets a second worker (the survivor) finish it.
 */
import { randomUUID } from 'node:crypto';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { Celeriac, JobManager } from '../../../src/index.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { withTimeout } from '../../../src/util/async/with-timeout.ts';
import { keepingLogger } from '../quiet-logger.ts';
import { until } from '../until.ts';
import { Effects, type OpenReplacement, type Role } from './effects.ts';
import type { Kind } from './kinds.ts';
import { endLease } from './lease.ts';
import { countMessages, type Messages } from './messages.ts';
import { Relay } from './relay.ts';
import type { NewSurvivor, Survivor } from './released-peers.ts';
import { SweepWorker } from './sweep-worker.ts';
import { FIRST_QUEUE, PLAIN_QUEUE, RESULT, type Probe } from './tasks.ts';
import { Trace } from './trace.ts';

/** A database, which one run uses at a time. */
export interface Database {
  readonly url: string;
  readonly redis: RedisPort;
}

/** Whether the victim's message is recovered before the follow-ups start, or after they have run. */
export type Order = 'early' | 'late';

export interface Report {
  /** The crash points that the victim has reached. */
  readonly points: readonly string[];
  /** True if something could have happened between the crash and the recovery. */
  readonly dependsOnOrder: boolean;
  readonly faults: readonly string[];
}

const keys = new BrokerKeys();
/** A worker that is stuck must not keep the run from reporting that. */
const MAX_STOP_MS = 30_000;

export class CrashRun {
  readonly #id = randomUUID();
  readonly #effects = new Effects();
  readonly #trace = new Trace();
  readonly #workers: Survivor[] = [];
  readonly #kind: Kind;
  readonly #database: Database;
  readonly #relay: Relay;
  readonly #client: Celeriac;
  readonly #manager: JobManager;
  readonly #released: NewSurvivor | undefined;
  #victim = '';
  #replacement: OpenReplacement | undefined;
  #pausing: Promise<unknown> | undefined;
  /** The id that goes on after the user's action. */
  #idAfterAction: string | null = null;

  /** @param released - makes the survivor one of the previous release, with a manager of each version beside it */
  constructor(kind: Kind, database: Database, released?: NewSurvivor) {
    this.#released = released;
    this.#kind = kind;
    this.#database = database;
    this.#relay = new Relay(database.url, this.#trace);
    this.#client = new Celeriac('client', { brokerUrl: database.url, resultBackend: database.url });
    this.#client.configure({ logger: keepingLogger() });
    this.#manager = new JobManager(this.#client);
  }

  /** Without a point, or if the call does not reach it, the victim dies when it has nothing left to do. */
  async run(point: string | undefined, order: Order): Promise<Report> {
    const faults: string[] = [];
    let dependsOnOrder = false;
    try {
      const { queues } = await this.#runVictim(point);
      const { total, ofVictim } = await this.#messages();
      dependsOnOrder = ofVictim > 0 && (total > ofVictim || this.#isActionDue);
      const survivor = await this.#startSurvivor();
      await (order === 'early' ? this.#recoverEarly(survivor, queues) : this.#recoverLate(survivor));
      await this.#finish(survivor);
    } catch (error) {
      faults.push(String(error));
    } finally {
      await this.#close();
    }
    const death = { commands: this.#trace.commands, replacement: this.#replacement };
    faults.push(...this.#effects.repeated(this.#kind, death).map((name) => `"${name}" is repeated`));
    const explained = faults.map((fault) => `${fault}. Effects: ${String(this.#effects)}`);
    return { points: this.#trace.points, dependsOnOrder, faults: explained };
  }

  async #runVictim(point: string | undefined): Promise<SweepWorker> {
    await this.#database.redis.command('FLUSHDB');
    const victim = await this.#startWorker('victim', await this.#relay.listen());
    this.#victim = victim.instance;
    await victim.consume(FIRST_QUEUE);
    if (this.#kind.reusesId === true) {
      await this.#kind.send(this.#client, this.#id);
      await this.#finish(victim);
      this.#effects.clear();
    }
    this.#trace.start(point);
    await this.#kind.send(this.#client, this.#id);
    const unlessDead = (error: unknown): void => {
      if (!this.#relay.isCut) throw error;
    };
    await until('the victim to die or finish', async () => {
      const { total, ofVictim, moving, filled } = await this.#messages(victim.queues);
      if (this.#relay.isCut) return true;
      if (ofVictim + moving > 0) return false;
      const next = filled.find((queue) => queue !== PLAIN_QUEUE);
      if (next !== undefined) await victim.consume(next).catch(unlessDead);
      return next === undefined && !(await this.#letUserAct()) && total === filled.length;
    });
    await this.#relay.cut();
    victim.stop().catch(() => undefined);
    await this.#pausing;
    return victim;
  }

  /** @param queues - those of the victim, one of which gets its message back */
  async #recoverEarly(survivor: Survivor, queues: readonly string[]): Promise<void> {
    await this.#recoverVictim();
    for (const queue of queues) await survivor.consume(queue);
  }

  async #recoverLate(survivor: Survivor): Promise<void> {
    await survivor.consume(FIRST_QUEUE);
    await until('the follow-ups to run', async () => {
      if (!(await this.#isIdle(survivor))) return false;
      if (this.#kind.actsAfterRecovery === true || !this.#isActionDue) return true;
      await this.#letUserAct();
      return this.#isActionDue;
    });
    await this.#recoverVictim();
  }

  async #recoverVictim(): Promise<void> {
    const { redis } = this.#database;
    await endLease(redis, this.#victim);
    await until('the recovery', async () => (await redis.command('ZSCORE', keys.members, this.#victim)) === null);
  }

  /** Returns true if the worker has nothing to do. Once it is through with its queues, it gets the next one with work. */
  async #isIdle(worker: Survivor): Promise<boolean> {
    const { moving, filled } = await this.#messages(worker.queues);
    if (moving > 0) return false;
    if (filled[0] !== undefined) await worker.consume(filled[0]);
    return filled.length === 0;
  }

  /** Waits until the call has ended as it would without a crash. */
  async #finish(worker: Survivor): Promise<void> {
    let missing: string | undefined;
    const hasEnded = async (): Promise<boolean> => {
      // The victim may have watched a child for its parent. This lets the survivor's next check find the child's result.
      await this.#database.redis.command('DEL', keys.awaitedSweep(FIRST_QUEUE));
      if (await this.#isIdle(worker)) await this.#letUserAct();
      missing = await this.#missing();
      return missing === undefined;
    };
    await until('the end of the call', hasEnded).catch((error: unknown) => {
      throw new Error(`${String(error)}: ${missing}`);
    });
  }

  /** Returns the first thing that the call still lacks. */
  async #missing(): Promise<string | undefined> {
    const { effects, parts = 0, failingStep } = this.#kind;
    const { total } = await this.#messages();
    if (this.#isActionDue) return 'the user could not act';
    if (total > 0) return `${total} message(s) are left`;
    const skipped = effects.find((name) => !this.#effects.has(name));
    if (skipped !== undefined) return `"${skipped}" has not happened`;
    const partIds = Array.from({ length: parts }, (_, i) => `${this.#id}-${i + 1}`);
    for (const id of new Set([this.#id, this.#idAfterAction ?? this.#id, ...partIds])) {
      const { status, result } = (await this.#manager.findJob(id)) ?? {};
      const isRight = failingStep === undefined ? status === 'completed' && result === RESULT : status === 'failed';
      if (!isRight) return `the job ${id} is ${status}, with the result ${JSON.stringify(result)}`;
    }
    return undefined;
  }

  get #isActionDue(): boolean {
    return this.#kind.act !== undefined && this.#idAfterAction === null;
  }

  /** Returns false if the user had nothing left to do. */
  async #letUserAct(): Promise<boolean> {
    if (!this.#isActionDue) return false;
    this.#idAfterAction = (await this.#kind.act?.(this.#manager, this.#id)) ?? null;
    return true;
  }

  #messages(consumed: readonly string[] = []): Promise<Messages> {
    return countMessages(this.#database.redis, this.#victim, consumed);
  }

  async #startSurvivor(): Promise<Survivor> {
    const { url } = this.#database;
    if (this.#released === undefined) return this.#startWorker('survivor', url);
    const survivor = this.#released(url, this.#effects, this.#pausing !== undefined);
    this.#workers.push(survivor);
    await Promise.all([survivor.start(), this.#manager.start()]);
    return survivor;
  }

  async #startWorker(role: Role, url: string): Promise<SweepWorker> {
    const worker = new SweepWorker(role, url, this.#probe(role));
    this.#workers.push(worker);
    await worker.start();
    return worker;
  }

  /** The victim's handlers go on after its death, so the probe ignores them from then on. */
  #probe(role: Role): Probe {
    const isDead = (): boolean => role === 'victim' && this.#relay.isCut;
    const setReplacement = (replacement: OpenReplacement | undefined): void => {
      if (role === 'victim' && !isDead()) this.#replacement = replacement;
    };
    return {
      effect: (name) => (isDead() ? '' : this.#effects.add(name, role)),
      hasHappened: (name) => this.#effects.has(name),
      replacing: (by, replace) => {
        setReplacement({ by, commandsBefore: this.#trace.commands.length });
        return replace().finally(() => setReplacement(undefined));
      },
      pauseOnce: async (id) => {
        if (!isDead()) await (this.#pausing ??= this.#manager.pauseJob(id));
      },
    };
  }

  async #close(): Promise<void> {
    await withTimeout(MAX_STOP_MS, Promise.allSettled(this.#workers.map((worker) => worker.stop())));
    await this.#relay.close();
    await this.#manager.close();
    await this.#client.close();
  }
}
