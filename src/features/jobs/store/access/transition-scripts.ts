/** Typed wrappers for the scripts that change a job's state. lua/known-job.lua documents what they share. */
import type { EncodedState } from '../../../../backend/backend.ts';
import { UNKNOWN_CALL } from '../../../../backend/progress.ts';
import type { RedisArgument } from '../../../../redis/base/port.ts';
import type { ChunkCall } from '../../../../redis/connection/outbox.ts';
import * as reply from '../../../../redis/scripting/reply.ts';
import { defineChunkedScript } from '../../../../redis/scripting/chunked-script.ts';
import { copyField, type Carrier } from '../format/carrier.ts';
import { ttlAfter, type JobKeys } from '../format/keys.ts';
import type { PackedMessage } from '../format/record.ts';
import { indexArguments, type IndexEntry } from './scripts.ts';
import type { JobStatus } from '../format/status.ts';

/** The stored values of `job:meta:<id>` and `job_meta:<id>`. Those from Redis stay bytes, as they may not be valid UTF-8. */
export interface MetaTexts {
  readonly meta: Buffer | string | null;
  readonly legacyMeta: Buffer | null;
}

export interface MetaChange {
  readonly id: string;
  readonly known: MetaTexts;
  /** The new meta, or null to keep it. */
  readonly text: string | null;
  readonly entry: IndexEntry | null;
}

export const snapshot = reply.record({
  meta: reply.optional(reply.bytes),
  legacyMeta: reply.optional(reply.bytes),
  flag: reply.optional(reply.text),
  /** The record's fields and values, or Redis' error message. */
  record: (found) => (Array.isArray(found) ? reply.list(reply.text)(found) : reply.text(found)),
});

export type SnapshotReply = ReturnType<typeof snapshot>;

const verdictOrSnapshot = (found: unknown): string | SnapshotReply =>
  Array.isArray(found) ? snapshot(found) : reply.text(found);

function callOf(keys: JobKeys, id: string, args: RedisArgument[], more: readonly string[] = []): ChunkCall {
  return { subject: id, keys: [keys.record(id), ...more], sharedKeys: keys.prefixes, args };
}

function callOfRun(keys: JobKeys, id: string, args: RedisArgument[], state: EncodedState | undefined): ChunkCall {
  const own = state === undefined ? [keys.record(id)] : [keys.record(id), state.key];
  return { subject: id, keys: own, sharedKeys: keys.prefixesWithProgress, args };
}

const NO_ENTRY = ['', '', '', '', '', '', ''];

export function argumentsOf({ known, text, entry }: MetaChange, seconds: number): RedisArgument[] {
  return [
    known.meta ?? '',
    known.legacyMeta ?? '',
    text ?? '',
    seconds,
    ...(entry === null ? NO_ENTRY : indexArguments(entry)),
  ];
}

export const SNAPSHOT = defineChunkedScript({
  file: 'features/jobs/store/lua/job-snapshot.lua',
  call: (keys: JobKeys, id: string) => callOf(keys, id, []),
  binary: true,
  reply: snapshot,
});

export const SET_META = defineChunkedScript({
  file: 'features/jobs/store/lua/job-set-meta.lua',
  call: (keys: JobKeys, change: MetaChange) => callOf(keys, change.id, argumentsOf(change, keys.settings.metaSeconds)),
  binary: true,
  reply: verdictOrSnapshot,
});

export interface Registration {
  readonly onlyIfNew: boolean;
  readonly message: PackedMessage | null;
  readonly etaMs: number | null;
}

export const REGISTER = defineChunkedScript({
  file: 'features/jobs/store/lua/job-register.lua',
  call: (keys: JobKeys, change: MetaChange, { onlyIfNew, message, etaMs }: Registration) => {
    const { metaSeconds, checkpointSeconds } = keys.settings;
    const args = argumentsOf(change, metaSeconds);
    args.push(onlyIfNew ? '1' : '', ...(message ?? ['', '']), keys.settings.layout?.() ?? '');
    const { id } = change;
    if (etaMs === null) return callOf(keys, id, args);
    args.push(etaMs, ttlAfter(etaMs, metaSeconds), ttlAfter(etaMs, checkpointSeconds));
    return callOf(keys, id, args, [keys.log(id), keys.checkpoint(id), keys.results(id)]);
  },
  binary: true,
  reply: verdictOrSnapshot,
});

export interface Runner {
  readonly instance: string;
  readonly worker: string;
  readonly acksLate: boolean;
  /** The id of the broker from which the message has come (../../upkeep/lost-jobs.ts). */
  readonly broker?: string;
  readonly carrying?: Carrying;
  /** The carrier as it is stored, with the instance. */
  readonly carrierText?: string;
  /** The state STARTED, which the same write stores. */
  readonly state?: EncodedState | undefined;
}

/** Lets a start accept whichever carrier the job has. */
export const ANY_CARRIER = '*';

/** The message that starts a run. */
export interface Carrying {
  readonly carrier: Carrier;
  /** The job starts only if it still has this carrier, or '' for none. */
  readonly expected: string;
  /** Set if the job was not read. A run that has started before this time had another message, even with the same carrier. */
  readonly sinceMs?: number | undefined;
  /** True for a first attempt that is no replacement. */
  readonly isFirst: boolean;
  /** The serialized message if it is a replacement, and so becomes the job's current call (../resumes/current-call.ts). */
  readonly replacement: string | null;
}

function carryingArguments({ carrying, carrierText = '' }: Runner): RedisArgument[] {
  if (carrying === undefined) return ['', ANY_CARRIER, '', '', '', ''];
  const { carrier, expected, isFirst, replacement } = carrying;
  return [carrierText, expected, carrier.key, isFirst ? '1' : '', copyField(carrier.tag), replacement ?? ''];
}

interface Start {
  /** The reason not to start that the known metas give, or ''. */
  readonly refusal: string;
  readonly startedAt: string;
  readonly message: PackedMessage | null;
}

export const START = defineChunkedScript({
  file: 'features/jobs/store/lua/job-start.lua',
  call: (keys: JobKeys, change: MetaChange, runner: Runner, { refusal, startedAt, message }: Start) => {
    const args = argumentsOf(change, keys.settings.metaSeconds);
    args.push(refusal, startedAt, runner.instance, runner.worker, runner.acksLate ? '1' : '0');
    args.push(runner.broker ?? '', Date.now(), ...carryingArguments(runner));
    args.push(runner.state?.expiresSeconds ?? '', runner.state?.value ?? '', ...(message ?? []));
    return callOfRun(keys, change.id, args, runner.state);
  },
  binary: true,
  reply: verdictOrSnapshot,
});

export const SET_RUN_FIELDS = defineChunkedScript({
  file: 'features/jobs/store/lua/job-set-run-fields.lua',
  call: (keys: JobKeys, id: string, carrier: string, pairs: readonly string[], unlessCancelled: boolean) => ({
    subject: id,
    keys: unlessCancelled ? [keys.record(id), keys.meta(id), keys.pause(id)] : [keys.record(id)],
    args: [carrier, keys.settings.metaSeconds, ...pairs],
  }),
  reply: reply.flag,
});

/** The outcome of a run, written together with its job's end. */
export interface RunOutcome {
  /** From this mark on, a cancel is too late, and a message with the job's id is a new call (../format/carrier.ts). */
  readonly mark: string;
  /** Writes nothing if a cancel has come first. */
  readonly unlessCancelled: boolean;
  /** Writes only the mark and the state, because other writes must precede the job's end. */
  readonly staysOpen: boolean;
  /** Undefined if the task ignores this outcome. */
  readonly state: EncodedState | undefined;
  /** The SHA1 of a state that may be overwritten although the script cannot read it, or ''. */
  readonly seenSha1: string;
}

export interface End {
  readonly status: JobStatus;
  readonly completedAt: string;
  /** The call that has ended, if it is known. A success leaves the progress of other calls with the same id. */
  readonly call?: string | undefined;
  /** The run that has ended, if its own worker records the end: its carrier, and whether it stores its outcome. */
  readonly run?: { readonly carrier: string; readonly isStored: boolean } | undefined;
  readonly outcome?: RunOutcome | undefined;
  /** Ends the job only if it still has this carrier. '' stands for a job that has neither started nor paused. */
  readonly ifCarrier?: string | undefined;
}

export const END = defineChunkedScript({
  file: 'features/jobs/store/lua/job-end.lua',
  call: (keys: JobKeys, change: MetaChange, end: End) => {
    const { status, completedAt, call = UNKNOWN_CALL, run, outcome, ifCarrier = ANY_CARRIER } = end;
    const { checkpointSeconds, metaSeconds, isCheckpointTtlGiven } = keys.settings;
    // A failed job can be resumed for as long as it is kept.
    const isExtended = status === 'failed' && isCheckpointTtlGiven !== true;
    const progressSeconds = isExtended ? Math.max(checkpointSeconds, metaSeconds) : checkpointSeconds;
    const args = argumentsOf(change, metaSeconds);
    args.push(status, completedAt, progressSeconds, call, run?.carrier ?? '', run?.isStored === true ? '1' : '');
    args.push(ifCarrier);
    if (outcome !== undefined)
      args.push(outcome.mark, outcome.unlessCancelled ? '1' : '', outcome.staysOpen ? '1' : '');
    if (outcome?.state !== undefined) args.push(outcome.state.expiresSeconds, outcome.state.value, outcome.seenSha1);
    return callOfRun(keys, change.id, args, outcome?.state);
  },
  binary: true,
  reply: verdictOrSnapshot,
});
