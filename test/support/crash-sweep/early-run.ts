/**
 * Runs one call that is acknowledged early on a worker that dies at a crash point. The call pays at most once, and then either
 * ships or gets its errback, which mails. It may have neither end only if its worker has died after a separate deletion of its record.
 */
import { randomUUID } from 'node:crypto';
import { BrokerKeys } from '../../../src/broker/base/keys.ts';
import { Celeriac, chain, chord } from '../../../src/index.ts';
import { keepingLogger } from '../quiet-logger.ts';
import { setGoneSince } from '../time-passes.ts';
import { until } from '../until.ts';
import type { Database, Report } from './crash-run.ts';
import type { Role } from './effects.ts';
import { endLease } from './lease.ts';
import { countMessages } from './messages.ts';
import { Relay } from './relay.ts';
import { SweepWorker } from './sweep-worker.ts';
import { effect, FIRST_QUEUE, QUEUES } from './tasks.ts';
import { Trace } from './trace.ts';

export interface EarlyKind {
  /** A run that hangs is lost with a first worker. The victim is then the worker that fails it. */
  readonly run: 'succeeds' | 'retries' | 'is replaced' | 'hangs';
  readonly isPart?: boolean;
}

export const EARLY_IN_CHAIN: Readonly<Record<string, EarlyKind>> = {
  'an early-acknowledged task in a chain': { run: 'succeeds' },
  'a lost task in a chain': { run: 'hangs' },
};

export const OTHER_EARLY: Readonly<Record<string, EarlyKind>> = {
  'an early-acknowledged part of a chord': { run: 'succeeds', isPart: true },
  'an early-acknowledged task that retries': { run: 'retries' },
  'an early-acknowledged task that replaces itself': { run: 'is replaced' },
  'a lost part of a chord': { run: 'hangs', isPart: true },
};

const keys = new BrokerKeys();

export class EarlyRun {
  readonly #id = randomUUID();
  readonly #effects: string[] = [];
  readonly #trace = new Trace();
  readonly #workers: SweepWorker[] = [];
  readonly #relays: Relay[] = [];
  readonly #kind: EarlyKind;
  readonly #database: Database;
  readonly #client: Celeriac;

  constructor(kind: EarlyKind, database: Database) {
    this.#kind = kind;
    this.#database = database;
    this.#client = new Celeriac('client', { brokerUrl: database.url, resultBackend: database.url });
    this.#client.configure({ logger: keepingLogger() });
  }

  async run(point: string | undefined): Promise<Report> {
    const faults: string[] = [];
    try {
      await this.#database.redis.command('FLUSHDB');
      if (this.#kind.run === 'hangs') await this.#loseRun();
      await this.#finish(await this.#runVictim(point));
      faults.push(...(await this.#faults(point)));
    } catch (error) {
      faults.push(String(error));
    } finally {
      await Promise.allSettled(this.#workers.map((worker) => worker.stop()));
      await Promise.all([...this.#relays.map((relay) => relay.close()), this.#client.close()]);
    }
    const explained = faults.map((fault) => `${fault}. Effects: ${this.#effects.join(', ')}`);
    return { points: this.#trace.points, dependsOnOrder: false, faults: explained };
  }

  async #send(): Promise<void> {
    const app = this.#client;
    const early = app.signature('early', { args: [this.#kind.run] }).set({ taskId: this.#id });
    const [ship, mail] = [effect(app, 'ship'), effect(app, 'mail')];
    await (
      this.#kind.isPart === true ? chord([early], ship.onError(mail)) : chain(early.onError(mail), ship)
    ).applyAsync();
  }

  async #loseRun(): Promise<void> {
    const { redis } = this.#database;
    const { worker, relay } = await this.#startMortal(new Trace());
    await this.#send();
    await until('the run', () => this.#effects.includes('pay'));
    await relay.cut();
    await redis.command('ZREM', keys.members, worker.instance);
    await setGoneSince(redis);
  }

  /** Returns the instance of the dead victim. */
  async #runVictim(point: string | undefined): Promise<string> {
    const { worker, relay } = await this.#startMortal(this.#trace);
    const isReaping = this.#kind.run === 'hangs';
    this.#trace.start(point);
    if (isReaping) worker.endLostRuns();
    else await this.#send();
    const isDone = async () =>
      isReaping ? !(await this.#hasRecords()) : worker.load.started > 0 && !worker.load.isBusy;
    await until('the victim to die or finish', async () => relay.isCut || (await isDone()));
    await relay.cut();
    worker.stop().catch(() => undefined);
    return worker.instance;
  }

  async #finish(victim: string): Promise<void> {
    const { redis, url } = this.#database;
    const survivor = await this.#start('survivor', url, () => false);
    await endLease(redis, victim);
    await until('the recovery', async () => (await redis.command('ZSCORE', keys.members, victim)) === null);
    await survivor.consume(FIRST_QUEUE);
    await until('the end of the call', async () => {
      await setGoneSince(redis);
      const before = survivor.load;
      if (before.isBusy || (await this.#hasRecords())) return false;
      const { total, filled } = await countMessages(redis, victim, survivor.queues);
      for (const queue of QUEUES.filter((each) => filled.includes(each))) await survivor.consume(queue);
      // An early ack between the two reads above has turned a message into a record, and its task may not have started yet.
      return total === 0 && !(await this.#hasRecords()) && survivor.load.started === before.started;
    });
  }

  async #faults(point: string | undefined): Promise<string[]> {
    const count = (name: string): number => this.#effects.filter((each) => each === name).length;
    const [pays, ships, mails] = [count('pay'), count('ship'), count('mail')];
    const state = await this.#client.asyncResult(this.#id).state();
    const hasDied = this.#trace.points.at(-1) === point;
    const mayBeLost = hasDied && this.#kind.run !== 'hangs' && this.#trace.points.includes('end-runs #1');
    // A worker that dies while it fails a lost task may have sent the errback already.
    const maxMails = hasDied && this.#kind.run === 'hangs' ? 2 : 1;
    const rules = {
      'it has paid twice': pays > 1,
      'it has both ends': ships > 0 && mails > 0,
      'a follow-up is repeated': ships > 1 || mails > maxMails,
      'it has no end': ships + mails === 0 && !mayBeLost,
      [`its state is ${state}`]: (state === 'FAILURE') !== mails > 0,
      'records are still listed': String(await this.#database.redis.command('ZRANGE', keys.expiry, 0, -1)).includes(
        'celeriac:runn',
      ),
    };
    return Object.keys(rules).filter((fault) => rules[fault]);
  }

  async #hasRecords(): Promise<boolean> {
    return (await this.#database.redis.command('EXISTS', keys.runners)) === 1;
  }

  async #startMortal(trace: Trace): Promise<{ worker: SweepWorker; relay: Relay }> {
    const relay = new Relay(this.#database.url, trace);
    this.#relays.push(relay);
    const worker = await this.#start('victim', await relay.listen(), () => relay.isCut);
    await worker.consume(FIRST_QUEUE);
    return { worker, relay };
  }

  async #start(role: Role, url: string, isDead: () => boolean): Promise<SweepWorker> {
    const worker = new SweepWorker(role, url, {
      effect: (name) => (isDead() ? '' : String(this.#effects.push(name))),
      hasHappened: (name) => this.#effects.includes(name),
      replacing: (_by, replace) => replace(),
      pauseOnce: () => Promise.resolve(),
    });
    this.#workers.push(worker);
    await worker.start();
    return worker;
  }
}
