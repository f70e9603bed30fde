/** Encodes and decodes a single column value according to `result_serializer` and `result_accept_content`. */
import type { Config } from '../../config/config.ts';
import { DecodeError } from '../../errors.ts';
import { decompressResult, isCompressed } from '../../protocol/compression/result-compression.ts';
import { storableResult, type ResultRecord } from '../../protocol/result-meta.ts';
import { parseUntypedJson } from '../../protocol/serializers/json-parser.ts';
import { plainValue, type LoadJson } from '../../protocol/serializers/json.ts';
import {
  acceptSet,
  contentTypeOf,
  decodeStored,
  encodePayload,
  type EncodedPayload,
} from '../../protocol/serializers/serializers.ts';
import { PENDING, READY_STATES } from '../../protocol/states.ts';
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
   * @param state - the task's state, if the value is its result. Unless it is a ready state, a type that this process
   * does not know causes no error: in JSON it stays in its serialized form, and in a pickle it becomes a placeholder.
   */
  async decode(stored: Buffer, contentType: string, state: string = PENDING, loadJson?: LoadJson): Promise<unknown> {
    const data = isCompressed(stored) ? await decompressResult(stored, this.#maxBytes) : stored;
    try {
      return decodeStored(data, contentType, this.#accept, state, loadJson);
    } catch (error) {
      const mayBeUntyped = contentType === 'application/json' && !READY_STATES.has(state);
      if (!mayBeUntyped || !(error instanceof DecodeError)) throw error;
      return parseUntypedJson(data.toString());
    }
  }
}
