/**
 * Reads the job-related fields of a task message. Python job managers pass:
 *
 * - metadata, as the keyword argument `_job_metadata` or the header `metadata`
 * - the checkpoint to resume from, as `resume_from` or `resume_from_checkpoint`
 * - the id of the old job, as `original_job_id`
 *
 * These values are passed to the task's handler only if it declares a parameter of that name (see JobArguments).
 */
import { textOrNull } from '../util/values/text-or-null.ts';
import { isObjectNotArray } from '../util/values/objects.ts';

type Fields = Readonly<Record<string, unknown>>;

/** Header of a message that resumes a job under a new id. It lists the job's earlier ids, newest first. */
export const RESUMES_HEADER = 'celeriac_resumes';
/** Header of a call that a job's step has sent. If the called task is a job, it gets this owner. */
export const OWNER_HEADER = 'celeriac_owner';
export const METADATA_HEADER = 'metadata';
export const METADATA_KEYWORD = '_job_metadata';
export const ORIGINAL_KEYWORD = 'original_job_id';
export const CHECKPOINT_KEYWORDS = ['resume_from', 'resume_from_checkpoint'] as const;

export function isJobMessage(headers: Fields, kwargs: Fields): boolean {
  return (
    headers[METADATA_HEADER] !== undefined ||
    kwargs[METADATA_KEYWORD] !== undefined ||
    kwargs[ORIGINAL_KEYWORD] !== undefined
  );
}

/** The job information that a task message contains. */
export interface JobMessageInfo {
  readonly metadata: Fields;
  readonly jobType: string | null;
  readonly originalJobId: string | null;
  /** The ids of all earlier jobs that this job resumes, directly or through other resumes. */
  readonly resumes: readonly string[];
}

export function readJobMessage(headers: Fields, kwargs: Fields): JobMessageInfo {
  const header = headers[METADATA_HEADER];
  const keyword = kwargs[METADATA_KEYWORD];
  // Older Python managers nest the metadata: `{ job_type, created_at, metadata }`.
  const wrapped = isObjectNotArray(keyword) && isObjectNotArray(keyword['metadata']) ? keyword['metadata'] : null;
  const metadata = {
    ...(wrapped ?? (isObjectNotArray(keyword) ? keyword : {})),
    ...(isObjectNotArray(header) ? header : {}),
  };
  const named = textOrNull(kwargs[ORIGINAL_KEYWORD]) ?? textOrNull(metadata['resumed_from']);
  const resumes = resumedIds(headers);
  const originalJobId = named ?? resumes[0] ?? null;
  return {
    metadata,
    jobType: (isObjectNotArray(keyword) ? textOrNull(keyword['job_type']) : null) ?? textOrNull(metadata['job_type']),
    originalJobId,
    resumes: originalJobId === null || resumes.includes(originalJobId) ? resumes : [originalJobId, ...resumes],
  };
}

/** Returns the job ids in the `celeriac_resumes` header. */
export function resumedIds(headers: Fields): readonly string[] {
  const given: unknown = headers[RESUMES_HEADER];
  return Array.isArray(given) ? (given as unknown[]).filter((id) => textOrNull(id) !== null).map(String) : [];
}

/** Returns the checkpoint data from either checkpoint keyword argument, or undefined if there is none. */
export function checkpointFromKwargs(kwargs: Fields): unknown {
  for (const name of CHECKPOINT_KEYWORDS) {
    const given = kwargs[name];
    if (given !== undefined && given !== null) return unwrapCheckpoint(given);
  }
  return undefined;
}

/**
 * Returns the data of the checkpoint in a resumed job's message. Depending on the program that resumed the job, the
 * message has either the bare data or the whole stored checkpoint object.
 */
function unwrapCheckpoint(given: unknown): unknown {
  if (!isObjectNotArray(given)) return given;
  if (Object.hasOwn(given, 'data') && (Object.hasOwn(given, 'timestamp') || Object.hasOwn(given, 'task_name'))) {
    return given['data'];
  }
  return Object.hasOwn(given, 'checkpoint_data') && Object.hasOwn(given, 'task_name')
    ? given['checkpoint_data']
    : given;
}

/** Reports which of the job-related keyword arguments a handler declares. */
export interface JobArguments {
  readonly asks: (name: string) => boolean;
}

/**
 * Removes the job-related keyword arguments that the handler does not declare. Returns the same object if `kwargs`
 * contains none of them, which is the case for ordinary tasks.
 *
 * @param headers - the message's custom headers, which can mark it as a job
 */
export function argumentsWithoutJob(kwargs: Fields, asks: (name: string) => boolean, headers: Fields = {}): Fields {
  if (!carriesJob(kwargs)) return kwargs;
  const { [METADATA_KEYWORD]: metadata, [ORIGINAL_KEYWORD]: original, ...rest } = kwargs;
  const given: Record<string, unknown> = rest;
  if (metadata !== undefined && asks(METADATA_KEYWORD)) given[METADATA_KEYWORD] = metadata;
  if (original !== undefined && asks(ORIGINAL_KEYWORD)) given[ORIGINAL_KEYWORD] = original;
  const checkpoint = checkpointFromKwargs(kwargs);
  const wanted = CHECKPOINT_KEYWORDS.filter((name) => asks(name));
  const isJob = isJobMessage(headers, kwargs);
  for (const name of CHECKPOINT_KEYWORDS) {
    // Job managers pass the checkpoint as `resume_from` or `resume_from_checkpoint`. Give it to the handler under
    // whichever name it declares, and remove the other, which would be an unexpected argument. If the message is not a
    // job and the handler declares neither, the keyword is an ordinary argument and is kept.
    if (wanted.includes(name)) {
      if (checkpoint !== undefined) given[name] = checkpoint;
    } else if (isJob || wanted.length > 0) delete given[name];
  }
  return given;
}

function carriesJob(kwargs: Fields): boolean {
  return (
    kwargs[METADATA_KEYWORD] !== undefined ||
    kwargs[ORIGINAL_KEYWORD] !== undefined ||
    kwargs.resume_from !== undefined ||
    kwargs.resume_from_checkpoint !== undefined
  );
}
