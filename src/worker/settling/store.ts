/** Stores a task's state in the result backend, and updates its canvas accordingly. */
import type { EncodedState, StoreOptions } from '../../backend/backend.ts';
import { shouldStore } from '../../backend/should-store.ts';
import { BackendError, EncodeError } from '../../errors.ts';
import type { ExtendedMeta, ResultRecord } from '../../protocol/result-meta.ts';
import { saferepr } from '../../protocol/values/saferepr.ts';
import { openWaitsOf } from '../../protocol/waits.ts';
import type { Background } from '../../util/async/background.ts';
import { cutText } from '../../util/values/cut-text.ts';
import { textOrNull } from '../../util/values/text-or-null.ts';
import type { Request } from '../request/request.ts';
import { deliveryInfoOf } from '../request/task-request.ts';
import { hasNoFailureFollowUps } from '../canvas/follow-ups.ts';
import type { Failure } from './failure-value.ts';
import type { SettlementPorts } from './ports.ts';

type StateToStore = Pick<ResultRecord, 'state' | 'result' | 'traceback'> & {
  readonly children?: readonly unknown[] | undefined;
};

/** Stores the task's state. Returns undefined if nothing needs to be stored, which saves a promise. */
export function storeState(request: Request, outcome: StateToStore, ports: SettlementPorts): Promise<void> | undefined {
  const isStored = storesState(request, outcome.state);
  const tracker = ports.features.trackerOf(request);
  if (!isStored && tracker === undefined) return undefined;
  const record = recordOf(request, outcome, ports);
  if (tracker?.storing === undefined) return storeRecord(request, record, ports);
  return tracker.storing(request, record, isStored ? () => storeRecord(request, record, ports) : null);
}

/** Returns the state STARTED, or null if the task stores none. */
export function startedRecord(request: Request, ports: SettlementPorts): ResultRecord | null {
  // A task that was suspended has started before, and may have stored its progress since.
  if (!storesState(request, 'STARTED') || openWaitsOf(request) !== null) return null;
  const result = { pid: request.workerPid ?? process.pid, hostname: ports.hostname };
  return recordOf(request, { state: 'STARTED', result }, ports);
}

export function storesState({ ignoresResult, type }: Request, state: string): boolean {
  return shouldStore(state, { ignoreResult: ignoresResult, storeErrorsEvenIfIgnored: type.storeErrorsEvenIfIgnored });
}

function recordOf(request: Request, outcome: StateToStore, ports: SettlementPorts): ResultRecord {
  const { headers } = request;
  const record: ResultRecord = {
    taskId: headers.id,
    state: outcome.state,
    result: outcome.result,
    groupId: headers.group,
    parentId: headers.parentId,
  };
  if (outcome.traceback !== undefined) record.traceback = tracebackToStore(request, outcome.traceback, ports);
  if (outcome.children !== undefined) record.children = outcome.children;
  if (mayEndCanvas(request)) record.endsCanvas = true;
  return record;
}

/**
 * Cuts a traceback to a quarter of the message's size while Redis is full. A whole one is larger than a short message,
 * so a backlog of failing tasks would store more than it frees, and never drain.
 */
function tracebackToStore({ delivery }: Request, traceback: string | null, ports: SettlementPorts): string | null {
  if (traceback === null || ports.isRedisFull?.() !== true) return traceback;
  const maxLength = Math.floor(delivery.raw.length / 4);
  return traceback.length <= maxLength ? traceback : `${cutText(traceback, maxLength)}\n(cut: Redis is full)`;
}

/** Returns true if another task has sent this one, and no chain or chord continues after it. */
function mayEndCanvas({ headers, body: { embed } }: Request): boolean {
  return headers.parentId !== null && embed.chord === null && (embed.chain?.length ?? 0) === 0;
}

/** Stores the STARTED state in the background. Writes are ordered, so later states cannot overtake it. */
export function storeStarted(
  request: Request,
  { background, settlement: { ports } }: { background: Background; settlement: { ports: SettlementPorts } },
): void {
  const record = startedRecord(request, ports);
  if (record !== null) background.run('storing STARTED', storeRecord(request, record, ports));
}

export function storeRecord(task: Request, record: ResultRecord, ports: SettlementPorts): Promise<void> {
  if (task.type.resultExtended) return storeExtended(task, record, ports);
  return ports.backend.store(record, storeOptionsOf(task, record, ports));
}

/** Returns what `storeRecord` would write, for a feature that stores it together with its own keys. */
export function encodeRecord(task: Request, record: ResultRecord, ports: SettlementPorts): EncodedState {
  const [{ encode }, options] = [ports.backend.metas.writer(), storeOptionsOf(task, record, ports)];
  if (task.type.resultExtended) record.extended = extended(task, ports.hostname);
  try {
    return encode(record, options);
  } catch (error) {
    return encode(withArgumentReprs(record, error), options);
  }
}

function storeOptionsOf(
  { type, headers }: Request,
  { state, result }: ResultRecord,
  { logger }: SettlementPorts,
): StoreOptions | undefined {
  if (state !== 'SUCCESS' || typeof result !== 'object' || result === null) return type.storeOptions;
  return { owner: { name: headers.task, logger }, ...type.storeOptions };
}

/**
 * Stores FAILURE, then propagates the failure to the task's chord, chain and errbacks. They learn of it even if the
 * result backend rejects the state, and the error is rethrown afterwards.
 */
export async function storeFailure(request: Request, failure: Failure, ports: SettlementPorts): Promise<void> {
  const { exception, traceback, children } = failure;
  try {
    await storeState(request, { state: 'FAILURE', result: exception, traceback, children }, ports);
    request.hasLeftTrace = true;
  } catch (error) {
    if (error instanceof BackendError) await propagateFailure(request, failure, ports);
    throw error;
  }
  await propagateFailure(request, failure, ports);
}

async function propagateFailure(
  request: Request,
  { exception, traceback, children }: Failure,
  ports: SettlementPorts,
): Promise<void> {
  if (hasNoFailureFollowUps(request.body.embed)) return;
  await ports.followUps.fail(request, { exception, traceback }, storesState(request, 'FAILURE'), children);
}

/** Stores the state with the `result_extended` fields. */
async function storeExtended(task: Request, record: ResultRecord, ports: SettlementPorts): Promise<void> {
  const { backend, hostname } = ports;
  const storeOptions = storeOptionsOf(task, record, ports);
  record.extended = extended(task, hostname);
  try {
    await backend.store(record, storeOptions);
  } catch (error) {
    await backend.store(withArgumentReprs(record, error), storeOptions);
  }
}

/** Replaces arguments that the handler may have made unserializable with their repr. Rethrows any other error. */
function withArgumentReprs(record: ResultRecord, error: unknown): ResultRecord {
  if (!(error instanceof EncodeError) || record.state === 'SUCCESS' || record.extended === undefined) throw error;
  const { args, kwargs } = record.extended;
  record.extended = { ...record.extended, args: saferepr(args), kwargs: saferepr(kwargs) };
  return record;
}

/** Returns the fields that `result_extended` adds to a stored state. */
function extended({ headers, body, envelope, delivery }: Request, worker: string): ExtendedMeta {
  return {
    name: headers.task,
    args: body.args,
    kwargs: body.kwargs,
    worker,
    retries: headers.retries,
    queue: deliveryInfoOf(envelope, delivery.queue).routingKey,
    // A missing `argsrepr` or `kwargsrepr` header is parsed as an empty string. Store it as null.
    argsrepr: headers.argsrepr || null,
    kwargsrepr: headers.kwargsrepr || null,
    periodicTaskName: textOrNull(headers.custom['periodic_task_name']),
    stampedHeaders: headers.stampedHeaders,
    stamps: headers.stamps,
  };
}
