/**
 * Validates and formats the entries of kombu's `unacked` hash, and marks messages as redelivered. The JSON is edited in
 * place and never re-encoded, so numbers, key order and escapes are preserved.
 * Counterpart: restore_by_tag and _do_restore_message in kombu/transport/redis.py, 5.6.2. Any Python worker, `inspect`
 * call or Flower runs that code on our entries, and one invalid entry can make it exit or silently lose the message.
 */
import { TextDecoder } from 'node:util';
import { DecodeError } from '../errors.ts';
import { apply, insertMember, type Edit } from './serializers/json-edit.ts';
import {
  expectEnd,
  isObjectAt,
  isStringAt,
  lastMember,
  scanElements,
  scanMembers,
  type MemberSpan,
} from './serializers/json-scan.ts';
import { loads } from './serializers/json.ts';
import { MAX_INT_DIGITS } from './values/python-number.ts';
import { isPlainObject } from '../util/values/objects.ts';

/**
 * Maximum JSON nesting depth. Python's parser fails at somewhat less than 1,000 levels, and real messages stay far
 * below 100.
 */
const MAX_DEPTH = 100;

/** A parsed entry of kombu's `unacked` hash. */
export interface UnackedEntry {
  /** The envelope's JSON, exactly as it appears in the entry. */
  raw: string;
  exchange: string;
  routingKey: string;
}

/**
 * Checks that kombu could safely restore this envelope from `unacked` to its queue. The requirements are:
 * - It is JSON that Python accepts, at most 100 levels deep, with no integer longer than 4,300 digits.
 * - Its extended types (`__type__`) can be decoded.
 * - `headers` and `properties.delivery_info` are objects, or are absent, in which case Python does not set
 *   `redelivered`.
 * - `properties.delivery_tag` is a string.
 * @param raw the envelope as stored in Redis. A string that contains U+FFFD is rejected, because it may have been
 * decoded from invalid UTF-8. Bytes are rejected only if they really are invalid UTF-8.
 * @throws DecodeError with the reason.
 */
export function assertRestorable(raw: string | Uint8Array): void {
  const text = typeof raw === 'string' ? raw : decodeUtf8(raw);
  if (typeof raw === 'string' && raw.includes('\uFFFD'))
    throw new DecodeError('envelope may hold bytes that are not UTF-8');

  const { members, end } = scanMembers(text, 0, { maxDepth: MAX_DEPTH - 1, maxIntDigits: MAX_INT_DIGITS });
  expectEnd(text, end);

  const headers = lastMember(text, members, 'headers');
  if (headers !== undefined) expectObject(text, headers, 'headers');
  const properties = membersOf(text, members, 'properties');
  const deliveryInfo = lastMember(text, properties, 'delivery_info');
  if (deliveryInfo !== undefined) expectObject(text, deliveryInfo, 'properties.delivery_info');
  expectTag(text, lastMember(text, properties, 'delivery_tag'));
  expectPriority(text, lastMember(text, properties, 'priority'));

  // The slow, full decode is needed only if the message has a `__type__` key. That key could be written with Unicode
  // escapes, so check for those too.
  if (text.includes('__type__') || text.includes('\\u00')) expectExtendedTypesDecode(text);
}

/**
 * Sets `headers.redelivered` and `properties.delivery_info.redelivered` to true, as kombu does when it restores a
 * message. All other characters stay unchanged. If a key is duplicated, the last one is edited, because that is the one
 * parsers use. `headers` and `delivery_info` are added if they are missing.
 * @param raw the envelope's JSON, or its bytes read as latin1.
 * @throws DecodeError if `raw` is not a JSON object, has no `properties`, or one of the fields to edit is not an
 * object.
 */
export function markRedelivered(raw: string): string {
  const { members, end } = scanMembers(raw, 0);
  expectEnd(raw, end);
  const headers = lastMember(raw, members, 'headers');
  const headersEdit =
    headers === undefined
      ? insertMember(members, end, '"headers": {"redelivered": true}')
      : setFlag(raw, headers, 'headers');

  const propertiesMember = lastMember(raw, members, 'properties');
  if (propertiesMember === undefined) throw new DecodeError('envelope has no properties');
  expectObject(raw, propertiesMember, 'properties');
  const properties = scanMembers(raw, propertiesMember.valueStart);
  const deliveryInfo = lastMember(raw, properties.members, 'delivery_info');
  const propertiesEdit =
    deliveryInfo === undefined
      ? insertMember(properties.members, properties.end, '"delivery_info": {"redelivered": true}')
      : setFlag(raw, deliveryInfo, 'properties.delivery_info');

  // Apply the later edit first, so that the offsets of the other edit stay valid.
  return headersEdit.start > propertiesEdit.start
    ? apply(apply(raw, headersEdit), propertiesEdit)
    : apply(apply(raw, propertiesEdit), headersEdit);
}

/**
 * Sets `headers` to an empty object if it is missing or null, which is how consumers interpret it anyway. Python would
 * lose a message with `headers: null` when restoring it. The rest of the JSON stays unchanged.
 * @throws DecodeError if `raw` is not a JSON object.
 */
export function normalizeHeaders(raw: string): string {
  const { members, end } = scanMembers(raw, 0);
  expectEnd(raw, end);
  const headers = lastMember(raw, members, 'headers');
  if (headers === undefined) return apply(raw, insertMember(members, end, '"headers": {}'));
  if (raw.slice(headers.valueStart, headers.valueEnd) !== 'null') return raw;
  return apply(raw, { start: headers.valueStart, end: headers.valueEnd, text: '{}' });
}

/**
 * Builds the value to store in `unacked`: `[envelope, "", queue]`, where `queue` is the queue that the message was
 * popped from. The exchange is empty, because a named exchange would route the restored message to all its bound
 * queues, or to none.
 */
export function entryText(raw: string, queue: string): string {
  return `[${raw}, "", ${asciiString(queue)}]`;
}

/**
 * Extracts the message's JSON from a value of kombu's `unacked` hash, which is `[message, exchange, routing key]`. If
 * the value ends as `entryText` writes it for this queue, the message is sliced out without parsing.
 * @throws DecodeError if the value is malformed.
 */
export function envelopeIn(entry: string, queue: string): string {
  const end = `, "", ${asciiString(queue)}]`;
  return entry.startsWith('[{') && entry.endsWith(`}${end}`) ? entry.slice(1, -end.length) : parseEntry(entry).raw;
}

/**
 * Splits an `unacked` entry into envelope, exchange and routing key, without decoding the envelope.
 * @param isLatin1 true if `text` is the entry's bytes read as latin1. The returned `raw` is then latin1 too, but the
 * exchange and routing key are decoded as UTF-8.
 * @throws DecodeError if the entry is not `[envelope object, string, string]`.
 */
export function parseEntry(text: string, isLatin1 = false): UnackedEntry {
  const { elements, end } = scanElements(text, 0);
  expectEnd(text, end);
  const [envelope, exchange, routingKey] = elements;
  if (elements.length !== 3 || envelope === undefined || exchange === undefined || routingKey === undefined) {
    throw new DecodeError(`unacked entry has ${elements.length} elements instead of 3`);
  }
  if (!isObjectAt(text, envelope.start)) throw new DecodeError('unacked entry has no envelope object in it');
  if (!isStringAt(text, exchange.start) || !isStringAt(text, routingKey.start)) {
    throw new DecodeError('unacked entry has no strings for exchange and routing key');
  }
  const read = isLatin1 ? parseLatin1String : (json: string): string => JSON.parse(json) as string;
  return {
    raw: text.slice(envelope.start, envelope.end),
    exchange: read(text.slice(exchange.start, exchange.end)),
    routingKey: read(text.slice(routingKey.start, routingKey.end)),
  };
}

/**
 * Parses a JSON string whose UTF-8 bytes were read as latin1. The bytes are decoded first, because JSON escapes denote
 * characters, not bytes.
 */
export function parseLatin1String(json: string): string {
  return JSON.parse(Buffer.from(json, 'latin1').toString()) as string;
}

/** Keeps a byte order mark in the output so that it is rejected later, as Python's `json` module does. */
const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

function decodeUtf8(bytes: Uint8Array): string {
  try {
    return utf8.decode(bytes);
  } catch (cause) {
    throw new DecodeError('envelope is not UTF-8', { cause });
  }
}

function membersOf(text: string, members: readonly MemberSpan[], name: string): MemberSpan[] {
  const member = lastMember(text, members, name);
  if (member === undefined) throw new DecodeError(`envelope has no ${name}`);
  expectObject(text, member, name);
  return scanMembers(text, member.valueStart).members;
}

function expectObject(text: string, member: MemberSpan, name: string): void {
  if (!isObjectAt(text, member.valueStart)) throw new DecodeError(`envelope has ${name} that is no object`);
}

function expectTag(text: string, member: MemberSpan | undefined): void {
  if (member === undefined || !isStringAt(text, member.valueStart)) {
    throw new DecodeError('envelope has no string properties.delivery_tag');
  }
  const tag = JSON.parse(text.slice(member.valueStart, member.valueEnd)) as string;
  if (!tag.isWellFormed()) throw new DecodeError('envelope has a delivery tag that is no valid Unicode');
}

/**
 * Rejects a priority that is infinite or an object. On infinity, `int()` raises an error that kombu does not expect
 * while restoring the message, and the message is lost.
 */
function expectPriority(text: string, member: MemberSpan | undefined): void {
  if (member === undefined) return;
  const value = text.slice(member.valueStart, member.valueEnd);
  const isInfinite = !isStringAt(text, member.valueStart) && Math.abs(Number(value)) === Infinity;
  if (isInfinite || isObjectAt(text, member.valueStart)) {
    throw new DecodeError(`envelope has a priority that is no number: ${value.slice(0, 40)}`);
  }
}

function expectExtendedTypesDecode(text: string): void {
  const envelope = loads(text) as Record<string, unknown>;
  const properties = envelope['properties'] as Record<string, unknown>;
  const objects = { headers: envelope['headers'] ?? {}, properties, delivery_info: properties['delivery_info'] };
  for (const [name, value] of Object.entries(objects)) {
    if (!isPlainObject(value)) throw new DecodeError(`envelope has ${name} of an extended type`);
  }
}

function setFlag(raw: string, member: MemberSpan, name: string): Edit {
  expectObject(raw, member, name);
  const { members, end } = scanMembers(raw, member.valueStart);
  const flag = lastMember(raw, members, 'redelivered');
  if (flag === undefined) return insertMember(members, end, '"redelivered": true');
  return { start: flag.valueStart, end: flag.valueEnd, text: 'true' };
}

/**
 * Encodes a JSON string using only ASCII, so that it can be inserted both into normal strings and into bytes read as
 * latin1.
 */
export function asciiString(text: string): string {
  return JSON.stringify(text).replace(
    /[^ -~]/g,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}
