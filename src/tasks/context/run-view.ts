/**
 * Gives each run of a `TaskHandler` a `this` that knows the run. One instance serves all runs, and behind a shared queue
 * the async context is that of another run, so `this.request` cannot rely on it.
 */
import { currentTask, findCurrentTask, type TaskContext } from './context.ts';
import { isLate } from './write-guard.ts';
import { hasPrivateMembers } from '../../util/values/private-members.ts';

/** The key under which a view has its run. `TaskHandler` declares it, to ask for views. */
export const OWN_RUN = Symbol.for('celeriac.ownRun');

/** Returns a function that gives `this` for a run. All fields are still read from the instance, and written to it. */
export function viewsOf(instance: object): (context: TaskContext) => object {
  if (!(OWN_RUN in instance) || needsInstance(instance)) return () => instance;
  return (context) =>
    new Proxy(instance, {
      get: (target, key, view): unknown => (key === OWN_RUN ? context : Reflect.get(target, key, view)),
    });
}

/** Returns the run that a handler's `this` belongs to. @throws IllegalStateError outside of a run. */
export function runOf(handler: object): TaskContext {
  const own = Reflect.get(handler, OWN_RUN) as TaskContext | undefined;
  if (own === undefined) return currentTask();
  // A callback that the first run has created, as for a client that all runs share, keeps the view of that run.
  return isLate(own) ? (findCurrentTask() ?? own) : own;
}

/** JavaScript lets no proxy reach a private member. */
function needsInstance(instance: object): boolean {
  for (let type: unknown = instance.constructor; typeof type === 'function'; type = Object.getPrototypeOf(type))
    if (hasPrivateMembers(type)) return true;
  return false;
}
