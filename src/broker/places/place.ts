/** Defines the details that a search returns for each place where a message can be in Redis. */
import { decodeEnvelope, type Envelope } from '../../protocol/envelope.ts';
import { idString } from '../../protocol/typed-ids.ts';
import { textOrNull } from '../../util/values/text-or-null.ts';
import type { BrokerKeys } from '../base/keys.ts';
import { needsOf } from '../holding/needs.ts';
import type { PLACES } from './place-names.ts';

export type Place = (typeof PLACES)[number];

/** The broker settings needed to build the Redis keys that contain messages. */
export interface PlaceSettings {
  readonly keys: BrokerKeys;
  readonly prioritySteps: readonly number[];
}

export interface Message {
  /** The envelope as a JSON string. */
  readonly raw: string;
  readonly envelope: Envelope;
  readonly taskId: string | null;
  readonly taskName: string | null;
}

interface MessageAt<P extends Place> extends Message {
  readonly place: P;
  /** The message's queue, or '' for a dead letter whose queue is unknown. */
  readonly queue: string;
}

export interface QueuedMessage extends MessageAt<'queued'> {
  /** The full key of the list that contains the message. */
  readonly list: string;
  /** Number of messages ahead of this one in its queue, including those with a higher priority. */
  readonly ahead: number;
}

export interface ArrivingMessage extends MessageAt<'arriving'> {
  readonly instance: string;
}

export interface HeldMessage extends MessageAt<'held'> {
  /** The message's field in the `unacked` hash. */
  readonly field: string;
  /** The id of the celeriac worker process that has taken the message, or null if a Python worker has it. */
  readonly instance: string | null;
  /** When the worker took the message or last refreshed its timestamp, in Unix seconds. */
  readonly since: number;
}

export interface ParkedMessage extends MessageAt<'parked'> {
  readonly field: string;
  /** When the message is due, in Unix seconds. */
  readonly dueAt: number;
}

export interface LimitedMessage extends MessageAt<'limited'> {
  readonly field: string;
}

export interface DeadMessage extends MessageAt<'dead-letter'> {
  readonly deadLetterId: string;
  readonly reason: string;
}

/** A message that waits in `unacked` for its ETA or for a limit. No worker owns it. */
export type DeferredMessage = ParkedMessage | LimitedMessage;
export type DeferredPlace = DeferredMessage['place'];
export type Found = QueuedMessage | ArrivingMessage | HeldMessage | DeferredMessage | DeadMessage;

export function isDeferred(place: Place): place is DeferredPlace {
  return place === 'parked' || place === 'limited';
}

/**
 * Returns the key of the sorted set that lists a queue's messages that wait for an ETA (`parked`) or a limit
 * (`limited`). A listed message is still waiting only if its score there matches the one in `unacked_index`.
 */
export function deferredKey(keys: BrokerKeys, place: DeferredPlace, queue: string): string {
  return place === 'parked' ? keys.parked(queue) : keys.waiting(queue);
}

/** Returns the task that a worker must have to run the message, as far as its envelope says. */
export function neededTask({ raw, taskName }: Message): string | null {
  return needsOf(raw) ?? taskName;
}

/** Decodes a message and extracts its task id and name. Returns null if the string is not a valid envelope. */
export function readMessage(raw: string): Message | null {
  let envelope: Envelope;
  try {
    envelope = decodeEnvelope(raw);
  } catch {
    return null;
  }
  const { headers, properties } = envelope;
  // Protocol 1 has no `id` header, so fall back to the correlation id, which is the task id.
  const taskId = textOrNull(idString(headers['id'])) ?? textOrNull(idString(properties['correlation_id']));
  return { raw, envelope, taskId, taskName: textOrNull(headers['task']) };
}
