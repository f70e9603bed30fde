/** The *carrier* is the message that has started a job's latest run. By it a copy is recognized (../worker/job-copies.ts). */
import { isObjectNotArray } from '../../../util/values/objects.ts';
import { digestOf } from './call.ts';
import type { MessageRecord } from './record.ts';

export interface Carrier {
  /** Equal for a message and its copy: see `callKeyOf`. */
  readonly key: string;
  /** The delivery tag, which a redelivery, a suspension and a dead letter keep. */
  readonly tag: string;
  /** The field in `unacked`. It differs from the tag if another message with that tag was there first. */
  readonly field: string;
}

type Followers = Pick<MessageRecord, 'callbacks' | 'errbacks' | 'chain' | 'chord' | 'groupId' | 'groupIndex'>;

/**
 * Returns the hash of a call (call.ts), with what else tells two messages of that call apart: how often the task was
 * replaced, and the tasks that follow it.
 */
export function callKeyOf(call: string, nesting: number, of: Followers): string {
  const followers = [of.callbacks, of.errbacks, of.chain, of.chord, of.groupId, of.groupIndex];
  if (followers.every(isNone)) return `${call}:${nesting}:`;
  return `${call}:${nesting}:${digestOf(followers.map((each) => (isNone(each) ? null : withoutSender(each))))}`;
}

function isNone(follower: unknown): boolean {
  return follower == null || (Array.isArray(follower) && follower.length === 0);
}

/** Removes `reply_to` from signatures, because it differs if another process sends the same canvas again. */
function withoutSender(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withoutSender);
  if (!isObjectNotArray(value) || !isObjectNotArray(value['options'])) return value;
  const { reply_to: _sender, ...options } = value['options'];
  const { kwargs, subtask_type: kind } = value;
  // The keywords of a chain, group or chord are its signatures.
  const members = kind != null && isObjectNotArray(kwargs) ? withoutSender(Object.entries(kwargs)) : kwargs;
  return { ...value, kwargs: members, options: withoutSender(Object.entries(options)) };
}

export function isCallOfKey(call: string, key: string): boolean {
  return key.startsWith(`${call}:`);
}

/** Returns the field of a job's record that says since when the copy with this tag has waited, in Unix milliseconds. */
export function copyField(tag: string): string {
  return `copy:${tag}`;
}

/** @param instance - makes the text change when another worker starts the same message again */
export function writeCarrier({ key, tag, field }: Carrier, instance: string): string {
  return JSON.stringify([key, tag, field === tag ? '' : field, instance]);
}

/** Returns null for a damaged one. */
export function readCarrier(text: string): Carrier | null {
  try {
    const [key, tag, field] = JSON.parse(text) as [string, string, string];
    return { key, tag, field: field || tag };
  } catch {
    return null;
  }
}
