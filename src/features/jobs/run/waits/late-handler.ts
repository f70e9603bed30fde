/**
 * Recovers from a suspension that came too early. A run cannot see plain asynchronous code beside a wait, so it may cut its
 * handler off while that code is running. If the handler then goes on, the task is woken, and its runs stay idle for longer.
 */
import type { CoreApp } from '../../../../client/app.ts';
import type { TaskContext } from '../../../../tasks/context/context.ts';
import type { Progress } from '../../store/journal/call-progress.ts';
import { writeCheckpoint } from '../../store/format/checkpoint-format.ts';
import { IDLE_FIELD, STEP_COUNT } from '../../store/format/journal-fields.ts';
import { suspendedMessagesOf } from '../../store/access/open-store.ts';

/** Never rejects. This is the only write of a run that has ended. */
export async function reportLateHandler(task: TaskContext, progress: Progress, idleMs: number): Promise<void> {
  const { logger, name, request } = task;
  logger.warn(
    'the handler went on after its run was suspended, because code outside a step was running beside a wait, or after a race. That code runs again, and may lose a race against the wait. Put it into a step of its own',
  );
  if (task.isCapturing) return;
  try {
    const stored = await progress.readSome([STEP_COUNT, IDLE_FIELD]);
    // The task may have finished since.
    if (stored[STEP_COUNT] === undefined || Number(stored[IDLE_FIELD]) >= idleMs) return;
    await progress.write(writeCheckpoint(name, null), {
      keepsCheckpoint: true,
      fields: [[IDLE_FIELD, String(idleMs)]],
    });
    await suspendedMessagesOf(task.app as CoreApp).wakeByField(String(request.properties['delivery_tag']));
  } catch (error) {
    logger.error('the task could not be woken, so it goes on only when one of its waits has ended', { error });
  }
}
