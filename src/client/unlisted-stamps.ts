/** Chooses the stamps to send if a call has `stamps` without `stampedHeaders`. */
import { warnOnce, type ValueOwner } from '../log/warn-once.ts';

const setOf = (names: string): ReadonlySet<string> => new Set(names.split(/\s+/u));

/** With `result_extended`, a stamp overwrites the result's field of the same name. */
const RESULT_FIELDS = setOf(`status result traceback children date_done task_id group_id parent_id name args kwargs
  worker retries queue stamped_headers`);

/** A retry in Python passes each stamp as an option of its call. These are still sent, since they work in Node.js. */
const CALL_OPTIONS = setOf(`add_to_parent argsrepr callbacks chain chord connection countdown create_sent_event errbacks
  eta expires group_index ignore_result kwargsrepr link link_error now origin producer publisher replaced_task_nesting
  reply_to result_cls root_id route_name router self shadow soft_time_limit task_type time_limit timezone`);

/** Returns the names of the stamps to send, or null for none. Warns of each name that Celery uses for something else. */
export function stampNames(stamps: Readonly<Record<string, unknown>>, task: ValueOwner): string[] | null {
  const given = Object.keys(stamps).filter((name) => stamps[name] !== undefined);
  for (const name of given.filter((each) => RESULT_FIELDS.has(each) || CALL_OPTIONS.has(each))) {
    const effect = RESULT_FIELDS.has(name) ? 'is not sent' : 'breaks a retry on a Python worker';
    warnOnce(task, `the stamp "${name}" ${effect}, because Celery uses that name. Choose another`);
  }
  const names = given.filter((name) => !RESULT_FIELDS.has(name));
  return names.length === 0 ? null : names;
}
