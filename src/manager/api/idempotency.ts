/**
 * Implements the `Idempotency-Key` header, so that retrying a request after a lost response does not create a second
 * job. A key is bound to the caller and the request body. The job id is stored under the key before the job is created.
 * If the process crashes between the two steps, the retry completes the creation with the same id.
 */
import { randomUUID, hash } from 'node:crypto';
import { InputError } from '../../errors.ts';
import { isObjectNotArray } from '../../util/values/objects.ts';
import type { JobStore } from '../../features/jobs/store/access/store.ts';
import type { Principal } from './principal.ts';

const TTL_SECONDS = 86_400;

/** Response header that marks the result as a replay of an earlier request. */
export const REPLAYED = { 'Idempotent-Replayed': 'true' } as const;

const MAX_KEY_LENGTH = 255;

export interface KeyedRequest {
  readonly principal: Principal;
  readonly key: string;
  readonly body: unknown;
  /** Namespace of the key, such as the action and the job id. Equal keys in different scopes are independent. */
  readonly scope?: string;
}

export interface Claim {
  readonly jobId: string;
  /** True if an earlier, identical request had already stored a job id under this idempotency key. */
  readonly isRepeated: boolean;
}

/** @throws InputError if the key is empty or too long. */
export function idempotencyKey({ redis, keys }: JobStore, { principal, key, body, scope = '' }: KeyedRequest) {
  if (key === '' || key.length > MAX_KEY_LENGTH) {
    throw new InputError('the idempotency key cannot be used', [
      { path: 'Idempotency-Key', message: `must have 1 to ${MAX_KEY_LENGTH} characters` },
    ]);
  }
  const owner = hash('sha256', `${principal.role}\0${principal.user}`).slice(0, 16);
  const redisKey = keys.idempotency(owner, hash('sha256', scope + key));
  const text = JSON.stringify(body, (_key, value: unknown) => (typeof value === 'bigint' ? `${value}n` : value));
  const request = hash('sha256', text);

  /**
   * Returns the job id that an earlier request stored under this idempotency key, or null if the key is unused.
   * @throws InputError if the key was used with a different request body.
   */
  async function find(): Promise<string | null> {
    const stored: unknown = JSON.parse(((await redis.command('GET', redisKey)) as string | null) ?? '{}');
    if (!isObjectNotArray(stored) || typeof stored['job_id'] !== 'string') return null;
    if (stored['request'] === request) return stored['job_id'];
    throw new InputError('the idempotency key was used with another request', [
      { path: 'Idempotency-Key', message: 'was used with another request' },
    ]);
  }

  /** Stores a job id. A resume or restart calls this directly, because the id of its job is known only afterwards. */
  function store(jobId: string, ...flags: 'NX'[]): Promise<unknown> {
    return redis.command('SET', redisKey, JSON.stringify({ job_id: jobId, request }), ...flags, 'EX', TTL_SECONDS);
  }

  async function claim(): Promise<Claim> {
    const jobId = randomUUID();
    const earlier = (await store(jobId, 'NX')) === null ? await find() : null;
    return { jobId: earlier ?? jobId, isRepeated: earlier !== null };
  }

  /** Deletes the idempotency key so that it can be reused. Called if the request failed or its job was deleted. */
  const release = (): Promise<unknown> => redis.command('DEL', redisKey);

  return { find, store, claim, release };
}
