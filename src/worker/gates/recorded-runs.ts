/**
 * Keeps the records of this worker's runs that were acknowledged early (broker/leases/run-records.ts).
 *
 *   the run                           gets its record     if another worker has failed it as lost, its outcome
 *   has an errback, chain or chord    with its ack        is dropped, because those have reacted to the failure
 *   has none, but stores STARTED      with its ack        replaces the failure
 *   has none                          after one second    replaces the failure
 *
 * So a short task without follow-ups costs Redis nothing. The record is deleted before the outcome is stored. In the
 * other order, a worker that dies in between would leave the record of a finished task. If that task stores no result,
 * it would then be failed as lost, and its errbacks would run.
 */
import type { RunRecord } from '../../broker/base/holder.ts';
import type { Delivery } from '../../broker/holding/delivery.ts';
import type { OwnedResources } from '../../broker/leases/reconciler.ts';
import { recordName, RunRecords } from '../../broker/leases/run-records.ts';
import { UPDATE_RUNS, type RunChange } from '../../broker/leases/scripts.ts';
import { entryText } from '../../protocol/redelivery.ts';
import type { Outcome } from '../../tasks/outcome/outcome.ts';
import { Chunker } from '../../util/async/chunker.ts';
import { setTimeout } from '../../util/async/timers.ts';
import { withTimeout } from '../../util/async/with-timeout.ts';
import { hasNoFailureFollowUps } from '../canvas/follow-ups.ts';
import type { Request } from '../request/request.ts';
import type { WorkerFeature } from '../settling/features.ts';
import type { Uses } from './components.ts';

const RECORD_AFTER_MS = 1000;
const CHECK_MS = 100;
/** An outage of the broker keeps a plain task's outcome out of the result backend for at most this long. */
const MAX_DELETE_WAIT_MS = 2000;
const TAKEN = 'it was failed, rerun or revoked while this worker counted as dead';

export class RecordedRuns implements WorkerFeature, OwnedResources {
  /** True if Redis had any worker's records at the last maintenance. An idle worker otherwise asks for none. */
  mayExist = false;
  readonly #ports: Uses<'broker' | 'channel' | 'state' | 'logger'>;
  /** One call at a time, so that no write overtakes the deletion of its record. */
  readonly #changes = new Chunker({
    maxItems: 500,
    maxInFlight: 1,
    maxBytes: 4_194_304,
    weigh: ({ next }: RunChange) => next?.entry.length ?? 0,
    run: (changes) => {
      const { broker, channel } = this.#ports;
      return channel.holder.retry(UPDATE_RUNS.name, () => UPDATE_RUNS.run(channel.redis, broker.keys, changes));
    },
  });
  /** The ids under which this process has written records. */
  readonly #instances = new Set<string>();
  /** The runs whose record another process has taken. */
  readonly #taken = new WeakSet<Delivery>();
  #timer: NodeJS.Timeout | undefined;

  constructor(ports: Uses<'broker' | 'channel' | 'state' | 'logger'>) {
    this.#ports = ports;
    ports.channel.reconciler.add(this);
    // An error can be ignored, because the reconciler does the same and reports it.
    ports.channel.redis.on('ready', () => void this.#deleteStale().catch(() => undefined));
  }

  /** Acknowledges a message before its run. Resolves to false if it was no longer this worker's. */
  ackEarly(request: Request): Promise<boolean> {
    this.#timer ??= setTimeout(() => this.#check(), RECORD_AFTER_MS).unref();
    const { delivery, body, type } = request;
    // Without a record, a task whose worker dies in its first second would stay STARTED forever.
    const isPlain = hasNoFailureFollowUps(body.embed) && !type.trackStarted;
    if (isPlain || this.#ports.channel.isBroadcast(delivery)) return request.ackEarly();
    this.#instances.add(delivery.instance);
    return request
      .ackEarly(nameOf(request))
      .then((isOurs) => isOurs && (this.#isCertain(request) || this.#mayStart(request)));
  }

  /** Deletes a run's record, and marks the run as fenced if its outcome must be dropped. */
  beforeOutcome(request: Request, outcome: Outcome): Promise<void> | undefined {
    // A cold stop may end the process before this failure is stored. So the record stays until `settled`, and another
    // worker can store the same failure from it.
    if (outcome.kind === 'lost' && outcome.reason !== undefined && this.#isCertain(request)) return undefined;
    return this.#end(request);
  }

  /** Deletes the record of a run that is about to pass its follow-ups on. Resolves to false if it must not do that. */
  async beforeReplacement(request: Request): Promise<boolean> {
    request.isReplacing = request.isAcknowledged && !request.acksLate;
    if (request.delivery.record !== undefined) await this.#end(request);
    return !(request.isReplacing && request.isFenced);
  }

  settled(delivery: Delivery): void {
    if (delivery.record !== undefined) void this.#delete(delivery);
  }

  /** The renewals no longer prolong the former id's grace, so its records move before a task can block the event loop. */
  rejoined(): void {
    clearTimeout(this.#timer);
    this.#check();
  }

  async close(): Promise<void> {
    this.destroy();
    await this.#deleteStale();
    await this.#changes.idle();
  }

  destroy(): void {
    clearTimeout(this.#timer);
  }

  inUse(): string[] {
    return [...this.#ports.state.active].flatMap(({ delivery: { record } }) => (record ? idOf(record) : []));
  }

  async recorded(_instance: string, expected: readonly string[]): Promise<string[]> {
    return this.mayExist || expected.length > 0 ? this.#read() : [];
  }

  async onStale(_instance: string, ids: readonly string[]): Promise<void> {
    await Promise.all(ids.map((id) => this.#changes.add(recordOf(id))));
  }

  onMissing(_instance: string, ids: readonly string[]): void {
    const missing = new Set(ids);
    for (const request of this.#ports.state.active) {
      const { record } = request.delivery;
      if (record !== undefined && missing.has(idOf(record)) && this.#needsRecord(request)) void this.#write(request);
    }
  }

  /** Returns this process' records, also those under its former instance ids, which a restored snapshot may bring back. */
  async #read(): Promise<string[]> {
    const { broker, channel } = this.#ports;
    return (await new RunRecords(channel.redis, broker.keys).of([...this.#instances])).map(idOf);
  }

  /**
   * Deletes the records of runs that have ended. Redis may have restarted from a snapshot that has some, and another
   * worker would fail those tasks once this one is gone. A run notes its record before Redis stores it, so a record
   * that no run knows is stale without a second check.
   */
  async #deleteStale(): Promise<void> {
    const recorded = await this.#read();
    const live = new Set(this.inUse());
    await Promise.all(recorded.filter((id) => !live.has(id)).map((id) => this.#changes.add(recordOf(id))));
  }

  /** Records the runs that have lasted long enough, and moves the records of a worker that has joined again to its new id. */
  #check(): void {
    const { channel, state } = this.#ports;
    const runs = [...state.active].filter(({ acksLate }) => !acksLate);
    const dueAt = (Date.now() - RECORD_AFTER_MS) / 1000;
    for (const request of runs) {
      const {
        delivery: { record },
        startedAt,
      } = request;
      const isDue = record === undefined ? Number(startedAt) <= dueAt : record.instance !== channel.instance;
      if (isDue && this.#needsRecord(request)) void this.#write(request);
    }
    this.#timer = runs.length === 0 ? undefined : setTimeout(() => this.#check(), CHECK_MS).unref();
  }

  /** Without a lease, a record would be written under an id that counts as dead. */
  #needsRecord({ delivery, isRunning, isReplacing }: Request): boolean {
    const { channel } = this.#ports;
    return (
      isRunning &&
      !isReplacing &&
      channel.membership.hasValidLease &&
      !this.#taken.has(delivery) &&
      !channel.isBroadcast(delivery)
    );
  }

  /** Returns true if no other process can have taken the run's record. */
  #isCertain({ delivery }: Request): boolean {
    const { instance, membership } = this.#ports.channel;
    return membership.hasValidLease && delivery.instance === instance;
  }

  /**
   * Checks that the run's record is still this worker's. If the reply to the ack was held up by an outage, another
   * worker may have failed the task and called its errbacks, so it must not start.
   */
  async #mayStart(request: Request): Promise<boolean> {
    const { name, id, delivery, logFields } = request;
    await this.#write(request);
    if (!this.#taken.has(delivery)) return true;
    this.#ports.logger.warn(`Task ${name}[${id}] does not start: ${TAKEN}`, logFields);
    return false;
  }

  #write(request: Request): Promise<void> {
    const { delivery } = request;
    const { instance } = this.#ports.channel;
    const former = delivery.record ?? { instance, name: nameOf(request) };
    delivery.record = { instance, name: former.name };
    this.#instances.add(instance);
    return this.#change(delivery, { ...former, next: { instance, entry: entryText(delivery.raw, delivery.queue) } });
  }

  async #end(request: Request): Promise<void> {
    const { delivery, body, name, id, logFields } = request;
    const deleting = this.#delete(delivery);
    if (hasNoFailureFollowUps(body.embed)) return withTimeout(MAX_DELETE_WAIT_MS, deleting);
    await deleting;
    if (!this.#taken.has(delivery)) return;
    request.isFenced = true;
    this.#ports.logger.error(`Task ${name}[${id}] has ended, but its outcome is dropped: ${TAKEN}`, logFields);
  }

  #delete(delivery: Delivery): Promise<void> {
    const record = delivery.record as RunRecord;
    delivery.record = undefined;
    return this.#change(delivery, record);
  }

  /** Never rejects. The reconciler repairs a change that Redis has refused. */
  async #change(delivery: Delivery, change: RunChange): Promise<void> {
    try {
      if (await this.#changes.add(change)) this.#taken.add(delivery);
    } catch (error) {
      this.#ports.logger.warn(`The record of the run ${change.name} could not be updated`, { error });
    }
  }
}

function nameOf({ id, headers, delivery, startedAt }: Request): string {
  const facts = { id, task: headers.task, queue: delivery.queue, startedAtMs: Math.round(Number(startedAt) * 1000) };
  return recordName(facts, delivery.serial);
}

function idOf({ instance, name }: RunRecord): string {
  return `${instance} ${name}`;
}

function recordOf(id: string): RunRecord {
  const end = id.indexOf(' ');
  return { instance: id.slice(0, end), name: id.slice(end + 1) };
}
