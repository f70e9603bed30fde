/** Sends `taskRevoked` for the jobs that were cancelled while they had no message (../store/lifecycle/idle-cancels.ts). */
import type { Envelope } from '../../../protocol/envelope.ts';
import { readHeaders } from '../../../protocol/task-message.ts';
import { signals } from '../../../signals/signals.ts';
import type { Parts } from '../../../worker/parts.ts';
import { emitRevoked } from '../../../worker/reporting/worker-signals.ts';
import { claimIdleCancel } from '../store/lifecycle/idle-cancels.ts';
import type { JobStore } from '../store/access/store.ts';

/** Leaves a job whose task this worker lacks to the others, which have its receivers. */
export async function signalIdleCancels(
  store: JobStore,
  ids: readonly string[],
  { types, logger }: Pick<Parts, 'types' | 'logger'>,
): Promise<void> {
  if (!signals.taskRevoked.isListened) return;
  for (const { id, record } of await store.read(ids)) {
    const message = record?.hasEnded === true ? await store.messageIfValid(id) : null;
    if (message === null || !types.has(message.task) || !(await claimIdleCancel(store, id))) continue;
    const { task, args, kwargs, rootId, parentId, groupId: group, groupIndex, shadow, stamps } = message;
    const defaults = readHeaders({ headers: { task, id }, properties: {} } as unknown as Envelope);
    const stored = { rootId, parentId, group, groupIndex, shadow, stamps, custom: message.headers };
    await emitRevoked({ headers: { ...defaults, ...stored }, args, kwargs }, 'revoked', null, logger);
  }
}
