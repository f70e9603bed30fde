/** Chooses the stamps to send if a call has `stamps` without `stampedHeaders`. */
import { EncodeError } from '../errors.ts';

/** With `result_extended`, a stamp overwrites the result's field of the same name. */
const RESULT_FIELDS = `status result traceback children date_done task_id group_id parent_id name args kwargs worker
  retries queue stamped_headers`;

/** A retry in Python passes each stamp as an option of its call. */
const CALL_OPTIONS = `add_to_parent argsrepr callbacks chain chord connection countdown create_sent_event errbacks
  eta expires group_index ignore_result kwargsrepr link link_error now origin producer publisher replaced_task_nesting
  reply_to result_cls root_id route_name router self shadow soft_time_limit task_type time_limit timezone`;

const RESERVED: ReadonlySet<string> = new Set(`${RESULT_FIELDS} ${CALL_OPTIONS}`.split(/\s+/u));

/** Returns the names of the stamps to send, or null for none. @throws EncodeError for a name that Celery uses */
export function stampNames(stamps: Readonly<Record<string, unknown>>): string[] | null {
  const names = Object.keys(stamps).filter((name) => stamps[name] !== undefined);
  const reserved = names.find((name) => RESERVED.has(name));
  if (reserved !== undefined)
    throw new EncodeError(`the stamp "${reserved}" has a name that Celery uses. Choose another`);
  return names.length === 0 ? null : names;
}
