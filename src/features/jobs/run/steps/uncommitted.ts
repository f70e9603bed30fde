/** Keeps work from being stored as finished while the transaction that holds it can still be rolled back. */
import { IllegalStateError } from '../../../../errors.ts';
import type { TaskContext } from '../../../../tasks/context/context.ts';
import type { OpenResource } from '../../../../tasks/context/resources.ts';
import { withoutAutoretry } from '../../../../tasks/retry.ts';
import { globalSingleton } from '../../../../util/values/global-singleton.ts';
import type { Block } from '../tree/block.ts';
import { interrupting } from './refusals.ts';

type Ending = 'commit' | 'rollback';
type Session = Record<Ending, () => unknown>;

/** For each session of a DatabaseTask, how it has last ended a transaction. Null if progress has been stored since. */
const sessions = globalSingleton('databaseSessions', () => new WeakMap<object, Ending | null>());

/** Observes the commits and rollbacks that a handler makes itself. */
export function watchSession<Db extends Session>(session: Db): Db {
  // A pool may hand out the same session again.
  for (const ending of sessions.has(session) ? [] : (['commit', 'rollback'] as const)) {
    const note = <Value>(value: Value): Value => (sessions.set(session, ending), value);
    const apply = (method: () => unknown, self: unknown, args: []): unknown => {
      const done = Reflect.apply(method, self, args) as Partial<PromiseLike<unknown>> | undefined;
      return typeof done?.then === 'function' ? Promise.resolve(done).then(note) : note(done);
    };
    Reflect.set(session, ending, new Proxy(session[ending], { apply }));
  }
  sessions.set(session, null);
  return session;
}

/**
 * Call this before the function of a step or item. If an open resource will keep its end from being stored, this throws
 * before the function has had any effect.
 */
export function refuseStart(task: TaskContext, block: Block): void {
  const open = uncommitted(task).find(({ handle }) => !sessions.has(handle as object));
  if (open !== undefined) throw interrupting(block, refusal(nameOf(block), open));
}

/**
 * Call this before a step or item is stored as finished. Its code must have ended the transaction. A rollback counts
 * too, because it has undone only the work of that step or item.
 */
export function beforeFinish(task: TaskContext, block: Block): Promise<unknown> | undefined {
  const open = uncommitted(task);
  if (open.length === 0) return undefined;
  refuseStart(task, block);
  return Promise.all(
    open.map(async (each) => {
      const session = each.handle as Session;
      if (sessions.get(session) === null) {
        if (!block.hasParts) throw interrupting(block, refusal(nameOf(block), each));
        // The block's inner steps and items have committed their own work. Whether its code has written more since is
        // not known, so this commits instead of refusing.
        await session.commit();
      }
      sessions.set(session, null);
    }),
  );
}

/** Call this before the handler's position is saved. */
export function beforePosition(task: TaskContext): void {
  for (const open of uncommitted(task)) {
    if (sessions.get(open.handle as object) !== 'commit') throw refusal('the checkpoint', open);
    sessions.set(open.handle as object, null);
  }
}

function uncommitted(task: TaskContext): readonly OpenResource[] {
  // A direct call has no next run.
  return task.resources === undefined || task.request.calledDirectly ? [] : task.resources.uncommitted;
}

function nameOf({ kind, path }: Block): string {
  return kind === 'step' ? `step ${path}` : 'an item';
}

function refusal(what: string, { resource: { name = 'a resource' }, handle }: OpenResource): Error {
  const cure = sessions.has(handle as object)
    ? 'Call its commit() at the end of each step or item, and before each save'
    : 'Begin and commit a transaction inside each step or item instead';
  return withoutAutoretry(
    new IllegalStateError(
      `${what} cannot be stored while ${name} is not committed, because a rollback would lose that work for good. ${cure}. If it only reads, or commits by itself, set allowCheckpoints`,
    ),
  );
}
