/**
 * Updates the canvas of a task that was revoked before it ran, is unknown to its worker, or died with its worker. The
 * task is counted in its chord, and the rest of its chain is marked as failed. Errbacks are not called.
 * Counterpart: mark_as_revoked of celery/backends/base.py, 5.6.3.
 *
 * Differs from Celery, where the rest of the chain stays pending forever.
 */
import type { TaskEmbed } from '../../protocol/task-message.ts';
import type { WireException } from '../../protocol/exceptions.ts';
import { isPlainObject } from '../../util/values/objects.ts';
import { REVOKED, SUCCESS, type FAILURE } from '../../protocol/states.ts';
import { failRest } from './chain-tail.ts';
import { countFailed, countPart } from './chord-parts.ts';
import type { FollowUpPorts } from './ports.ts';
import { headerConfigOf, sendingWith } from '../../tasks/context/passed-headers.ts';

/**
 * The fields of a task's message that identify its chord and chain. They may come from a stored copy of the message.
 */
export interface CancelledTask {
  readonly id: string;
  readonly groupId: string | null;
  readonly groupIndex: number | null;
  /** The errbacks of a chord that fails inherit from these. */
  readonly headers: Readonly<Record<string, unknown>>;
  readonly chord: unknown;
  readonly chain: TaskEmbed['chain'] | readonly unknown[];
}

/** The state that is recorded in the chord for a canceled task. */
export type CancelledState = typeof REVOKED | typeof FAILURE;

/**
 * Counts a canceled task as a finished header task of its chord, and marks the rest of its chain as failed. A repeated
 * call does not count the task twice.
 */
export function followCancelled(
  task: CancelledTask,
  exception: WireException,
  ports: FollowUpPorts,
  state: CancelledState = REVOKED,
): Promise<void> {
  return sendingWith(headerConfigOf(ports.app), task.headers, () => failCanvas(task, exception, ports, state));
}

async function failCanvas(
  { id, groupId, groupIndex, chord, chain }: CancelledTask,
  exception: WireException,
  ports: FollowUpPorts,
  state: CancelledState,
): Promise<void> {
  if (isPlainObject(chord)) {
    await countPart({ id, groupId, groupIndex, chord }, state, exception, ports);
  }
  const rest = (chain ?? []).filter(isPlainObject);
  if (rest.length === 0 || !ports.backend.isEnabled) return;
  // Do not mark the rest of the chain as failed if this task is stored as successful. The canceled message was then a
  // second delivery, and the first run has already sent the next task of the chain.
  if ((await ports.backend.fetch(id)).status === SUCCESS) return;
  await failRest(rest, { exception, traceback: null }, { stores: true, countFailed: countFailed(ports) }, ports);
}
