/**
 * Decides whether a message from a queue may be run, and may be visible in kombu's `unacked` hash. Any Python worker,
 * `inspect` call or Flower restores the entries of that hash, and one invalid entry can make it exit or silently lose
 * the message. Counterpart: restore_by_tag and _do_restore_message in kombu/transport/redis.py, 5.6.2.
 */
import { DecodeError } from '../errors.ts';
import { isPlainObject } from '../util/values/objects.ts';
import { checkEnvelopeDepth, toEnvelope, type Envelope } from './envelope.ts';
import { normalizeHeaders } from './redelivery.ts';
import { parsableJson } from './serializers/json-limits.ts';
import { loads } from './serializers/json.ts';
import { TooLargeError } from './values/unsupported-value.ts';

export interface ValidMessage {
  /** The envelope's JSON, in a form that kombu can restore. */
  readonly raw: string;
  readonly envelope: Envelope;
  /** True if `raw` differs from the input, because missing or null `headers` were replaced with an empty object. */
  readonly isRewritten: boolean;
}

/**
 * Parses a message, and checks that kombu could load and restore it. The requirements are:
 * - It is UTF-8 and JSON that Python accepts, at most 100 levels deep, with no integer longer than 4,300 digits.
 * - Its extended types (`__type__`) can be decoded.
 * - It has the fields that `decodeEnvelope` requires.
 * - `properties.delivery_info` is an object or is absent, and `properties.priority` is not infinite.
 * @param message the bytes from Redis. Pass a string only if the bytes are known to be UTF-8.
 * @throws DecodeError with the reason.
 */
export function validateEnvelope(message: Uint8Array | string): ValidMessage {
  const text = parsableJson(message);
  checkEnvelopeDepth(text);
  const parsed = loads(text);
  const isRewritten = isPlainObject(parsed) && (parsed['headers'] ?? null) === null;
  const envelope = toEnvelope(isRewritten ? { ...parsed, headers: {} } : parsed);
  checkProperties(envelope.properties);
  return { raw: isRewritten ? normalizeHeaders(text) : text, envelope, isRewritten };
}

function checkProperties({ delivery_info: info, delivery_tag: tag, priority }: Envelope['properties']): void {
  if (info !== undefined && !isPlainObject(info))
    throw new DecodeError('envelope has a delivery_info that is not an object');
  if (!(tag as string).isWellFormed()) throw new DecodeError('envelope has a delivery tag that is not valid Unicode');
  // To restore a message, kombu calls `int(priority)`. For infinity that raises OverflowError, which kombu does not
  // catch, so the message is lost. Also reject a priority that was decoded from a `__type__` object, because a Decimal
  // can be infinite too.
  const isExtended =
    typeof priority === 'object' && priority !== null && !Array.isArray(priority) && !isPlainObject(priority);
  if (isExtended || priority === Infinity || priority === -Infinity)
    throw new DecodeError('envelope has a priority that is infinite or of an extended type');
}

/** @throws DecodeError if parsing a message of this size would exhaust the heap */
export function requireParsable(bytes: number, maxBytes = Infinity): void {
  if (bytes <= maxBytes) return;
  throw new TooLargeError(
    `the message has ${bytes} bytes, and this worker's heap can parse at most ${maxBytes}. Send smaller arguments, or give the workers a larger heap`,
  );
}

/**
 * Reads a message that is too large to parse. The result has only the end of the body.
 * @param rest - the message from the body's closing quote on
 * @throws DecodeError
 */
export function envelopeFromTail(bodyEnd: Buffer, rest: Buffer): Envelope {
  const { envelope } = validateEnvelope(Buffer.concat([Buffer.from('{"body": "'), rest]));
  return { ...envelope, body: bodyEnd.toString('latin1') };
}
