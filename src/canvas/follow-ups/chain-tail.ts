/**
 * A chain ends where one of its tasks fails: what would have run after it has failed with the same error, so that whoever
 * waits for the last one hears of it, and a chord that counts on it does not wait for ever.
 * Counterpart: the second half of mark_as_failure, celery/backends/base.py, 5.6.3.
 *
 * Differs from Celery: so do the tasks within the groups and chords of that rest, over which Celery passes; whoever waits
 * for one of those waits for ever there.
 */
import type { ExtendedMeta } from '../../protocol/result-meta.ts';
import { type SignatureLike } from '../signature.ts';
import type { FollowUpPorts, Failed, HeaderTask } from './ports.ts';
import { unrunTasks, type WireRecord } from './unsent-tasks.ts';
import { textOrNull } from '../../util/values/text-or-null.ts';

/** What takes part in a chord among what will not run. */
export type CountFailed = (task: HeaderTask, failed: Failed) => Promise<void>;

export interface FailRestOptions {
  /** Failures are stored at all. */
  readonly stores: boolean;
  readonly countFailed: CountFailed;
  /** Ids whose failure is stored already. */
  readonly stored?: ReadonlySet<string>;
}

/** @param rest - a chain as it travels, in reverse, or any signatures that will not run. */
export async function failRest(
  rest: readonly WireRecord[],
  failed: Failed,
  { stores, countFailed, stored }: FailRestOptions,
  { backend, app }: FollowUpPorts,
): Promise<void> {
  const tasks = rest.flatMap((element) => unrunTasks(element, app));
  // Together, since they are many where a long chain ends early.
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
        });
      }
      if (!isPart) return;
      const { group_index: index, chord } = options;
      const groupIndex = typeof index === 'number' ? index : null;
      await countFailed({ id, groupId, groupIndex, chord: chord as SignatureLike }, failed);
    }),
  );
}

/** What `result_extended` tells of a task that nobody ran. */
function describe({ task = null, args = null, kwargs = null }: WireRecord): ExtendedMeta {
  return { name: textOrNull(task), args, kwargs, worker: null, retries: 0, queue: null };
}
