/** The calls that a job's steps have open. A job owns them, except those that it has only joined. */
import { RedisReplyError } from '../../../errors.ts';
import { loads } from '../../../protocol/serializers/json.ts';
import type { RedisPort } from '../../../redis/base/port.ts';
import { NOTE_PREFIXES, RESULT_PREFIX, type ChildCall } from './journal-fields.ts';
import type { JobKeys } from './keys.ts';
import type { StoredJob } from './stored-job.ts';

export type Revoke = (ids: string[], options?: { readonly terminate: boolean }) => Promise<unknown>;

interface Jobs {
  read(ids: readonly string[]): Promise<StoredJob[]>;
  cancel(id: string): Promise<void>;
}

const SCAN_COUNT = 1000;

export async function openCalls(
  { redis, keys }: { readonly redis: RedisPort; readonly keys: JobKeys },
  id: string,
): Promise<ChildCall[]> {
  const [hash, prefix, open] = [keys.results(id), NOTE_PREFIXES.calls, [] as ChildCall[]];
  let cursor = '0';
  do {
    const page = await redis.command('HSCAN', hash, cursor, 'MATCH', `${prefix}*`, 'COUNT', SCAN_COUNT).catch(noHash);
    const [next, flat] = page as [string, string[]];
    const steps = flat.flatMap((field, i) => {
      const call = i % 2 === 0 ? lastCall(flat[i + 1] as string) : undefined;
      return call === undefined || call.failure !== undefined ? [] : [{ name: field.slice(prefix.length), call }];
    });
    const areFinished =
      steps.length === 0 ? [] : await redis.pipeline(steps.map(({ name }) => ['HEXISTS', hash, RESULT_PREFIX + name]));
    open.push(...steps.flatMap(({ call }, i) => (areFinished[i] === 1 ? [] : call)));
    cursor = next;
  } while (cursor !== '0');
  return open;
}

/** Returns the calls whose outcome a step would still take: the open ones, and the failed ones that no later call has replaced. */
export function awaitedCalls(fields: Readonly<Record<string, string>>): string[] {
  return Object.entries(fields).flatMap(([field, text]) => {
    const prefix = [NOTE_PREFIXES.calls, NOTE_PREFIXES.former].find((each) => field.startsWith(each));
    const name = field.slice(prefix?.length);
    if (prefix === undefined || RESULT_PREFIX + name in fields) return [];
    const call = lastCall(fields[NOTE_PREFIXES.calls + name] ?? '[]') ?? lastCall(`[${text}]`);
    return call === undefined ? [] : [call.id];
  });
}

/**
 * Revokes calls, and cancels those that are jobs. Their workers then cancel their children in turn. A plain task that has
 * started runs on, because it has no point at which it can safely stop.
 *
 * @param jobs - null unless the result backend is Redis
 */
export async function cancelCalls(jobs: Jobs | null, revoke: Revoke, ids: readonly string[]): Promise<void> {
  if (ids.length === 0) return;
  // A job that is registered after the read below then cannot start.
  await revoke([...ids]);
  const cancelled = new Set<string>();
  for (let next = ids; jobs !== null && next.length > 0;) {
    const unfinished = (await jobs.read(next)).filter(({ record }) => record !== null && !record.hasEnded);
    await Promise.all(unfinished.map(({ id }) => jobs.cancel(id)));
    for (const { id } of unfinished) cancelled.add(id);
    // A cancelled job can no longer be resumed, so this read has its final successor.
    const resumed = await jobs.read(unfinished.map(({ id }) => id));
    next = resumed.flatMap(({ record }) => record?.resumedAs ?? []).filter((id) => !cancelled.has(id));
  }
  if (cancelled.size > 0) await revoke([...cancelled], { terminate: true });
}

function lastCall(text: string): ChildCall | undefined {
  try {
    const call = (loads(text) as ChildCall[]).at(-1);
    return typeof call?.id === 'string' ? call : undefined;
  } catch {
    return undefined; // The job's next run reports a damaged journal.
  }
}

function noHash(error: unknown): [string, string[]] {
  if (error instanceof RedisReplyError && error.reply === 'WRONGTYPE') return ['0', []];
  throw error;
}
