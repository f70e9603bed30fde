/** The calls that a job's steps have open. A job owns them, except those that it has only joined. */
import { loads } from '../../../../protocol/serializers/json.ts';
import { tryOr } from '../../../../util/values/try-or.ts';
import { NOTE_PREFIXES, RESULT_PREFIX, type ChildCall, type JournalStore } from '../format/journal-fields.ts';
import { nullIfCorrupt } from '../format/record.ts';
import type { StoredJob } from './stored-job.ts';

export type Revoke = (ids: string[], options?: { readonly terminate: boolean }) => Promise<unknown>;

interface Jobs {
  read(ids: readonly string[]): Promise<StoredJob[]>;
  cancel(id: string): Promise<void>;
}

const SCAN_COUNT = 1000;
/** Matches the notes `calls` and `former`, so that one scan finds both. */
const CALL_NOTES = 'celeriac:[cf][ao][lr][lm]*';

export async function openCalls(store: JournalStore, id: string): Promise<ChildCall[]> {
  return (await unfinishedCalls(store, id)).open;
}

/** Returns the ids of the open calls, and of the failed ones that their steps would adopt or resume when they start again. */
export async function neededCalls(store: JournalStore, id: string): Promise<Record<'open' | 'failed', string[]>> {
  const { open, failed } = await unfinishedCalls(store, id);
  return { open: open.map((call) => call.id), failed: failed.map((call) => call.id) };
}

async function unfinishedCalls(
  { redis, keys }: JournalStore,
  id: string,
): Promise<Record<'open' | 'failed', ChildCall[]>> {
  const hash = keys.results(id);
  const found = { open: [] as ChildCall[], failed: [] as ChildCall[] };
  let cursor = '0';
  do {
    const page = await redis
      .command('HSCAN', hash, cursor, 'MATCH', CALL_NOTES, 'COUNT', SCAN_COUNT)
      .catch(nullIfCorrupt);
    const [next, flat] = (page ?? ['0', []]) as [string, string[]];
    const steps = flat.flatMap((field, i) => {
      const note =
        i % 2 === 0 ? (['calls', 'former'] as const).find((each) => field.startsWith(NOTE_PREFIXES[each])) : undefined;
      if (note === undefined) return [];
      const call = lastCall(note === 'calls' ? (flat[i + 1] as string) : `[${flat[i + 1]}]`);
      const list = note === 'calls' ? found.open : found.failed;
      return call === undefined || call.failure !== undefined
        ? []
        : [{ name: field.slice(NOTE_PREFIXES[note].length), call, list }];
    });
    const areFinished =
      steps.length === 0 ? [] : await redis.pipeline(steps.map(({ name }) => ['HEXISTS', hash, RESULT_PREFIX + name]));
    for (const [i, { call, list }] of steps.entries()) if (areFinished[i] !== 1) list.push(call);
    cursor = next;
  } while (cursor !== '0');
  return found;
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

/** The job's next run reports a damaged journal. */
function lastCall(text: string): ChildCall | undefined {
  const call = tryOr(() => (loads(text) as ChildCall[]).at(-1), undefined);
  return typeof call?.id === 'string' ? call : undefined;
}
