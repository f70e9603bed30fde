/**
 * Makes the write that the end of a job still lacks (../store/lifecycle/repairs.ts). Its callers only choose the ids and the
 * pace: the upkeep, a manager's check of unfinished jobs, and a purge. Any number of them may work on a job at once.
 */
import { brokerSettings } from '../../../broker/base/settings.ts';
import { leaseClock } from '../../../broker/leases/lease-clock.ts';
import { GRACE_LEASES, RunRecords, type RecordedRun } from '../../../broker/leases/run-records.ts';
import type { Config } from '../../../config/config.ts';
import { IllegalStateError } from '../../../errors.ts';
import { PythonError, storedException } from '../../../protocol/exceptions.ts';
import { FAILURE, REVOKED, SUCCESS } from '../../../protocol/states.ts';
import type { RedisPort } from '../../../redis/base/port.ts';
import type { InspectedJob } from '../store/access/actions.ts';
import { Members } from '../store/access/members.ts';
import type { StoredJob } from '../store/access/store.ts';
import { isCancelled, nowIso, parseTimestamp } from '../store/format/meta.ts';
import { PAUSE_GRACE_MS, statusOf } from '../store/format/status.ts';
import { endExpired, isExpiry, hasStartedOrPaused } from '../store/lifecycle/expiry.ts';
import { factsOf } from '../store/lifecycle/facts.ts';
import { CANCELLED, failure, finish, finishIdleCancel, outcomeOf, STATUS_OF_STATE } from '../store/lifecycle/finish.ts';
import type { FinishPorts, JobOutcome } from '../store/lifecycle/finish.ts';
import { hasOutcome, nextRepair, type EndFacts, type Repair } from '../store/lifecycle/repairs.ts';

export interface ReconcilePorts extends FinishPorts {
  readonly broker: RedisPort;
  readonly config: Config;
}

interface Job extends InspectedJob {
  readonly facts: EndFacts;
}

export class Reconciler {
  readonly #ports: ReconcilePorts;
  #members: Members | undefined;

  constructor(ports: ReconcilePorts) {
    this.#ports = ports;
  }

  get members(): Members {
    const { broker, config } = this.#ports;
    return (this.#members ??= new Members(broker, brokerSettings(config, 'write').keys, config.celeriacLeaseSeconds));
  }

  /** Returns the repair that it has made. After any but `index`, the job has ended. */
  async reconcile(id: string, isMessageGone = false): Promise<Repair | null> {
    const { store, broker, config } = this.#ports;
    const job = await this.#read(id);
    const successorId = job.stored.record?.resumedAs;
    const successor = successorId == null ? null : await this.#read(successorId);
    const facts = { ...job.facts, isMessageGone, hasSuccessorEnded: successor !== null && hasOutcome(successor.facts) };
    if (nextRepair(facts) === 'revoke') {
      if ((await broker.command('ZSCORE', brokerSettings(config, 'write').keys.revoked, id)) === null)
        await store.terminate(id);
      facts.isRevoked = true;
    }
    if (nextRepair(facts) === 'fail lost') facts.mayReturn = await this.#mayReturn(job.stored);
    const repair = nextRepair(facts);
    await this.#apply(repair, job, successor ?? job);
    return repair;
  }

  /** Ends a cancelled job that has no message, and asks the workers for its event and signal. */
  async finishIdleCancel(id: string): Promise<void> {
    const { store, logger } = this.#ports;
    await finishIdleCancel(this.#ports, id);
    await store.revoke([id]).catch((error: unknown) => {
      logger.warn(`Job ${id} is cancelled, but no worker could be asked to send taskRevoked`, { error });
    });
  }

  async #mayReturn({ id, record }: StoredJob): Promise<boolean> {
    const { broker, config } = this.#ports;
    const [{ keys }, grace] = [brokerSettings(config, 'write'), GRACE_LEASES * config.celeriacLeaseSeconds];
    // If no worker is left to recover the instance, the grace counts from the end of its lease.
    const leaseEnd = await broker.command('ZSCORE', keys.members, record?.instance ?? '');
    if (leaseEnd !== null) return Number(leaseEnd) + grace > leaseClock() / 1000;
    const records = new RunRecords(broker, keys);
    const isOwn = (run: RecordedRun): boolean => run.id === id;
    return !(await records.ofDead(grace)).some(isOwn) && (await records.all()).some(isOwn);
  }

  #apply(repair: Repair | null, job: Job, successor: Job): Promise<unknown> | undefined {
    const ports = this.#ports;
    const { id, meta, record } = job.stored;
    switch (repair) {
      case 'copy outcome':
        return finish(ports, id, storedOutcome(successor), { message: null, completedAt: endTime(successor) });
      case 'finish failure':
        return finish(ports, id, storedOutcome(job));
      case 'finish idle cancel':
        return this.finishIdleCancel(id);
      case 'fail lost': {
        // Errbacks are left to the record of the run (worker/lost-runs.ts), so that none is ever called twice.
        const text = `Worker of job ${id} is gone, and its message was acknowledged.`;
        const error = new PythonError('WorkerLostError', [text], { module: 'billiard.exceptions' });
        return finish(ports, id, failure(error));
      }
      case 'finish cancel':
        return finish(ports, id, CANCELLED);
      case 'expire':
        return endExpired(ports, id, endTime(job));
      case 'close':
        // The state expires before the job does, so the status is copied to the job's own keys.
        return finish(ports, id, storedOutcome(job), {
          isStored: true,
          // After an end, the state may be that of a later call under the id, which continues nothing.
          formerIds: record?.hasEnded === false ? undefined : [],
          startedAt: meta?.started_at ?? record?.startedAt ?? null,
          completedAt: endTime(job),
          // A new call that starts meanwhile changes the carrier.
          ifCarrier: job.known.carrier,
        });
      default:
        return undefined;
    }
  }

  async #read(id: string): Promise<Job> {
    const job = await this.#ports.store.actions.inspect(id);
    const { stored, task } = job;
    const { meta, record } = stored;
    const state = task instanceof Error ? null : task;
    const live = record?.instance == null ? null : await this.members.liveInstances([record.instance]);
    const isJustRevoked =
      state?.status === REVOKED && Math.abs(Date.now() - (parseTimestamp(state.dateDone) ?? 0)) < PAUSE_GRACE_MS;
    const facts = {
      ...factsOf(stored, task, live),
      hasEnded: record?.hasEnded === true,
      hasSuccessorEnded: false,
      isCancelled: isCancelled(meta),
      isRevoked: false,
      mayReturn: false,
      isMessageLoss: state?.status === FAILURE && storedException(state.result)?.exc_type === IllegalStateError.name,
      isMessageGone: false,
      isReadable: meta !== null && state !== null && stored.problems.length === 0,
      mayBePause: isJustRevoked && !isCancelled(meta) && (record?.startedAt ?? meta?.resumed_from) != null,
      isExpired: state !== null && isExpiry(state) && !hasStartedOrPaused(record),
    };
    return { ...job, facts };
  }
}

/** Returns the outcome of a job with a final status. If its state has expired or was never stored, only its kind is known. */
function storedOutcome({ task, facts }: Job): JobOutcome {
  const status = statusOf(facts, 0);
  if (!(task instanceof Error) && STATUS_OF_STATE.get(task.status) === status) return outcomeOf(task);
  if (status === 'completed') return { state: SUCCESS, result: null, traceback: null, children: [] };
  return status === 'cancelled' ? CANCELLED : failure(new Error('the cause of the failure is unknown'));
}

function endTime({ stored: { meta, record }, task }: Job): string {
  return meta?.completed_at ?? record?.endedAt ?? (task instanceof Error ? null : task.dateDone) ?? nowIso();
}
