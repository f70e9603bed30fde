/**
 * Lets open chords wait for a failed task that runs again, so that their bodies can still run. Differs from Celery, where a
 * part is counted for good.
 */
import type { PartPlace, Uncount } from '../../backend/chords.ts';
import { isPlainObject } from '../../util/values/objects.ts';
import { textOrNull } from '../../util/values/text-or-null.ts';
import type { CancelledTask } from './cancelled.ts';
import type { FollowUpPorts } from './ports.ts';
import { unsentTasks } from './unsent-tasks.ts';

export interface Reopening {
  /** True if the task itself is a failed part of an open chord. */
  readonly isOpenPart: boolean;
  /** Call this once the task is certain to run again. Until then its failure counts, so no chord waits in vain. Never rejects. */
  readonly uncount: Uncount;
}

/** Finds the failures that open chords have counted for a task and for the rest of its chain. Call it before the task is sent. */
export async function reopenChords(
  { id: taskId, groupId, groupIndex, chord, chain }: Omit<CancelledTask, 'headers'>,
  { backend, app }: Pick<FollowUpPorts, 'backend' | 'app'>,
): Promise<Reopening> {
  // After an error the chord fails, as it would without the new run.
  const reopen = async (part: PartPlace): Promise<Uncount | null | undefined> =>
    backend.chords.reopen?.(part).catch(() => null);
  const later = (chain ?? []).filter(isPlainObject).flatMap((step) => unsentTasks(step, app));
  const uncounts = await Promise.all([
    chord == null || groupId === null ? null : reopen({ taskId, groupId, groupIndex }),
    ...later.map(async ({ id, isPart, options: { group_id: group, group_index: index } }) => {
      const place = {
        taskId: id,
        groupId: textOrNull(group) ?? '',
        groupIndex: typeof index === 'number' ? index : null,
      };
      return isPart ? reopen(place) : null;
    }),
  ]);
  return {
    isOpenPart: uncounts[0] != null,
    uncount: () => Promise.allSettled(uncounts.map(async (uncount) => uncount?.())),
  };
}
