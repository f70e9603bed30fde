/** Typed wrappers for the scripts that change a job's state. lua/known-job.lua documents what they share. */
import { UNKNOWN_CALL } from '../../../../backend/progress.ts';
import type { RedisArgument } from '../../../../redis/base/port.ts';
import * as reply from '../../../../redis/scripting/reply.ts';
import { defineChunkedScript } from '../../../../redis/scripting/chunked-script.ts';
import { copyField, writeCarrier, type Carrier } from '../format/carrier.ts';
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

export function keysOf(keys: JobKeys, id: string): string[] {
  return [keys.meta(id), keys.legacyMeta(id), keys.pause(id), keys.record(id), keys.indexPrefix];
}

function keysWithProgress(keys: JobKeys, id: string): string[] {
  const all = keysOf(keys, id);
  all.push(keys.checkpoint(id), keys.results(id));
  return all;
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
  call: (keys: JobKeys, id: string) => ({ subject: id, keys: keysOf(keys, id), args: [] }),
  binary: true,
  reply: snapshot,
});

export const SET_META = defineChunkedScript({
  file: 'features/jobs/store/lua/job-set-meta.lua',
  call: (keys: JobKeys, change: MetaChange) => ({
    subject: change.id,
    keys: keysOf(keys, change.id),
    args: argumentsOf(change, keys.settings.metaSeconds),
  }),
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
    const { id } = change;
    const { metaSeconds, checkpointSeconds } = keys.settings;
    const call = { subject: id, keys: keysOf(keys, id), args: argumentsOf(change, metaSeconds) };
    call.args.push(onlyIfNew ? '1' : '', ...(message ?? ['', '']), keys.settings.layout?.() ?? '');
    if (etaMs === null) return call;
    call.keys.push(keys.log(id), keys.checkpoint(id), keys.results(id));
    call.args.push(etaMs, ttlAfter(etaMs, metaSeconds), ttlAfter(etaMs, checkpointSeconds));
    return call;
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
}

/** Lets a start accept whichever carrier the job has. */
export const ANY_CARRIER = '*';

/** The message that starts a run. */
export interface Carrying {
  readonly carrier: Carrier;
  /** The job starts only if it still has this carrier, or '' for none. */
  readonly expected: string;
  /** True for a first attempt that is no replacement. */
  readonly isFirst: boolean;
  /** The serialized message if it is a replacement, and so becomes the job's current call (../resumes/current-call.ts). */
  readonly replacement: string | null;
}

function carryingArguments({ instance, carrying }: Runner): RedisArgument[] {
  if (carrying === undefined) return ['', ANY_CARRIER, '', '', '', ''];
  const { carrier, expected, isFirst, replacement } = carrying;
  const text = writeCarrier(carrier, instance);
  return [text, expected, carrier.key, isFirst ? '1' : '', copyField(carrier.tag), replacement ?? ''];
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
    args.push(runner.broker ?? '', Date.now(), ...carryingArguments(runner), ...(message ?? []));
    return { subject: change.id, keys: keysWithProgress(keys, change.id), args };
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

export interface End {
  readonly status: JobStatus;
  readonly completedAt: string;
  /** The call that has ended, if it is known. A success leaves the progress of other calls with the same id. */
  readonly call?: string | undefined;
  /** The run that has ended, if its own worker records the end: its carrier, and whether it has stored its outcome. */
  readonly run?: { readonly carrier: string; readonly isStored: boolean } | undefined;
  /** The pending reply to the run's end mark. If it is true, a cancel has come first, and the job does not get this end. */
  readonly isCancelled?: Promise<boolean> | undefined;
  /** Ends the job only if it still has this carrier. '' stands for a job that has neither started nor paused. */
  readonly ifCarrier?: string | undefined;
}

export const END = defineChunkedScript({
  file: 'features/jobs/store/lua/job-end.lua',
  call: (keys: JobKeys, change: MetaChange, { status, completedAt, call = UNKNOWN_CALL, run, ifCarrier }: End) => {
    const { checkpointSeconds, metaSeconds, isCheckpointTtlGiven } = keys.settings;
    // A failed job can be resumed for as long as it is kept.
    const isExtended = status === 'failed' && isCheckpointTtlGiven !== true;
    const progressSeconds = isExtended ? Math.max(checkpointSeconds, metaSeconds) : checkpointSeconds;
    const args = argumentsOf(change, metaSeconds);
    args.push(status, completedAt, progressSeconds, call, run?.carrier ?? '', run?.isStored === true ? '1' : '');
    if (ifCarrier !== undefined) args.push(ifCarrier);
    return { subject: change.id, keys: keysWithProgress(keys, change.id), args };
  },
  binary: true,
  reply: verdictOrSnapshot,
});
