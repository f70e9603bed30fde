/**
 * Fails the tasks that were acknowledged early by a worker that has died, from their records (broker/leases/run-records.ts).
 * Differs from Celery, where such a task keeps its last state forever.
 *
 * A record is left to the workers that consume its queue and have its task, because only those have the task's options and
 * result backend.
 */
import { Delivery } from '../broker/holding/delivery.ts';
import { GRACE_LEASES, RunRecords, type RecordedRun } from '../broker/leases/run-records.ts';
import { Places } from '../broker/places/places.ts';
import { storedException } from '../protocol/exceptions.ts';
import { FAILURE, READY_STATES, REVOKED } from '../protocol/states.ts';
import { validateEnvelope } from '../protocol/validate-envelope.ts';
import { parseIso8601 } from '../protocol/values/iso8601.ts';
import { lostForGood, type Outcome } from '../tasks/outcome/outcome.ts';
import { OutageLog } from '../util/async/outage-log.ts';
import { withTimeout } from '../util/async/with-timeout.ts';
import { errorMessage } from '../util/values/error-message.ts';
import type { Receiver } from './consumer/receiver.ts';
import type { Uses } from './gates/components.ts';
import { Request } from './request/request.ts';
import type { TaskType } from './request/task-type.ts';
import type { WorkerFeature } from './settling/features.ts';

/** A shutdown waits this long for the task that is being failed. Another worker would call its errbacks again. */
const CLOSE_MS = 2000;
const LOST = lostForGood('Its worker died while it ran.');
const REVOKED_MEANWHILE: Outcome = { kind: 'revoked', reason: 'revoked', signum: null };

export interface LostRunsPorts extends Uses<
  'broker' | 'channel' | 'config' | 'state' | 'types' | 'features' | 'settlement' | 'logger' | 'nodename' | 'signal'
> {
  readonly receiver: Pick<Receiver, 'read'>;
}

export class LostRuns implements WorkerFeature {
  readonly #ports: LostRunsPorts;
  readonly #records: RunRecords;
  readonly #outageLog: OutageLog;
  #ending: Promise<void> | undefined;

  constructor(ports: LostRunsPorts) {
    this.#ports = ports;
    this.#records = new RunRecords(ports.channel.redis, ports.broker.keys);
    this.#outageLog = new OutageLog(ports.logger);
  }

  /** Ends the lost runs in the background, so that an outage of the result backend does not hold up the maintenance. */
  check(): void {
    this.#ending ??= this.#endAll()
      .catch((error: unknown) => this.#logFailure(error))
      .finally(() => (this.#ending = undefined));
  }

  async close(): Promise<void> {
    if (this.#ending !== undefined) await withTimeout(CLOSE_MS, this.#ending);
  }

  async #endAll(): Promise<void> {
    const { broker, channel, config, types, signal } = this.#ports;
    const ofDead = await this.#records.ofDead(GRACE_LEASES * config.celeriacLeaseSeconds);
    const lost = ofDead.filter(({ queue, task }) => channel.queues.includes(queue) && types.has(task));
    if (lost.length === 0) return;
    // If a task was sent again under its id, the state belongs to that call. Its message leaves before its record appears.
    const { found } = await new Places(channel.redis, broker).find(
      lost.map(({ id }) => id),
      { queues: channel.queues, otherQueues: true, places: ['queued', 'arriving', 'held', 'parked', 'limited'] },
    );
    const all = await this.#records.all();
    for (const run of lost) {
      if (signal.aborted) return;
      const isSuperseded =
        found.some(({ taskId }) => taskId === run.id) ||
        all.some(({ id, startedAtMs }) => id === run.id && startedAtMs > run.startedAtMs);
      await this.#end(run, isSuperseded).catch((error: unknown) => this.#logFailure(error));
    }
  }

  async #end(run: RecordedRun, isSuperseded: boolean): Promise<void> {
    const { channel, features, settlement } = this.#ports;
    if (!(await this.#records.take(run, channel.instance))) return;
    const message = isSuperseded ? null : await this.#records.read(run);
    const request = message === null ? null : await this.#requestOf(run, message);
    const outcome = request && (await this.#outcomeOf(request, run));
    if (request && outcome && (await features.adopt(request))) await settlement.settle(request, outcome);
    await this.#records.delete(run);
  }

  /** Returns null if this worker cannot read the message. */
  async #requestOf(run: RecordedRun, message: string): Promise<Request | null> {
    const { channel, types, receiver, logger, nodename: hostname } = this.#ports;
    try {
      const { raw, envelope } = validateEnvelope(message);
      const delivery = new Delivery(
        channel.holder,
        String(envelope.properties['delivery_tag']),
        run.queue,
        raw,
        envelope,
      );
      delivery.markDeleted();
      const fields = {
        type: types.get(run.task) as TaskType,
        delivery,
        envelope,
        etaMs: null,
        expiresAtMs: null,
        hostname,
      };
      const request = new Request({ ...fields, ...(await receiver.read(envelope)) });
      request.takeAck();
      request.startedAt = run.startedAtMs / 1000;
      return request;
    } catch (error) {
      logger.error(
        `Task ${run.task}[${run.id}] was lost with its worker, and keeps its state: its message cannot be read: ${errorMessage(error)}`,
      );
      return null;
    }
  }

  /** Returns null if the task has an outcome already, as when Redis has lost the deletion of its record. */
  async #outcomeOf({ headers }: Request, { id, startedAtMs }: RecordedRun): Promise<Outcome | null> {
    const { state, settlement } = this.#ports;
    const { backend } = settlement.ports;
    const [stored] = backend.isEnabled ? await backend.fetchMany([id]) : [];
    const isOfRun =
      stored !== undefined &&
      !(stored instanceof Error) &&
      READY_STATES.has(stored.status) &&
      (parseIso8601(stored.dateDone ?? '')?.epochMs ?? 0) >= startedAtMs;
    if (!isOfRun) return state.isRevoked(headers) ? REVOKED_MEANWHILE : LOST;
    // A stored state does not prove that the chord, chain and errbacks were notified. A revoke stores only the state,
    // as does a manager that fails a lost job, or a worker that dies in `settle`. So these runs are settled again.
    if (stored.status === REVOKED) return REVOKED_MEANWHILE;
    return stored.status === FAILURE && storedException(stored.result)?.exc_type === 'WorkerLostError' ? LOST : null;
  }

  #logFailure(error: unknown): void {
    const reason = errorMessage(error);
    if (!this.#ports.signal.aborted)
      this.#outageLog.failed(reason, `Ending the tasks of a dead worker failed: ${reason}`);
  }
}
