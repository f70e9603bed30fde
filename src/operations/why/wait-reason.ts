/**
 * Determines what a message in Redis is waiting for, assuming that its queue is not paused and has consumers. Redis
 * knows about times, unique keys and shared limits. Only the workers know about their slots and `rateLimit` tokens.
 */
import type { DeferredMessage, QueuedMessage } from '../../broker/places/place.ts';
import { splitLimitKey } from '../../features/admission/limits/limit-config.ts';
import { blockerOf } from '../../features/admission/unique/uniques.ts';
import { waitPositionOf, type WaitPosition } from '../../features/admission/limits/wait-position.ts';
import type { Obstacle } from '../../client/control/obstacles.ts';
import { timeIn } from '../base/message-times.ts';
import type { OperationsPorts } from '../base/ports.ts';
import { keyMaskOf } from '../base/secret-keys.ts';
import type { Facts, WaitsFor } from '../state/task-location.ts';

export type Waiting = Pick<Facts, 'place'> & Partial<Pick<Facts, 'ahead'>> & { readonly waitsFor: WaitsFor };

/** Asks the consumers that may have the task. The entry of one that does not say is null. */
export type AskConsumers = () => Promise<readonly (Obstacle | null)[]>;

export async function waitReason(
  { redis, settings, config, tasks }: OperationsPorts,
  message: QueuedMessage | DeferredMessage,
  ask: AskConsumers,
): Promise<Waiting> {
  const mask = keyMaskOf(config, tasks);
  switch (message.place) {
    case 'queued': {
      const until = timeIn(message, 'eta');
      const isEarly = until !== null && until > new Date();
      const waitsFor: WaitsFor = isEarly ? { kind: 'time', until } : slotOrToken(message.taskName, await ask());
      return { place: 'queued', ahead: message.ahead, waitsFor };
    }
    case 'parked': {
      const blocker = await blockerOf(redis, settings.keys, message);
      if (blocker !== null) {
        const { name, key } = splitLimitKey(blocker.key);
        const shown = key === null ? name : `${name}:${mask(`unique/${decodeURIComponent(name)}`, key)}`;
        const { holder, isJoined } = blocker;
        return { place: 'limited', waitsFor: { kind: 'unique', key: shown, holder, ...(isJoined && { isJoined }) } };
      }
      return { place: 'scheduled', waitsFor: { kind: 'time', until: new Date(message.dueAt * 1000) } };
    }
    case 'limited': {
      const position = await waitPositionOf(redis, settings.keys, message.queue, message.field);
      if (position === null) return { place: 'limited', waitsFor: slotOrToken(message.taskName, await ask()) };
      const shown = { ...position, key: position.key === null ? null : mask(position.name, position.key) };
      return { place: 'limited', ahead: position.ahead, waitsFor: await inWaitList(shown, message.taskName, ask) };
    }
  }
}

/** The reason of a task that waits for its `rateLimit`. */
function waitsForToken(taskName: string | null): WaitsFor {
  const unlimited = { key: null, concurrency: null, rate: null, running: 0, reserved: 0, holders: [] };
  return { kind: 'limit', reason: 'token', name: `rateLimit/${taskName ?? ''}`, ...unlimited };
}

async function inWaitList(
  { ahead: _ahead, reason, ...limit }: WaitPosition,
  taskName: string | null,
  ask: AskConsumers,
): Promise<WaitsFor> {
  if (reason === 'permit' || reason === 'unsorted') return { kind: 'limit', reason, ...limit };
  if (reason === 'turn') return { kind: 'turn', key: limit.key };
  const obstacles = await ask();
  // The message stays in a token list until a worker takes it, even if the `rateLimit` has been lifted since.
  if (reason === 'token' && obstacles.some((each) => each === 'token' || each === null))
    return { kind: 'limit', reason, ...limit };
  // A high rate allows a start for an instant many times a second. If a worker is ready, the rate sets the pace.
  if (limit.rate !== null && obstacles.includes('none')) return { kind: 'limit', reason: 'permit', ...limit };
  return slotOrToken(taskName, obstacles);
}

/** Returns the reason that the workers give. It is confirmed only if each of them names an obstacle. */
export function slotOrToken(taskName: string | null, obstacles: readonly (Obstacle | null)[]): WaitsFor {
  const isConfirmed = obstacles.length > 0 && obstacles.every((each) => each === 'token' || each === 'slot');
  if (!isConfirmed) return { kind: 'slot', isUnconfirmed: true };
  return obstacles.includes('token') ? waitsForToken(taskName) : { kind: 'slot' };
}
