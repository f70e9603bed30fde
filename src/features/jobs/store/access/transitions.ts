/**
 * The changes on a job's own way from its creation to its end. actions.ts has the others. Each is one script, which writes the meta, the record and the index together. The new meta
 * is derived from the one that the caller knows. If another program has changed it, the script returns the stored job
 * instead, and the change is derived again.
 */
import { types } from 'node:util';
import { IllegalStateError } from '../../../../errors.ts';
import { OWNER_HEADER, readJobMessage } from '../../../../protocol/job-message.ts';
import type { Outbox } from '../../../../redis/connection/outbox.ts';
import { indexEntry } from './job-index.ts';
import { ttlAfter, type JobKeys } from '../format/keys.ts';
import { NEW_JOB, parseSnapshot, type JobSnapshot, type KnownJob } from './known-job.ts';
import { hasExpired, isCancelled, nowIso, userOf, withoutExpiry, writeMeta, type JobMeta } from '../format/meta.ts';
import { packMessage, writeRecord, type MessageRecord, type RecordChanges } from '../format/record.ts';
import { CREATE, type NewJob } from './scripts.ts';
import { readStatus, type JobStatus } from '../format/status.ts';
import { readMetas, type StoredJob } from './stored-job.ts';
import { ANY_CARRIER, END, REGISTER, SET_META, SNAPSHOT, START } from './transition-scripts.ts';
import type { End, MetaChange, Runner, SnapshotReply } from './transition-scripts.ts';

/**
 * `resumed` means that the job was already resumed under another id, so this message is obsolete. `taken` means that another
 * message has started the job since the caller read it.
 */
export type StartResult = 'started' | 'paused' | 'resumed' | 'cancelled' | 'taken';

export interface JobStart {
  readonly result: StartResult;
  readonly known: KnownJob;
  readonly problems: StoredJob['problems'];
  /** With `taken`: the job, if the start has read it. */
  readonly found?: JobSnapshot;
  /** True if the job has started, and has no journal. */
  readonly isBlank?: boolean;
  /** True if the job has started, and the runner's state is stored. */
  readonly hasState?: boolean;
}

/**
 * `unreceived` is `done` with a state that no subscriber has received. After `cancelled`, nothing is written. After `open` and
 * `unstored`, the run's end is marked, but the job has yet to end. `unstored` leaves the state to the result backend.
 */
export type EndResult = 'done' | 'unreceived' | 'cancelled' | 'open' | 'unstored';

export interface Arrival {
  readonly message: MessageRecord;
  /** False for a job that may still inherit arguments from the one that it resumes. Its message is not stored. */
  readonly isComplete: boolean;
  readonly etaMs: number | null;
  /** @defaultValue now */
  readonly createdAt?: string | undefined;
}

export interface JobEnding extends End {
  /** Start time of the job, or null if it never started or the time was not recorded. */
  readonly startedAt: string | null;
  /** True if a message has expired. That leaves the id free for later calls (../lifecycle/expiry.ts). */
  readonly isExpired?: boolean | undefined;
}

export type Origin = Pick<MessageRecord, 'task' | 'headers' | 'kwargs'>;

export interface Registered {
  readonly known: KnownJob;
  readonly stored: null;
}

/** The reply to one attempt at a transition: its result, or the stored job if that differs from the known one. */
type Reply = string | SnapshotReply;

type MetaDraft = { -readonly [Field in keyof JobMeta]: JobMeta[Field] };

const MAX_ATTEMPTS = 20;

export class JobTransitions {
  readonly #redis: Outbox;
  readonly #outcomes: Outbox;
  readonly #keys: JobKeys;

  /** @param outcomes - the connection for an end that stores a task's state, which waits for replicas */
  constructor(redis: Outbox, outcomes: Outbox, keys: JobKeys) {
    this.#redis = redis;
    this.#outcomes = outcomes;
    this.#keys = keys;
  }

  async read(id: string): Promise<JobSnapshot> {
    return parseSnapshot(this.#keys, id, await SNAPSHOT.run(this.#redis, this.#keys, id));
  }

  /** Stores a new job before its message is sent. Returns false if a job with this id already exists. */
  async create(id: string, meta: JobMeta, message: MessageRecord, etaMs: number | null): Promise<boolean> {
    return CREATE.run(
      this.#redis,
      this.#keys,
      await newJob(this.#keys, id, meta, message, etaMs === null ? {} : { etaMs }),
    );
  }

  /** Records that a worker has received a job, so that it can be listed, paused and cancelled. */
  async register(id: string, known: KnownJob, arrival: Arrival): Promise<KnownJob> {
    for (let current = known, attempts = 1; ; attempts += 1) {
      const job = await this.#register(id, current, arrival, false);
      if (job.stored === null) return job.known;
      this.#limitAttempts(id, attempts);
      current = job.known;
    }
  }

  /** Registers a job of which nothing is stored. Otherwise writes nothing, and returns the stored job. */
  registerIfNew(id: string, arrival: Arrival): Promise<Registered | JobSnapshot> {
    return this.#register(id, NEW_JOB, arrival, true);
  }

  async #register(
    id: string,
    known: KnownJob,
    arrival: Arrival,
    onlyIfNew: boolean,
  ): Promise<Registered | JobSnapshot> {
    const { isComplete, etaMs } = arrival;
    const packing = isComplete && !known.hasMessage ? packMessage(arrival.message) : null;
    const message = types.isPromise(packing) ? await packing : packing;
    const meta = metaOf(this.#keys, id, known);
    const status = etaMs === null ? (readStatus(meta.status) ?? 'pending') : 'scheduled';
    const created = arrival.createdAt === undefined ? undefined : { created_at: meta.created_at ?? arrival.createdAt };
    // Like any job that has ended, an expired one keeps its status until the next start.
    const changed = hasExpired(meta) ? undefined : withStatus(meta, arrival.message, status, created);
    const change = changeOf(id, known, changed, status);
    const reply = await REGISTER.run(this.#redis, this.#keys, change, { onlyIfNew, message, etaMs });
    if (typeof reply !== 'string') return parseSnapshot(this.#keys, id, reply);
    return { known: afterWrite(known, changed, change, known.startedAt, known.hasMessage || isComplete), stored: null };
  }

  /**
   * Records which worker is running a job, unless the job is paused, canceled or already resumed under another id.
   *
   * @param runnerOf - called before each attempt. It may throw to prevent that attempt.
   */
  async start(id: string, known: KnownJob, message: MessageRecord, runnerOf: () => Runner): Promise<JobStart> {
    for (let current = known, attempts = 1; ; attempts += 1) {
      const packing = current.hasMessage ? null : packMessage(message);
      const packed = types.isPromise(packing) ? await packing : packing;
      const { newer, older, problems } = metasOf(this.#keys, id, current);
      const startedAt = current.startedAt ?? nowIso();
      const running = withStatus(newer ?? older ?? {}, message, 'running', { started_at: startedAt });
      const change = changeOf(id, current, running, 'running');
      const isPaused = (newer?.paused === undefined ? older : newer)?.paused === true;
      const refusal = isPaused ? 'paused' : running === undefined ? 'cancelled' : '';
      const start = { refusal, startedAt, message: packed };
      const runner = runnerOf();
      const reply = await START.run(this.#redis, this.#keys, change, runner, start);
      if (typeof reply === 'string') {
        const [verdict, unstored] = reply.split(' ');
        const result = verdict === 'blank' ? 'started' : (verdict as StartResult);
        // A blank start skips the read of the journal. But that read is what refuses a missing `celeriac_job_prefix`
        // before the first step has an effect, so such an app never gets a blank start.
        const isBlank = verdict === 'blank' && this.#keys.settings.offeredPrefix === undefined;
        const after = result === 'started' ? afterWrite(current, running, change, startedAt, true) : current;
        return { result, known: after, problems, isBlank, hasState: result === 'started' && unstored === undefined };
      }
      this.#limitAttempts(id, attempts);
      const found = parseSnapshot(this.#keys, id, reply);
      current = found.known;
      if (isTaken(runner, found)) return { result: 'taken', known: current, problems, found };
    }
  }

  /** Records that a job has finished, and deletes the data that is needed only to resume it. */
  end(id: string, ending: JobEnding, known = NEW_JOB): Promise<EndResult> {
    const redis = ending.outcome?.state === undefined ? this.#redis : this.#outcomes;
    return this.#withMeta(id, known, (current, meta) => {
      const change = changeOf(id, current, endedMeta(meta, ending), meta.forgotten === true ? null : ending.status);
      return END.run(redis, this.#keys, change, ending);
    }) as Promise<EndResult>;
  }

  /** Writes a job's status to its meta and to the index. Does nothing if the job was canceled. */
  async setStatus(id: string, origin: Origin, status: JobStatus): Promise<void> {
    await this.#withMeta(id, NEW_JOB, (current, meta) =>
      SET_META.run(this.#redis, this.#keys, changeOf(id, current, withStatus(meta, origin, status), status)),
    );
  }

  /**
   * Updates a job's meta, and preserves concurrent changes. An unreadable meta is replaced.
   *
   * @param change - returns the new meta, or undefined to leave it unchanged. It may be called with an outdated one first.
   */
  async changeMeta(id: string, change: (meta: JobMeta) => JobMeta | undefined): Promise<void> {
    await this.#withMeta(id, NEW_JOB, (current, meta) =>
      SET_META.run(this.#redis, this.#keys, changeOf(id, current, change(meta), null)),
    );
  }

  async #withMeta(
    id: string,
    known: KnownJob,
    write: (known: KnownJob, meta: JobMeta) => Promise<Reply>,
  ): Promise<string> {
    for (let current = known, attempts = 1; ; attempts += 1) {
      const reply = await write(current, metaOf(this.#keys, id, current));
      if (typeof reply === 'string') return reply;
      this.#limitAttempts(id, attempts);
      current = parseSnapshot(this.#keys, id, reply).known;
    }
  }

  #limitAttempts(id: string, attempts: number): void {
    if (attempts >= MAX_ATTEMPTS)
      throw new IllegalStateError(`${this.#keys.meta(id)} keeps being changed by other programs`);
  }
}

/** Returns true if another message has started the job. The runner's own carrier shows after a lost reply. */
function isTaken({ carrying, carrierText }: Runner, { known: { carrier }, stored }: JobSnapshot): boolean {
  if (carrying === undefined || carrier === undefined || [ANY_CARRIER, carrier].includes(carrying.expected))
    return false;
  // An equal carrier names this process, so both times are from its clock.
  return carrier !== carrierText || (stored.record?.runAtMs ?? 0) < (carrying.sinceMs ?? 0);
}

/** Returns the stored form of a job whose message is yet to be sent. */
export async function newJob(
  { settings }: JobKeys,
  id: string,
  meta: JobMeta,
  message: MessageRecord,
  record: RecordChanges,
): Promise<NewJob> {
  const layout = settings.layout?.() ?? '';
  return {
    entry: indexEntry(id, meta, readStatus(meta.status) ?? 'pending'),
    meta: writeMeta(meta),
    seconds: ttlAfter(record.etaMs ?? null, settings.metaSeconds),
    fields: [...(await packMessage(message)), ...writeRecord({ ...record, isSent: false, layout })],
  };
}

/** Returns the meta from which a new one is derived. */
export function metaOf(keys: JobKeys, id: string, known: KnownJob): JobMeta {
  const { newer, older } = metasOf(keys, id, known);
  return newer ?? older ?? {};
}

function metasOf(keys: JobKeys, id: string, known: KnownJob): ReturnType<typeof readMetas> {
  if (known.written === undefined || known.legacyMeta !== null) return readMetas(keys, id, known);
  return { newer: known.written, older: null, problems: [] };
}

function afterWrite(
  before: KnownJob,
  meta: JobMeta | undefined,
  { text }: MetaChange,
  startedAt: string | null,
  hasMessage: boolean,
): KnownJob {
  const isShared = Object.values(meta?.metadata ?? {}).some((value) => typeof value === 'object' && value !== null);
  const written = isShared ? undefined : meta;
  return { meta: text ?? before.meta, legacyMeta: before.legacyMeta, written, startedAt, hasMessage };
}

function endedMeta(meta: JobMeta, { status, startedAt, completedAt, isExpired }: JobEnding): JobMeta {
  // The worker normally writes `started_at` when the job starts. But a job manager may create `job:meta:<id>` only
  // after sending the message, which overwrites it. Fill the time in now.
  const ended: MetaDraft = {
    ...withoutExpiry(meta),
    started_at: meta.started_at ?? startedAt,
    completed_at: completedAt,
    status,
  };
  if (meta.paused === true) ended.paused = false;
  if (isExpired === true && !isCancelled(meta)) ended.expired = true;
  return ended;
}

/** @param status - the status under which the job is indexed, or null to leave the index unchanged */
export function changeOf(id: string, known: KnownJob, meta: JobMeta | undefined, status: JobStatus | null): MetaChange {
  if (meta === undefined) return { id, known, text: null, entry: null };
  // Python job managers sort all metas by `created_at`.
  const dated = meta.created_at == null ? { ...meta, created_at: meta.started_at ?? nowIso() } : meta;
  return { id, known, text: writeMeta(dated), entry: status === null ? null : indexEntry(id, dated, status) };
}

/** Returns the meta with a new status, and with what it lacks of the message. Returns undefined for a canceled job. */
export function withStatus(meta: JobMeta, origin: Origin, status: JobStatus, changes?: JobMeta): JobMeta | undefined {
  if (isCancelled(meta)) return undefined;
  const { metadata, jobType, originalJobId } = readJobMessage(origin.headers, origin.kwargs);
  const owner = userOf(origin.headers[OWNER_HEADER]);
  const next: MetaDraft = {
    ...withoutExpiry(meta),
    task_name: meta.task_name ?? origin.task,
    created_at: meta.created_at ?? changes?.started_at ?? meta.started_at ?? nowIso(),
    metadata: { ...metadata, ...meta.metadata },
  };
  if (jobType !== null) next.job_type ??= jobType;
  if (originalJobId !== null) next.original_job_id ??= originalJobId;
  if (owner !== null) next.user_id ??= owner;
  return Object.assign(next, changes, { status });
}
