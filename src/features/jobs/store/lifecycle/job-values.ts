/**
 * Sends a value to a job, for `task.waitFor`. The value goes into the job's journal, so it can come early and follows
 * resumes. The sender writes it and then wakes the message that the job's record names. A worker writes that record, reads
 * the values and then parks the message. So one of the two sees the other, and a wake-up before the parking leaves a mark.
 */
import type { Backend } from '../../../../backend/backend.ts';
import type { SuspendedMessages } from '../../../../broker/places/suspended.ts';
import { InputError, JobConflictError, JobNotFoundError } from '../../../../errors.ts';
import { dumps, loads } from '../../../../protocol/serializers/json.ts';
import * as reply from '../../../../redis/scripting/reply.ts';
import { defineScript } from '../../../../redis/scripting/script.ts';
import { errorMessage } from '../../../../util/values/error-message.ts';
import { factsOf } from './facts.ts';
import { parseWaiting, wakeJob } from '../format/job-waiting.ts';
import {
  ARRIVAL_PREFIX,
  NOTE_PREFIXES,
  VALUE_COUNT,
  VALUE_PREFIX,
  type OpenWaitNote,
} from '../format/journal-fields.ts';
import type { JobKeys } from '../format/keys.ts';
import { FINAL_STATUSES, statusOf } from '../format/status.ts';
import type { JobStore, StoredJob } from '../access/store.ts';

/** The answer of `JobManager.sendToJob()`. */
export interface SentValue {
  /** The job that has the value. It differs from the given id if that job was resumed. */
  readonly jobId: string;
  /** False if no step waits for the value now. It may be early or too late, or have a wrong name. */
  readonly isAwaited: boolean;
  /** True if the job already had the same value under this name, so that nothing has changed. */
  readonly isRepeated: boolean;
}

export interface ValuePorts {
  readonly store: JobStore;
  readonly backend: Backend;
  readonly messages: SuspendedMessages;
}

const MAX_NAME_LENGTH = 255;
const MAX_VALUE_KIB = 64;
const MAX_VALUES = 1000;
/** A sender may die between its write and its wake-up. So it first makes the message due after this time. */
const SAFETY_WAKE_SECONDS = 10;
/** Bounds the walk along a job's successors, and the repeats after concurrent changes. */
const MAX_READS = 1000;

/** `taken`: the name has another value. `changed`: the job has ended or was resumed since it was read. */
type ValueResult = 'stored' | 'repeated' | 'taken' | 'full' | 'changed';

const SEND_VALUE = defineScript({
  file: 'features/jobs/store/lua/job-send-value.lua',
  call: (keys: JobKeys, id: string, name: string, text: string) => ({
    keys: [keys.record(id), keys.meta(id), keys.checkpoint(id), keys.results(id), keys.indexPrefix],
    args: [
      VALUE_PREFIX + name,
      text,
      VALUE_COUNT,
      MAX_VALUES,
      NOTE_PREFIXES.wait + name,
      keys.settings.metaSeconds,
      ARRIVAL_PREFIX + name,
      id,
    ],
  }),
  reply: reply.record({
    result: reply.text as reply.Reader<ValueResult>,
    wait: reply.optional(reply.text),
    arrival: reply.optional(reply.text),
    waiting: reply.optional(reply.text),
  }),
});

/** `JobManager.sendToJob` documents the errors. */
export async function sendValue(ports: ValuePorts, givenId: string, name: string, value: unknown): Promise<SentValue> {
  const { store, backend, messages } = ports;
  checkValueName(name);
  const text = encodeValue(name, value);
  const refusal = (reason: string, status: string): JobConflictError =>
    new JobConflictError(`job ${givenId} cannot receive the value "${name}": ${reason}`, status);
  for (let [id, reads] = [givenId, 0]; reads < MAX_READS; reads += 1) {
    const [stored] = (await store.read([id], backend.metas.key)) as [StoredJob];
    const { record } = stored;
    if (record?.restarts === true) throw refusal(`it was restarted as ${record.resumedAs ?? ''}`, 'resumed');
    if (record?.resumedAs != null) {
      id = record.resumedAs;
      continue;
    }
    const task = await backend.metas.read(id, stored.further).catch((error: unknown) => error as Error);
    // A parent's step names a successor and copies the journal to it before it creates the job.
    // So a successor that has only progress is about to exist, and counts as pending.
    const isComing = async (): Promise<boolean> => id !== givenId && (await store.hasProgress(id));
    const status = statusOf(factsOf(stored, task, null), Date.now()) ?? ((await isComing()) ? 'pending' : null);
    if (status === null && id === givenId) throw new JobNotFoundError(id);
    if (status === null) throw refusal(`it continued as ${id}, which no longer exists`, 'resumed');
    if (FINAL_STATUSES.has(status) || record?.hasEnded === true)
      throw refusal(`it is ${record?.endedAs ?? status}`, status);
    await wakeJob(messages, record?.waiting, SAFETY_WAKE_SECONDS);
    const { result, wait, arrival, waiting } = await SEND_VALUE.run(store.redis, store.keys, id, name, text);
    if (result === 'changed') continue;
    const isAwaited = wait !== null && Number(arrival) <= ((loads(wait) as OpenWaitNote).untilMs ?? Infinity);
    if (wait !== null) await wakeJob(messages, parseWaiting(waiting));
    if (result === 'taken') throw refusal('it already has another value with that name', status);
    if (result === 'full') throw refusal(`it already has ${MAX_VALUES} values`, status);
    return { jobId: id, isAwaited, isRepeated: result === 'repeated' };
  }
  throw refusal('it keeps changing', 'unknown');
}

/** @throws InputError */
export function checkValueName(name: unknown): void {
  if (typeof name === 'string' && name !== '' && name.length <= MAX_NAME_LENGTH && name.isWellFormed()) return;
  const message = `the name of a value must be a text of 1 to ${MAX_NAME_LENGTH} characters`;
  throw new InputError(message, [{ path: 'name', message }]);
}

function encodeValue(name: string, value: unknown): string {
  let reason: string;
  try {
    const text = dumps(value ?? null);
    // A value that cannot be read would fail the job.
    loads(text);
    if (Buffer.byteLength(text) <= MAX_VALUE_KIB * 1024) return text;
    reason = `it is larger than ${MAX_VALUE_KIB} KiB. Store the data elsewhere, and send its path or id`;
  } catch (error) {
    reason = errorMessage(error);
  }
  throw new InputError(`the value "${name}" cannot be sent: ${reason}`, [{ path: 'value', message: reason }]);
}
