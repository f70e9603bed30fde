/** Saved groups in Redis. Counterparts: _save_group, _restore_group and _delete_group of celery/backends/base.py, 5.7.0. */
import { DecodeError } from '../../errors.ts';
import type { ResultTuple } from '../../protocol/result-meta.ts';
import type { RedisCommand, RedisPort } from '../../redis/base/port.ts';
import { isPlainObject } from '../../util/values/objects.ts';
import type { Groups } from '../groups.ts';
import type { MetaCodec } from '../meta-codec.ts';
import type { ResultKeys } from './keys.ts';
import { type RetryContext, withRetries } from './retrying-reads.ts';

export interface RedisGroupsOptions {
  readonly redis: RedisPort;
  readonly keys: ResultKeys;
  readonly codec: MetaCodec;
  readonly retryContext: RetryContext;
  /** The retry policy of `save`. A worker must not give up, because that would fail the canvas that it continues. */
  readonly writeRetry: RetryContext['retry'];
  /** TTL of saved groups. 0 means no expiry. */
  readonly expiresSeconds: number;
  /** TTL of saved chord headers. 0 means no expiry. */
  readonly headerExpiresSeconds: number;
}

export class RedisGroups implements Groups {
  readonly #options: RedisGroupsOptions;

  constructor(options: RedisGroupsOptions) {
    this.#options = options;
  }

  async save(groupId: string, tuple: ResultTuple, { isHeader = false } = {}): Promise<void> {
    const { redis, keys, codec, retryContext, writeRetry } = this.#options;
    const expiresSeconds = isHeader ? this.#options.headerExpiresSeconds : this.#options.expiresSeconds;
    const key = keys.group(groupId);
    const value = codec.encodeValue({ result: tuple });
    const store: RedisCommand = expiresSeconds === 0 ? ['SET', key, value] : ['SETEX', key, expiresSeconds, value];
    // Celery's Redis backend also publishes a saved group on the channel named after its key, as it does for a result.
    // Do the same for compatibility.
    await withRetries(`group ${groupId} not stored`, { ...retryContext, retry: writeRetry }, () =>
      redis.transaction([store, ['PUBLISH', key, value]]),
    );
  }

  async restore(groupId: string): Promise<unknown> {
    const { redis, keys, codec, retryContext } = this.#options;
    const key = keys.group(groupId);
    const stored = (await withRetries(`group ${groupId} not read`, retryContext, () =>
      redis.commandBuffers('GET', key),
    )) as Buffer | null;
    if (stored === null) return null;
    const value = await codec.decodeValue(stored);
    if (!isPlainObject(value) || !('result' in value)) throw new DecodeError(`stored group ${groupId} has no result`);
    return value['result'];
  }

  async delete(groupId: string): Promise<void> {
    const { redis, keys, retryContext } = this.#options;
    const key = keys.group(groupId);
    await withRetries(`group ${groupId} not deleted`, retryContext, () => redis.command('DEL', key));
  }
}
