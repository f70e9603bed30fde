/**
 * When a task in a chain fails, this marks the remaining tasks as failed with the same error. Otherwise, callers that
 * wait for the last task, and chords that count it, would wait forever.
 * Counterpart: the second half of mark_as_failure, celery/backends/base.py, 5.6.3.
 *
 * Differs from Celery: tasks inside the remaining groups and chords are marked too. Celery skips them, so they stay
 * pending forever.
 */
import { FailedResults } from '../../backend/failed-results.ts';
import type { ExtendedMeta } from '../../protocol/result-meta.ts';
import { forwarded } from '../../protocol/forwarding.ts';
import { type SignatureLike } from '../signature.ts';
import type { FollowUpPorts, Failed, HeaderTask } from './ports.ts';
import { unsentTasks, type WireRecord } from './unsent-tasks.ts';
import { isPlainObject } from '../../util/values/objects.ts';
import { textOrNull } from '../../util/values/text-or-null.ts';

/** Reports a header task that will never run to its chord as failed, so that the chord does not wait for it. */
export type CountFailed = (task: HeaderTask, failed: Failed) => Promise<void>;

export interface FailRestOptions {
  /** Whether to store the failures in the result backend. */
  readonly stores: boolean;
  readonly countFailed: CountFailed;
  /** Ids of the tasks whose failure is already stored. */
  readonly stored?: ReadonlySet<string>;
}

/** @param rest - the signatures that will not run, such as a message's `chain` field (which is in reverse order). */
export async function failRest(
  rest: readonly WireRecord[],
  failed: Failed,
  { stores, countFailed, stored }: FailRestOptions,
  { backend, app }: FollowUpPorts,
): Promise<void> {
  const tasks = forwarded(rest).flatMap((element) => unsentTasks(element, app));
  // Store the failures concurrently, because a long chain that fails early leaves many tasks.
  await Promise.all(
    tasks.map(async ({ id, signature, options, isPart }) => {
      const groupId = textOrNull(options['group_id']);
      if (stores && stored?.has(id) !== true) {
        await backend.store({
          taskId: id,
          state: 'FAILURE',
          result: failed.exception,
          traceback: failed.traceback,
          children: [],
          groupId,
          parentId: textOrNull(options['parent_id']),
          extended: describe(signature),
          endsCanvas: true,
        });
      }
      if (!isPart) return;
      const { group_index: index, chord } = options;
      const groupIndex = typeof index === 'number' ? index : null;
      await countFailed({ id, groupId, groupIndex, chord: chord as SignatureLike }, failed);
    }),
  );
}

/** Makes the tasks that `failRest` has marked PENDING again, before their chain continues. A failed chord stays failed. */
export async function resetRest(
  rest: readonly unknown[] | null,
  { backend, app }: Pick<FollowUpPorts, 'backend' | 'app'>,
): Promise<void> {
  const ids = (rest ?? []).filter(isPlainObject).flatMap((element) => unsentTasks(element, app).map(({ id }) => id));
  if (ids.length > 0) await (await FailedResults.read(backend, ids)).reset();
}

/** Returns the `result_extended` metadata for a task that never ran. */
function describe({ task = null, args = null, kwargs = null }: WireRecord): ExtendedMeta {
  return { name: textOrNull(task), args, kwargs, worker: null, retries: 0, queue: null };
}
