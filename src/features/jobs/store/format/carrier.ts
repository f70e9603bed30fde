/** The *carrier* is the message that has started a job's latest run. By it a copy is recognized (../../worker/job-copies.ts). */
import { isObjectNotArray } from '../../../../util/values/objects.ts';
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

/** Removes `reply_to` and `parent_id` from signatures, because they differ if another process or language sends the canvas again. */
function withoutSender(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withoutSender);
  if (!isObjectNotArray(value) || !isObjectNotArray(value['options'])) return value;
  const { reply_to: _sender, parent_id: _parent, ...options } = value['options'];
  const { kwargs, subtask_type: kind } = value;
  // The keywords of a chain, group or chord are its signatures.
  const members = kind != null && isObjectNotArray(kwargs) ? withoutSender(Object.entries(kwargs)) : kwargs;
  return { ...value, kwargs: members, options: withoutSender(Object.entries(options)) };
}

export function isCallOfKey(call: string, key: string): boolean {
  return key.startsWith(`${call}:`);
}

/** Returns the field of a job's record that has the note of the parked message with this tag. */
export function copyField(tag: string): string {
  return `copy:${tag}`;
}

export interface CopyNote {
  /** When the message was first parked, in Unix milliseconds. */
  readonly sinceMs: number;
  readonly isNewCall: boolean;
}

export function writeCopyNote({ sinceMs, isNewCall }: CopyNote): string {
  return isNewCall ? `${sinceMs} new` : String(sinceMs);
}

export function readCopyNote(text = ''): CopyNote | null {
  const [since, kind] = text.split(' ');
  return Number(since) > 0 ? { sinceMs: Number(since), isNewCall: kind === 'new' } : null;
}

/** `lost` means that the run's process has died, so its work may be undone. */
export type EndMark = 'finished' | 'lost';

export function writeEndMark(mark: EndMark, { tag }: Carrier): string {
  return `${mark} ${tag}`;
}

/** Returns null for the mark of another carrier's run. */
export function readEndMark(text: string | undefined, carrier: Carrier): EndMark | null {
  return (['finished', 'lost'] as const).find((mark) => text === writeEndMark(mark, carrier)) ?? null;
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
