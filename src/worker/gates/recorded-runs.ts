/**
 * Keeps the records of this worker's runs that were acknowledged early (broker/leases/run-records.ts). The ack writes the
 * record, in the same call.
 *
 *   the run                          loses its record      if another worker has failed it as lost, its outcome
 *   has an errback, chain or chord   before its outcome    is dropped, because those have reacted to the failure
 *   has none, and stores a result    after its outcome     replaces the failure
 *   has none, and stores none        before its outcome    is reported too
 *
 * The record of a finished run does no harm if the run has stored its result, which lost-runs.ts then finds. But a result
 * is stored after the follow-ups are sent, so a run with an errback could get both ends. Its first follow-up therefore
 * deletes the record as it is queued (broker/routing/end-record.ts), and any other outcome waits for the deletion.
 */
import type { RunRecord } from '../../broker/base/holder.ts';
import type { Delivery } from '../../broker/holding/delivery.ts';
import type { OwnedResources } from '../../broker/leases/reconciler.ts';
import { recordName, RunRecords } from '../../broker/leases/run-records.ts';
import { END_RUNS, REWRITE_RUN } from '../../broker/leases/scripts.ts';
import type { EndRecord } from '../../broker/routing/end-record.ts';
import { isFollowed } from '../../canvas/follow-ups/followers.ts';
import { entryText } from '../../protocol/redelivery.ts';
import type { Outcome } from '../../tasks/outcome/outcome.ts';
import { Chunker } from '../../util/async/chunker.ts';
import { setTimeout } from '../../util/async/timers.ts';
import { withTimeout } from '../../util/async/with-timeout.ts';
import { hasNoFailureFollowUps } from '../canvas/follow-ups.ts';
import type { Request } from '../request/request.ts';
import type { WorkerFeature } from '../settling/features.ts';
import type { Uses } from './components.ts';

/** The records of runs that have stored their results are collected for this long, and deleted in one call. */
const COLLECT_MS = 10;
/** How long a stop or a plain task's outcome waits for a deletion, which a Redis that refuses writes would hold up forever. */
const MAX_WAIT_MS = 2000;
/** Keeps a call within the limit of Lua's `unpack`. */
const MAX_NAMES = 2000;
const TAKEN = 'it was failed, rerun or revoked while this worker counted as dead';

type Ports = Uses<'broker' | 'channel' | 'config' | 'backend' | 'features' | 'state' | 'logger'>;

export class RecordedRuns implements WorkerFeature, OwnedResources {
  /** True if Redis had any worker's records at the last maintenance. An idle worker otherwise asks for none. */
  mayExist = false;
  readonly #ports: Ports;
  /** Each deletion resolves to true if another process has taken the record. */
  readonly #deletions = new Chunker({
    maxItems: MAX_NAMES,
    run: async (records: RunRecord[]) => {
      const taken = await this.#deleteAll(records, true);
      return records.map(({ name }) => taken.includes(name));
    },
  });
  /** The writes that are under way. A call that is repeated could arrive late, so later changes wait for them. */
  readonly #writes = new Map<Delivery, Promise<void>>();
  #collected: RunRecord[] = [];
  /** The ids under which this process has written records. */
  readonly #instances = new Set<string>();
  /** The runs whose record another process has taken. */
  readonly #taken = new WeakSet<Delivery>();
  #timer: NodeJS.Timeout | undefined;

  constructor(ports: Ports) {
    this.#ports = ports;
    ports.channel.reconciler.add(this);
    // An error can be ignored, because the reconciler does the same and reports it.
    ports.channel.redis.on('ready', () => void this.#deleteStale().catch(() => undefined));
  }

  /** Acknowledges a message before its run. Resolves to false if it was no longer this worker's. */
  ackEarly(request: Request): Promise<boolean> {
    const { delivery } = request;
    if (this.#ports.channel.isBroadcast(delivery)) return request.ackEarly();
    this.#instances.add(delivery.instance);
    return request
      .ackEarly(nameOf(request))
      .then((isOurs) => isOurs && (this.#isCertain(request) || this.#mayStart(request)));
  }

  /** Deletes the record of a run with follow-ups or without a result, and marks the run as fenced if its outcome must be dropped. */
  beforeOutcome(request: Request, outcome: Outcome): Promise<void> | undefined {
    if (hasNoFailureFollowUps(request.body.embed)) {
      const keepsRecord = this.#storesResult(request) || outcome.kind === 'lost';
      return keepsRecord ? undefined : withTimeout(MAX_WAIT_MS, this.#delete(request.delivery));
    }
    if (!this.#isCertain(request)) return this.#end(request);
    // A cold stop may end the process before this failure is stored. So the record stays until `settled`, and another
    // worker can store the same failure from it.
    if (outcome.kind === 'lost' && outcome.reason !== undefined) return undefined;
    if (outcome.kind !== 'success' || !this.#mayEndWithFollowUp(request)) return this.#end(request);
    request.endRecord = this.#endRecordOf(request);
    return undefined;
  }

  /** Deletes the record of a run that is about to pass its follow-ups on. Resolves to false if it must not do that. */
  async beforeReplacement(request: Request): Promise<boolean> {
    request.isReplacing = request.isAcknowledged && !request.acksLate;
    if (request.delivery.record !== undefined) await this.#end(request);
    return !(request.isReplacing && request.isFenced);
  }

  settled(delivery: Delivery, request?: Request): void {
    if (delivery.record === undefined || request === undefined) return;
    if (request.end?.kind !== 'success' || this.#writes.has(delivery)) return void this.#delete(delivery);
    this.#collected.push(delivery.record);
    delivery.record = undefined;
    this.#timer ??= setTimeout(this.#deleteCollected, COLLECT_MS);
  }

  /** The renewals no longer prolong the former id's grace, so its records move before a task can block the event loop. */
  rejoined(): void {
    const { channel, state } = this.#ports;
    for (const request of state.active) {
      const { record } = request.delivery;
      if (record !== undefined && record.instance !== channel.instance) this.#restore(request);
    }
  }

  async close(): Promise<void> {
    this.destroy();
    await withTimeout(
      MAX_WAIT_MS,
      this.#deleteStale().then(() => this.#deletions.idle()),
    );
  }

  destroy(): void {
    clearTimeout(this.#timer);
  }

  inUse(): string[] {
    return [...this.#ports.state.active].flatMap(({ delivery: { record } }) => (record ? idOf(record) : []));
  }

  async recorded(_instance: string, expected: readonly string[]): Promise<string[]> {
    // A run that was about to begin at a rejoin still has its record under the former id.
    this.rejoined();
    return this.mayExist || expected.length > 0 ? this.#read() : [];
  }

  async onStale(_instance: string, ids: readonly string[]): Promise<void> {
    await Promise.all(ids.map((id) => this.#deletions.add(recordOf(id))));
  }

  onMissing(_instance: string, ids: readonly string[]): void {
    const missing = new Set(ids);
    for (const request of this.#ports.state.active) {
      const { record } = request.delivery;
      if (record !== undefined && missing.has(idOf(record))) this.#restore(request);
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
    await Promise.all(recorded.filter((id) => !live.has(id)).map((id) => this.#deletions.add(recordOf(id))));
  }

  /** Writes a running task's record again. Without a lease, it would be written under an id that counts as dead. */
  #restore(request: Request): void {
    if (request.isRunning && this.#ports.channel.membership.hasValidLease && !this.#taken.has(request.delivery))
      void this.#write(request);
  }

  /** A job's end has effects before its follow-ups are sent, and a message for another broker cannot reach the record. */
  #mayEndWithFollowUp(request: Request): boolean {
    const { config, features } = this.#ports;
    return (
      isFollowed(request.body.embed) &&
      request.lostReason === null &&
      features.trackerOf(request) === undefined &&
      config.brokerWriteUrl === config.brokerReadUrl &&
      !this.#writes.has(request.delivery)
    );
  }

  #endRecordOf(request: Request): EndRecord {
    const end = (): Promise<boolean> => this.#end(request).then(() => !request.isFenced);
    let ending: Promise<boolean> | undefined;
    return (queue) => {
      if (ending !== undefined || queue === undefined) return (ending ??= end());
      const queuing = queue(request.delivery.record as RunRecord);
      ending = queuing.then((isQueued) => isQueued || end(), end);
      return queuing.then(() => ending as Promise<boolean>);
    };
  }

  #storesResult({ ignoresResult }: Request): boolean {
    return !ignoresResult && this.#ports.backend.isEnabled;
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

  /** Never rejects. The reconciler repairs a change that Redis has refused. */
  #write(request: Request): Promise<void> {
    const { broker, channel } = this.#ports;
    const { delivery } = request;
    const { instance, holder, redis } = channel;
    const former = delivery.record as RunRecord;
    delivery.record = { instance, name: former.name };
    this.#instances.add(instance);
    const entry = entryText(delivery.raw, delivery.queue);
    const write = () =>
      holder.retry(REWRITE_RUN.name, () => REWRITE_RUN.run(redis, broker.keys, former, instance, entry));
    const writing: Promise<void> = (this.#writes.get(delivery)?.then(write) ?? write())
      .catch(this.#warn)
      .then((isTaken) => {
        if (isTaken === true) this.#taken.add(delivery);
        if (this.#writes.get(delivery) === writing) this.#writes.delete(delivery);
      });
    this.#writes.set(delivery, writing);
    return writing;
  }

  async #end(request: Request): Promise<void> {
    const { delivery, body, name, id, logFields } = request;
    await this.#delete(delivery);
    if (!this.#taken.has(delivery) || hasNoFailureFollowUps(body.embed)) return;
    request.isFenced = true;
    this.#ports.logger.error(`Task ${name}[${id}] has ended, but its outcome is dropped: ${TAKEN}`, logFields);
  }

  async #delete(delivery: Delivery): Promise<void> {
    const { record } = delivery;
    if (record === undefined) return;
    delivery.record = undefined;
    if (this.#writes.has(delivery)) await this.#writes.get(delivery);
    if (await this.#deletions.add(record)) this.#taken.add(delivery);
  }

  readonly #deleteCollected = (): void => {
    const records = this.#collected;
    [this.#collected, this.#timer] = [[], undefined];
    // A process that has taken one of these would only find the result.
    while (records.length > 0) void this.#deleteAll(records.splice(0, MAX_NAMES), false);
  };

  /** Resolves to the names of the records that another process has taken. Never rejects. */
  async #deleteAll(records: readonly RunRecord[], leavesTaken: boolean): Promise<string[]> {
    const { broker, channel } = this.#ports;
    const calls = Map.groupBy(records, ({ instance }) => instance)
      .entries()
      .map(([instance, own]) => {
        const names = own.map(({ name }) => name);
        return channel.holder.retry(END_RUNS.name, () =>
          END_RUNS.run(channel.redis, broker.keys, instance, names, leavesTaken),
        );
      });
    return (await Promise.all(calls).catch(this.#warn))?.flat() ?? [];
  }

  readonly #warn = (error: unknown): undefined => {
    this.#ports.logger.warn('The records of running tasks could not be updated', { error });
  };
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
