/** Encodes and decodes a single column value according to `result_serializer` and `result_accept_content`. */
import type { Config } from '../../config/config.ts';
import { DecodeError } from '../../errors.ts';
import { decompressResult, isCompressed } from '../../protocol/compression/result-compression.ts';
import { loadPickle } from '../../protocol/pickle/read.ts';
import { storableResult, type ResultRecord } from '../../protocol/result-meta.ts';
import { parseUntypedJson } from '../../protocol/serializers/json-parser.ts';
import { plainValue } from '../../protocol/serializers/json.ts';
import {
  acceptSet,
  contentTypeOf,
  decodePayload,
  encodePayload,
  PICKLE_TYPE,
  type EncodedPayload,
} from '../../protocol/serializers/serializers.ts';
import { EXCEPTION_STATES, READY_STATES } from '../../protocol/states.ts';
import { assertResultSerializer } from '../meta-codec.ts';

export class CellCodec {
  readonly serializer: string;
  readonly contentType: string;
  readonly #accept: ReadonlySet<string>;
  readonly #maxBytes: number;

  /** @throws ConfigError if the serializer is unknown or cannot encode results */
  constructor(config: Config) {
    this.serializer = config.resultSerializer;
    assertResultSerializer(this.serializer, 'result_serializer');
    this.contentType = contentTypeOf(this.serializer) ?? this.serializer;
    this.#accept = acceptSet(config.resultAcceptContent ?? config.acceptContent);
    this.#maxBytes = config.celeriacMaxMessageBytes;
  }

  /** @throws EncodeError */
  encode(value: unknown, serializer = this.serializer): EncodedPayload {
    return encodePayload(value, serializer);
  }

  /** @throws EncodeError */
  encodeResult(record: ResultRecord, serializer = this.serializer): EncodedPayload {
    const result = storableResult(record, serializer);
    return encodePayload(serializer === 'json' ? result : plainValue(result), serializer);
  }

  /**
   * Decodes a column value. Rejects with DecodeError or ContentDisallowedError.
   * @param state - the task's state, if the value is its result. Unless it is a ready state, custom JSON types that are
   * not registered in this process stay in their serialized form instead of causing an error.
   */
  async decode(stored: Buffer, contentType: string, state?: string): Promise<unknown> {
    const data = isCompressed(stored) ? await decompressResult(stored, this.#maxBytes) : stored;
    if (contentType === PICKLE_TYPE && this.#accept.has(contentType)) return readPickle(data, state);
    try {
      return decodePayload(data, contentType, null, this.#accept);
    } catch (error) {
      const mayBeUntyped = contentType === 'application/json' && !READY_STATES.has(state ?? '');
      if (!mayBeUntyped || !(error instanceof DecodeError)) throw error;
      return parseUntypedJson(data.toString());
    }
  }
}

export function readPickle(data: Buffer, state = ''): unknown {
  return loadPickle(data, { isException: EXCEPTION_STATES.has(state) });
}
