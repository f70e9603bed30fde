/** Calls a batch's handler once, and gives each member its own result. */
import { types } from 'node:util';
import { describe } from '../../tasks/options/row.ts';
import type { TaskRequest } from '../../tasks/outcome/request.ts';
import type { BatchContext } from './typing.ts';

export type BatchHandler = (items: unknown[], batch: BatchContext) => unknown;

export interface BatchTask {
  readonly name: string;
  readonly size: number;
  readonly waitSeconds: number;
  readonly handler: BatchHandler;
}

/** A run that awaits the shared call. */
export interface Member {
  readonly item: unknown;
  readonly request: TaskRequest;
  readonly signal: AbortSignal;
  readonly resolve: (value: unknown) => void;
  readonly reject: (error: unknown) => void;
}

/** Never rejects. @param members - none of their signals is aborted yet */
export async function callBatch({ name, handler }: BatchTask, members: readonly Member[]): Promise<void> {
  const controller = new AbortController();
  const { signal } = controller;
  const onAbort = (): void => {
    if (members.every((member) => member.signal.aborted)) controller.abort(members[0]?.signal.reason);
  };
  // The members may have been aborted for different reasons.
  const fail = (member: Member, error: unknown): void =>
    member.reject(signal.aborted && error === signal.reason ? member.signal.reason : error);
  for (const member of members) member.signal.addEventListener('abort', onAbort);
  try {
    const items = members.map(({ item }) => item);
    const returned = await handler(items, { signal, requests: members.map(({ request }) => request) });
    const settling = readResults(name, returned, members.length).map(async (promised, i) => {
      const member = members[i] as Member;
      try {
        const result = await promised;
        if (result instanceof Error || types.isNativeError(result)) fail(member, result);
        else member.resolve(result);
      } catch (error) {
        fail(member, error);
      }
    });
    await Promise.all(settling);
  } catch (error) {
    for (const member of members) fail(member, error);
  } finally {
    for (const member of members) member.signal.removeEventListener('abort', onAbort);
  }
}

/** @throws TypeError if it is unknown which result belongs to which item. */
function readResults(name: string, returned: unknown, count: number): unknown[] {
  if (returned === undefined) return Array.from({ length: count });
  // The copy has no holes, which `map` would skip.
  if (Array.isArray(returned) && returned.length === count) return Array.from<unknown>(returned);
  const found = Array.isArray(returned) ? `a list of ${returned.length}` : describe(returned);
  throw new TypeError(
    `task "${name}" must return nothing, or a list with one result for each item: it got ${count}, and returned ${found}`,
  );
}
