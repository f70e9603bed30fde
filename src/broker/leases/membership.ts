/**
 * One process as a member of the cluster: an instance id, a lease, and the record from which other members recover its holds
 * when it dies.
 *
 * States: `new` -join-> `member` -leave-> `left`. If other members have recovered it although it lives (the process was
 * stopped, or Redis was wiped), the next renewal finds that out. The process then joins anew as another instance, and the
 * fence stops it from changing the old instance's holds.
 */
import { v7 as uuidv7 } from 'uuid';
import type { Logger } from '../../log.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import type { LifeNotes, Trial } from './crash-suspects.ts';
import type { BrokerKeys } from '../base/keys.ts';
import { LeaseKeeper, type LeaseConnection, type LeaseDeputy } from './lease-manager.ts';
import { BIND_MEMBER, JOIN, LEAVE, NOTE, REHEARSE, type LeaseKeys, type MemberBinding } from './scripts.ts';
import { sleep } from '../../util/async/sleep.ts';

export interface MembershipOptions {
  readonly redis: RedisPort;
  readonly keys: BrokerKeys;
  readonly logger: Logger;
  readonly nodename: string;
  /** Bindings that end with this member. Recovery removes them if it dies. */
  readonly bindings?: readonly MemberBinding[];
  readonly leaseSeconds: number;
  readonly visibilityTimeoutSeconds: number;
  /** The process is ended if its event loop is blocked for longer. */
  readonly loopBlockLimitSeconds: number;
  readonly deputy?: LeaseDeputy | undefined;
  /** How the lease thread reaches Redis. Plain data, since it is sent to the thread. */
  readonly connection: LeaseConnection;
  /** The member runs tasks, so its record has the notes for crash-suspects.ts. @defaultValue false */
  readonly runsTasks?: boolean;
  /** Called after the process joined anew under another instance. */
  readonly onRejoined: (instance: string) => void;
  /** The lease had run out by this machine's clock, and is renewed. */
  readonly onSure: () => void;
  /** Renewals begin to fail, or work again. */
  readonly onRenewal: (isFailing: boolean) => void;
  /** Holds that other members have restored although this one lives. */
  readonly onLost: (fields: readonly string[]) => void;
}

/** A field in `answers:<instance>`, which outlasts the membership: the instance was taken for dead, but its process lives. */
const OUTLIVED = 'outlived';
/** A full Redis may evict a member as soon as it has joined. */
const LEAST_BETWEEN_JOINS_MS = 2_000;

/** Three renewals fit into a lease, and a hold gets a new score before any sweep could list it. The floor protects Redis. */
export function renewalSeconds(leaseSeconds: number, visibilityTimeoutSeconds: number): number {
  return Math.max(0.05, Math.min(10, visibilityTimeoutSeconds / 4, leaseSeconds / 3));
}

export class Membership {
  readonly #options: MembershipOptions;
  readonly #keeper: LeaseKeeper;
  #instance = uuidv7();
  #queues: readonly string[] = [];
  #lists: readonly string[] = [];
  #state: 'new' | 'member' | 'left' = 'new';
  #isStopping = false;
  /** JSON of the ids of confirmed pauses. */
  #pauses = '[]';
  /** When the process last joined anew. */
  #rejoinedAt = -Infinity;

  constructor(options: MembershipOptions) {
    this.#options = options;
    const {
      keys,
      logger,
      leaseSeconds,
      visibilityTimeoutSeconds,
      loopBlockLimitSeconds,
      deputy,
      connection,
      onLost,
      onRenewal,
    } = options;
    this.#keeper = new LeaseKeeper({
      redis: options.redis,
      connection,
      logger,
      keys: { unackedIndex: keys.unackedIndex, members: keys.members, expiry: keys.expiry },
      leaseSeconds,
      intervalSeconds: renewalSeconds(leaseSeconds, visibilityTimeoutSeconds),
      loopBlockLimitSeconds,
      deputy,
      onLost,
      onRenewal,
      onMembershipLost: (instance) => this.buried(instance),
      onRenewedLate: options.onSure,
    });
  }

  get instance(): string {
    return this.#instance;
  }

  get isMember(): boolean {
    return this.#state === 'member';
  }

  /**
   * Whether the lease still runs by this machine's clock. Nothing may be taken while it does not (the process was stopped, or
   * Redis is away): once a member has been recovered, no recovery would find its new holds.
   */
  get isSure(): boolean {
    return this.#state === 'member' && this.#keeper.isLeaseSure;
  }

  /** Joins and starts to renew. `lists` are the full keys that blocking pops may use, by priority step and queue. */
  async join(queues: readonly string[], lists: readonly string[]): Promise<void> {
    this.#queues = queues;
    this.#lists = lists;
    const { redis, keys } = this.#options;
    await REHEARSE.run(redis, keys, this.#instance);
    await this.#join();
    this.#state = 'member';
    this.#keeper.start(this.#leaseKeys());
  }

  /** Call it when a message is taken: from then on the lease must outlast a blocked event loop. */
  renewInThread(): void {
    this.#keeper.renewInThread();
  }

  /** Rewrites the record for other queues. Call it before anything is popped from a new queue. */
  async setQueues(queues: readonly string[], lists: readonly string[]): Promise<void> {
    const abandoned = this.#queues.filter((queue) => !queues.includes(queue));
    this.#queues = queues;
    this.#lists = lists;
    await this.#join();
    this.#keeper.update(this.#leaseKeys());
    for (const queue of abandoned)
      await this.#options.redis.command('ZREM', this.#options.keys.consumers(queue), this.#instance);
  }

  /** Writes this member's bindings, whether or not they exist. They last for an hour. */
  async bind(): Promise<void> {
    const { redis, keys, bindings = [] } = this.#options;
    if (bindings.length > 0) await BIND_MEMBER.run(redis, keys, bindings);
  }

  /** The worker was told to stop, so no task is to blame if it dies now. */
  async noteStop(): Promise<void> {
    this.#isStopping = true;
    await this.#note('state', 'stops');
  }

  /** Records that a trial begins, or with null that it has ended. */
  async noteTrial(trial: Trial | null): Promise<void> {
    await this.#note('trial', trial === null ? '' : JSON.stringify(trial));
  }

  /** Confirms pauses of queues by their ids. */
  async notePauses(ids: readonly string[]): Promise<void> {
    this.#pauses = JSON.stringify(ids);
    await this.#note('pauses', this.#pauses);
  }

  /** Those of the instances that were taken for dead while their process lived. */
  async outlived(instances: readonly string[]): Promise<string[]> {
    const { redis, keys } = this.#options;
    const notes = await Promise.all(instances.map((each) => redis.command('HEXISTS', keys.answers(each), OUTLIVED)));
    return instances.filter((_, i) => notes[i] === 1);
  }

  /** Other members have recovered `instance`. A late report about a former instance is ignored. */
  buried(instance: string): void {
    if (this.#state === 'member' && instance === this.#instance) void this.#rejoin();
  }

  /** Stops renewing. Other members recover the holds when the lease has run out. */
  abandon(): void {
    this.#state = 'left';
    void this.#keeper.stop();
  }

  /** Ends the membership. False if a message is still held; recovery will return it. */
  async leave(): Promise<boolean> {
    if (this.#state !== 'member') return true;
    this.#state = 'left';
    await this.#keeper.stop();
    const { redis, keys } = this.#options;
    return LEAVE.run(redis, keys, { instance: this.#instance, queues: this.#queues, lists: this.#lists });
  }

  async #join(): Promise<void> {
    const { redis, keys, nodename, leaseSeconds, bindings = [], runsTasks = false } = this.#options;
    const askedAtMs = Date.now();
    await JOIN.run(redis, keys, { instance: this.#instance, queues: this.#queues }, leaseSeconds, {
      node: nodename,
      pid: process.pid,
      ...(runsTasks ? { state: this.#isStopping ? 'stops' : 'runs', pauses: this.#pauses } : {}),
      queues: JSON.stringify(this.#queues),
      lists: JSON.stringify(this.#lists),
      bindings: JSON.stringify(bindings),
    });
    // A recovery of this process has removed its bindings.
    await this.bind();
    this.#keeper.confirm(askedAtMs);
  }

  async #rejoin(): Promise<void> {
    const { redis, keys, logger, onRejoined } = this.#options;
    const answers = keys.answers(this.#instance);
    this.#instance = uuidv7();
    this.#keeper.confirm(0);
    logger.warn(
      'Redis does not know this worker any more: its lease ran out and others recovered what it held (was the process stopped?), or Redis lost its data; joining anew',
    );
    await sleep(Math.max(0, this.#rejoinedAt + LEAST_BETWEEN_JOINS_MS - performance.now()));
    if (this.#state === 'left') return;
    this.#rejoinedAt = performance.now();
    try {
      await this.#join();
      await NOTE.run(redis, keys, answers, OUTLIVED, 1);
    } catch (error) {
      // The keeper reports the missing membership again at its next renewal.
      logger.error('Could not join anew', { error });
    }
    this.#keeper.update(this.#leaseKeys());
    onRejoined(this.#instance);
  }

  async #note(field: keyof LifeNotes | 'pauses', value: string): Promise<void> {
    const { redis, keys } = this.#options;
    await NOTE.run(redis, keys, keys.member(this.#instance), field, value);
  }

  #leaseKeys(): LeaseKeys {
    const { keys } = this.#options;
    return {
      instance: this.#instance,
      held: keys.held(this.#instance),
      member: keys.member(this.#instance),
      answers: keys.answers(this.#instance),
      consumers: this.#queues.map((queue) => keys.consumers(queue)),
    };
  }
}
