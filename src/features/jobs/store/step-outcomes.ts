/** Reads the outcome of one step from a job's journal, for display. A damaged one counts as missing. */
import { RedisReplyError } from '../../../errors.ts';
import { loads } from '../../../protocol/serializers/json.ts';
import type { RedisPort } from '../../../redis/base/port.ts';
import { NOTE_PREFIXES, RESULT_PREFIX, VALUE_PREFIX, type ChildCall } from './journal-fields.ts';
import type { JobKeys } from './keys.ts';

interface Store {
  readonly redis: RedisPort;
  readonly keys: JobKeys;
}

/** Returns the result of a finished step, or else the value that was sent under its name. */
export function readStepResult(store: Store, id: string, name: string): Promise<unknown> {
  return readFirst(store, id, [RESULT_PREFIX + name, VALUE_PREFIX + name]);
}

/** Returns the outcome of a step's call that has failed. One that has timed out has none. */
export async function readChildFailure(
  store: Store,
  id: string,
  name: string,
  childId: string,
): Promise<Exclude<ChildCall['failure'], 'timeout'>> {
  const calls = await readFirst(store, id, [NOTE_PREFIXES.calls + name]);
  const failure = Array.isArray(calls)
    ? (calls as (ChildCall | null)[]).findLast((call) => call?.id === childId)?.failure
    : undefined;
  return failure === 'timeout' ? undefined : failure;
}

async function readFirst({ redis, keys }: Store, id: string, fields: readonly string[]): Promise<unknown> {
  const texts = await redis.command('HMGET', keys.results(id), ...fields).catch((error: unknown) => {
    if (error instanceof RedisReplyError && error.reply === 'WRONGTYPE') return [];
    throw error;
  });
  try {
    return loads((texts as (string | null)[]).find((text) => text !== null) ?? '');
  } catch {
    return undefined; // Also for the empty text of a step that has returned nothing.
  }
}
