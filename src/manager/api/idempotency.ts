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

/** The Redis key that stores the job id for an idempotency key, and the hash of the request body. */
interface KeyLocation {
  readonly redisKey: string;
  readonly request: string;
}

export interface Claim {
  readonly redisKey: string;
  readonly jobId: string;
  /** True if an earlier, identical request had already stored a job id under this idempotency key. */
  readonly isRepeated: boolean;
}

/**
 * Returns the job id that an earlier request stored under this idempotency key, or null if the key is unused.
 * @throws InputError if the key was used with a different request body.
 */
export async function findClaim(store: JobStore, keyed: KeyedRequest): Promise<Claim | null> {
  const location = locateKey(store, keyed);
  const jobId = await readJobId(store, location);
  return jobId === null ? null : { redisKey: location.redisKey, jobId, isRepeated: true };
}

export async function claimKey(store: JobStore, keyed: KeyedRequest): Promise<Claim> {
  const location = locateKey(store, keyed);
  const { redisKey, request } = location;
  const jobId = randomUUID();
  const text = JSON.stringify({ job_id: jobId, request });
  const isFirst = (await store.redis.command('SET', redisKey, text, 'NX', 'EX', TTL_SECONDS)) !== null;
  const earlier = isFirst ? null : await readJobId(store, location);
  return { redisKey, jobId: earlier ?? jobId, isRepeated: earlier !== null };
}

/**
 * Stores a job id under the idempotency key. Used when a job is resumed or restarted. Both create a new job, whose id
 * is known only after it has been created.
 */
export async function storeKey(store: JobStore, keyed: KeyedRequest, jobId: string): Promise<void> {
  const { redisKey, request } = locateKey(store, keyed);
  await store.redis.command('SET', redisKey, JSON.stringify({ job_id: jobId, request }), 'EX', TTL_SECONDS);
}

/** Deletes the idempotency key so that it can be reused. Called if the request failed or its job was deleted. */
export async function releaseKey(store: JobStore, { redisKey }: Claim): Promise<void> {
  await store.redis.command('DEL', redisKey);
}

function locateKey(store: JobStore, { principal, key, body, scope = '' }: KeyedRequest): KeyLocation {
  if (key === '' || key.length > MAX_KEY_LENGTH) {
    throw new InputError('the idempotency key cannot be used', [
      { path: 'Idempotency-Key', message: `must have 1 to ${MAX_KEY_LENGTH} characters` },
    ]);
  }
  const owner = hash('sha256', `${principal.role}\0${principal.user}`).slice(0, 16);
  const text = JSON.stringify(body, (_key, value: unknown) => (typeof value === 'bigint' ? `${value}n` : value));
  return { redisKey: store.keys.idempotency(owner, hash('sha256', scope + key)), request: hash('sha256', text) };
}

async function readJobId(store: JobStore, { redisKey, request }: KeyLocation): Promise<string | null> {
  const stored: unknown = JSON.parse(((await store.redis.command('GET', redisKey)) as string | null) ?? '{}');
  if (!isObjectNotArray(stored) || typeof stored['job_id'] !== 'string') return null;
  if (stored['request'] === request) return stored['job_id'];
  throw new InputError('the idempotency key was used with another request', [
    { path: 'Idempotency-Key', message: 'was used with another request' },
  ]);
}
