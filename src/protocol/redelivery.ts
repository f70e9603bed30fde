/**
 * Reads and formats the entries of kombu's `unacked` hash, and marks messages as redelivered. The JSON is edited in
 * place and never re-encoded, so numbers, key order and escapes are preserved.
 * Counterpart: restore_by_tag and _do_restore_message in kombu/transport/redis.py, 5.6.2.
 */
import { DecodeError } from '../errors.ts';
import { apply, scanObject, setMember, type Edit } from './serializers/json-edit.ts';
import {
  expectEnd,
  isObjectAt,
  isStringAt,
  lastMember,
  scanElements,
  scanMembers,
  type ObjectSpan,
} from './serializers/json-scan.ts';
import { dumps } from './serializers/json.ts';

/** A parsed entry of kombu's `unacked` hash. */
export interface UnackedEntry {
  /** The envelope's JSON, exactly as it appears in the entry. */
  raw: string;
  exchange: string;
  routingKey: string;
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
  return setRedelivered(raw, true);
}

export function setRedelivered(raw: string, value: boolean): string {
  const setFlag = (parent: ObjectSpan, name: string, path: string): Edit => {
    const member = lastMember(raw, parent.members, name);
    if (member === undefined) return setMember(raw, parent, name, `{"redelivered": ${value}}`);
    return setMember(raw, scanObject(raw, member, path), 'redelivered', String(value));
  };
  const envelope = scanMembers(raw, 0);
  expectEnd(raw, envelope.end);
  const inHeaders = setFlag(envelope, 'headers', 'headers');
  const properties = lastMember(raw, envelope.members, 'properties');
  if (properties === undefined) throw new DecodeError('envelope has no properties');
  const inInfo = setFlag(scanObject(raw, properties, 'properties'), 'delivery_info', 'properties.delivery_info');
  return apply(raw, inHeaders, inInfo);
}

/**
 * Sets `headers` to an empty object if it is missing or null, which is how consumers interpret it anyway. Python would
 * lose a message with `headers: null` when restoring it. The rest of the JSON stays unchanged.
 * @throws DecodeError if `raw` is not a JSON object.
 */
export function normalizeHeaders(raw: string): string {
  const envelope = scanMembers(raw, 0);
  expectEnd(raw, envelope.end);
  const headers = lastMember(raw, envelope.members, 'headers');
  if (headers !== undefined && raw.slice(headers.valueStart, headers.valueEnd) !== 'null') return raw;
  return apply(raw, setMember(raw, envelope, 'headers', '{}'));
}

/**
 * Builds the value to store in `unacked`: `[envelope, "", queue]`, where `queue` is the queue that the message was
 * popped from. The exchange is empty, because a named exchange would route the restored message to all its bound
 * queues, or to none.
 */
export function entryText(raw: string, queue: string): string {
  return `[${raw}, "", ${dumps(queue)}]`;
}

/**
 * Extracts the message and its queue from an `unacked` entry that celeriac wrote. The entry is split at its end without
 * parsing the message, so a malformed message comes back unchanged and cannot pose as the route.
 * @param isLatin1 as for `parseEntry`
 * @returns the whole entry and an empty queue name if the entry has no route to a queue
 */
export function unwrapEntry(entry: string, isLatin1 = false): { raw: string; queue: string } {
  try {
    const end = entry.lastIndexOf(', "", "');
    if (!entry.startsWith('[') || end === -1) {
      const { raw, exchange, routingKey } = parseEntry(entry, isLatin1);
      return exchange === '' ? { raw, queue: routingKey } : { raw: entry, queue: '' };
    }
    return { raw: entry.slice(1, end), queue: parseEntry(`[{}${entry.slice(end)}`, isLatin1).routingKey };
  } catch {
    return { raw: entry, queue: '' };
  }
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
