/**
 * Encodes and decodes result metas according to `result_serializer`, `result_accept_content`, `result_compression`,
 * `result_extended` and `timezone`. A stored value does not name its serializer; Python processes decode it with the
 * one they have configured. Compressed values are self-describing and can be read with any settings.
 * Counterpart: encode, decode and _get_result_meta of celery/backends/base.py, 5.7.0.
 */
import { SETTINGS } from '../config/table.ts';
import { ConfigError, DecodeError } from '../errors.ts';
import { isoformat, zoneOffsetMinutes } from '../protocol/values/iso8601.ts';
import { dumps, type LoadJson } from '../protocol/serializers/json.ts';
import {
  decodeMeta,
  decodeUntypedMeta,
  encodeMeta,
  type ResultRecord,
  type TaskMeta,
} from '../protocol/result-meta.ts';
import { decompressResult, isCompressed, type ResultCompressor } from '../protocol/compression/result-compression.ts';
import { findCustomSerializer } from '../protocol/serializers/own-serializers.ts';
import {
  acceptSet,
  contentTypeOf,
  decodeStored,
  encodePayload,
  PICKLE_TYPE,
} from '../protocol/serializers/serializers.ts';
import { ARRAY_END_BYTES } from '../protocol/pickle/write.ts';
import { PENDING, READY_STATES, SUCCESS } from '../protocol/states.ts';
import { loadsVerbatim } from '../protocol/serializers/verbatim.ts';

export interface MetaCodecOptions {
  /** `result_serializer`. */
  readonly serializer?: string;
  /** `result_accept_content`, falling back to `accept_content`. @defaultValue only the configured serializer */
  readonly acceptContent?: readonly string[] | null;
  /** `result_extended`: whether the request's name, args, worker ... are stored too. */
  readonly extended?: boolean;
  /** The compressor for `result_compression`. @defaultValue no compression */
  readonly compress?: ResultCompressor | null;
  /** `celeriac_max_message_bytes`: the maximum size of a value after decompression. */
  readonly maxBytes?: number;
  /** The `timezone` setting, used for `date_done`. @defaultValue UTC */
  readonly timeZone?: string | null;
  /** Returns the current time in milliseconds since the epoch. @defaultValue Date.now */
  readonly now?: () => number;
}

export class MetaCodec {
  readonly #serializer: string;
  readonly #accept: ReadonlySet<string>;
  readonly #extended: boolean;
  readonly #compress: ResultCompressor | null;
  readonly #maxBytes: number;
  readonly #timeZone: string | undefined;
  readonly #now: () => number;

  /** @throws ConfigError if the serializer is unknown */
  constructor(options: MetaCodecOptions = {}) {
    this.#serializer = options.serializer ?? SETTINGS.result_serializer.default;
    assertResultSerializer(this.#serializer, 'result_serializer');
    this.#accept = acceptSet(options.acceptContent ?? [this.#serializer]);
    this.#extended = options.extended ?? SETTINGS.result_extended.default;
    this.#compress = options.compress ?? null;
    this.#maxBytes = options.maxBytes ?? SETTINGS.celeriac_max_message_bytes.default;
    // Store UTC as undefined, so that `#complete` does not look up its offset for every result. That lookup uses Intl,
    // and is slower than all the rest of encoding a result.
    this.#timeZone = options.timeZone === 'UTC' ? undefined : (options.timeZone ?? undefined);
    this.#now = options.now ?? Date.now;
  }

  /** @throws EncodeError if the result cannot be serialized */
  encode(record: ResultRecord, serializer = this.#serializer): string | Buffer {
    const data = encodeMeta(this.#complete(record), serializer, this.#now());
    if (this.#compress !== null) return this.#compress(data);
    // The writer uses `.length` as the size in bytes. That is correct for our JSON, which is pure ASCII, so JSON stays
    // a string (cheaper to write to the socket). Other text formats may contain multi-byte characters, and become a
    // Buffer.
    return typeof data === 'string' && serializer !== 'json' ? Buffer.from(data) : data;
  }

  /**
   * Decodes a stored result meta. Rejects with DecodeError if it is invalid, or with ContentDisallowedError if its
   * serializer is not accepted. A custom JSON type (`__type__`) that is not registered in this process is an error only
   * in a ready state, so that an unreadable progress update does not fail a wait for the final result.
   */
  decode(payload: Buffer, loadJson?: LoadJson): Promise<TaskMeta> {
    return this.#decode(payload, ({ status }) => !READY_STATES.has(status), loadJson);
  }

  /**
   * Returns only the state, even if the result contains a type that is not registered in this process. Rejects like
   * `decode`.
   */
  async statusOf(payload: Buffer): Promise<string> {
    return (await this.#decode(payload, () => true)).status;
  }

  /**
   * @param mayBeUntyped - called if the meta contains a custom JSON type (`__type__`) that cannot be decoded here. If
   * it returns true, such values stay in their serialized form; otherwise the call rejects.
   */
  async #decode(payload: Buffer, mayBeUntyped: (meta: TaskMeta) => boolean, loadJson?: LoadJson): Promise<TaskMeta> {
    const plain = await this.#decompress(payload);
    const serializer = this.#detectSerializer(plain);
    try {
      return decodeMeta(plain, { serializer, accept: this.#accept, loadJson });
    } catch (error) {
      if (!(error instanceof DecodeError) || serializer !== 'json') throw error;
      const meta = decodeUntypedMeta(plain);
      if (mayBeUntyped(meta)) return meta;
      throw error;
    }
  }

  /**
   * Number of leading bytes to skip when an encoded chord result (`[1, id, state, result]`) is compared with an encoded
   * prefix (`[1, id]`) to detect a duplicate. msgpack stores the array's length in the first byte, which differs
   * between the two. 0 for other serializers.
   */
  get partHeadBytes(): number {
    return this.#serializer === 'msgpack' ? 1 : 0;
  }

  /**
   * Encodes a finished chord header task as `[1, id, state, result]`. Also returns two prefixes of the uncompressed
   * encoding, used to detect duplicates: one matches any part with this task id, and the other matches only a
   * successful one.
   *
   * @throws EncodeError if the result cannot be serialized
   */
  encodePart(taskId: string, state: string, result: unknown): EncodedPart {
    const part = this.#encodePart(taskId, state, result);
    return this.#compress === null ? part : { ...part, member: this.#compress(part.member) };
  }

  #encodePart(taskId: string, state: string, result: unknown): EncodedPart {
    if (this.#serializer === 'json') {
      const prefix = `[1, ${dumps(taskId)}, `;
      return {
        member: `${prefix}"${state}", ${dumps(result ?? null)}]`,
        prefix,
        successPrefix: `${prefix}"${SUCCESS}", `,
      };
    }
    const encode = (...fields: unknown[]): Buffer => {
      const { data } = encodePayload(fields, this.#serializer);
      return typeof data === 'string' ? Buffer.from(data) : data;
    };
    // A duplicate is normally recognized by the leading bytes that encode the task id. With a custom serializer we
    // cannot know which bytes those are, so the whole encoding serves as the prefix, and only identical results count
    // as duplicates.
    if (findCustomSerializer(this.#serializer) !== undefined) {
      const member = encode(1, taskId, state, result ?? null);
      return { member, prefix: member, successPrefix: member };
    }
    const end = this.#serializer === 'pickle' ? -ARRAY_END_BYTES : undefined;
    return {
      member: encode(1, taskId, state, result ?? null),
      prefix: encode(1, taskId).subarray(0, end),
      successPrefix: encode(1, taskId, SUCCESS).subarray(0, end),
    };
  }

  /**
   * Decodes the stored outcome of a chord header task (see `encodePart`), with a JSON result in the verbatim form.
   * Rejects with DecodeError if it is invalid.
   */
  async decodePart(payload: Buffer): Promise<{ taskId: string; state: string; result: unknown }> {
    const part = await this.decodeValue(payload, loadsVerbatim);
    const [, taskId, state, result] = Array.isArray(part) ? (part as unknown[]) : [];
    if (typeof taskId !== 'string' || typeof state !== 'string')
      throw new DecodeError('the stored chord part is invalid');
    return { taskId, state, result: result ?? null };
  }

  /** @throws EncodeError */
  encodeValue(value: unknown): string | Buffer {
    const { data } = encodePayload(value, this.#serializer);
    return this.#compress === null ? data : this.#compress(data);
  }

  /**
   * Decodes a stored value other than a result meta, such as a saved group. Rejects with DecodeError or
   * ContentDisallowedError.
   */
  async decodeValue(payload: Buffer, loadJson?: LoadJson): Promise<unknown> {
    const data = await this.#decompress(payload);
    return decodeStored(data, contentTypeOf(this.#serializer), this.#accept, undefined, loadJson);
  }

  async #decompress(payload: Buffer): Promise<Buffer> {
    return isCompressed(payload) ? decompressResult(payload, this.#maxBytes) : payload;
  }

  /**
   * Detects the serializer of a stored meta, since tasks can override it and the meta does not name it. A meta is
   * always a map, so its first byte identifies the format.
   */
  #detectSerializer(payload: Buffer): string {
    if (findCustomSerializer(this.#serializer) !== undefined) return this.#serializer;
    const first = payload[0] ?? 0;
    // A pickle starts with 0x80. In msgpack the same byte means an empty map, but a result meta always has fields, so
    // it must be a pickle.
    if (first === 0x80) return 'pickle';
    if ((first & 0xf0) === 0x80 || first === 0xde || first === 0xdf) return 'msgpack';
    // Text that starts with `{` is JSON, and other text may be YAML. If YAML is the configured serializer, it parses
    // JSON too.
    if (first === OPENING_BRACE) return this.#serializer === 'yaml' ? 'yaml' : 'json';
    return this.#serializer === 'json' && this.#accept.has('application/x-yaml') ? 'yaml' : this.#serializer;
  }

  #complete(record: ResultRecord): ResultRecord {
    let complete = record;
    if (!this.#extended && record.extended !== undefined && record.extended.wasStored !== true) {
      const { extended: _, ...rest } = record;
      complete = rest;
    }
    // Set `date_done` here only for a finished task that has none yet, and only if the configured time zone is not UTC.
    // For UTC (`#timeZone` is undefined), `encodeMeta` adds the current time itself.
    if (this.#timeZone === undefined || record.dateDone !== undefined || !READY_STATES.has(record.state))
      return complete;
    const now = this.#now();
    return { ...complete, dateDone: isoformat(now, zoneOffsetMinutes(this.#timeZone, now)) };
  }
}

export interface EncodedPart {
  readonly member: string | Buffer;
  readonly prefix: string | Buffer;
  readonly successPrefix: string | Buffer;
}

/**
 * Checks that the serializer can encode results. `what` names the setting for the error message.
 * @throws ConfigError if the serializer is unknown or cannot encode structured data
 */
export function assertResultSerializer(serializer: string, what: string): void {
  const contentType = contentTypeOf(serializer);
  if (contentType !== undefined && STRUCTURED.has(contentType)) return;
  if (findCustomSerializer(serializer) !== undefined) return;
  // Called only to validate the name: `acceptSet` throws an "unknown serializer" error if no such serializer exists. If
  // it returns, the serializer exists but is unsuitable for results, which the next line reports.
  acceptSet([serializer]);
  throw new ConfigError(`${what} "${serializer}" cannot encode results: use json, yaml, msgpack or pickle`);
}

const OPENING_BRACE = 0x7b;
const STRUCTURED: ReadonlySet<string> = new Set([
  'application/json',
  'application/x-msgpack',
  'application/x-yaml',
  PICKLE_TYPE,
]);

/** Returns the PENDING meta for a task with no stored state. The task is either still waiting or was never sent. */
export function pendingMeta(taskId: string): TaskMeta {
  return {
    taskId,
    status: PENDING,
    result: null,
    traceback: null,
    children: null,
    dateDone: null,
    groupId: null,
    parentId: null,
    extra: {},
  };
}
