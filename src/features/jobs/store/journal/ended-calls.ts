/** Finds the calls that have ended among very many, most of which have not. */
import type { Backend } from '../../../../backend/backend.ts';
import type { SuspendedMessages } from '../../../../broker/places/suspended.ts';
import { READY_STATES } from '../../../../protocol/states.ts';

/** Celery and celeriac both begin a JSON meta with its state. */
const LEADING_STATE = /^\{"status": ?"(\w+)"/u;
const LEADING_BYTES = 64;
const CHUNK = 500;

/** Yields, for each page of a queue's parked messages, the fields of those that await a call that has ended. */
export async function* fieldsWithEndedCalls(
  messages: SuspendedMessages,
  backend: Backend,
  queue: string,
): AsyncGenerator<string[]> {
  for await (const page of messages.awaiting(queue)) {
    const awaited = page.flatMap(({ ids }) => ids);
    const ended = await endedAmong(backend, awaited);
    yield page.flatMap((message) => (message.ids.some((id) => ended.has(id)) ? message.field : []));
  }
}

/** A call whose meta cannot be read counts as ended, so that its parent reports the error. */
export async function endedAmong(backend: Backend, ids: readonly string[]): Promise<Set<string>> {
  const candidates: string[] = [];
  for (let from = 0; from < ids.length; from += CHUNK)
    candidates.push(...(await withoutOpen(backend, ids.slice(from, from + CHUNK))));
  const metas = candidates.length === 0 ? [] : await backend.fetchMany(candidates);
  return new Set(candidates.filter((_, i) => metas[i] instanceof Error || READY_STATES.has(metas[i]?.status ?? '')));
}

/** Leaves out the calls that are evidently open, without the cost of decoding their metas. */
async function withoutOpen({ redis, metas }: Backend, ids: readonly string[]): Promise<readonly string[]> {
  if (redis === null) return ids;
  const stored = (await redis.commandBuffers('MGET', ...ids.map(metas.key))) as (Buffer | null)[];
  return ids.filter((_, i) => {
    const head = stored[i]?.toString('latin1', 0, LEADING_BYTES);
    const state = head === undefined ? undefined : LEADING_STATE.exec(head)?.[1];
    return head !== undefined && (state === undefined || READY_STATES.has(state));
  });
}
