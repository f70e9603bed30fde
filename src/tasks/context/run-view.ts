/**
 * Gives each run of a `TaskHandler` a *view*: a proxy of the instance that knows the run, and serves as its `this`. One
 * instance serves all runs. If a queue shared by several runs calls a method, the async context is that of another run,
 * so `this.request` would be the wrong request if it relied on that context.
 *
 * A class with private members cannot use a proxy, and an arrow function in a field is bound to the instance. Both have
 * only the async context, which could be another tenant's, so an app with tenants refuses them.
 */
import { isDeepStrictEqual } from 'node:util';
import { ConfigError, IllegalStateError } from '../../errors.ts';
import { scopeOf, type ScopeConfig } from '../../protocol/scope.ts';
import { globalSingleton } from '../../util/values/global-singleton.ts';
import { codeOf, hasPrivateMembers } from '../../util/values/private-members.ts';
import { currentTask, findCurrentTask, type TaskContext } from './context.ts';
import { headerConfigOf } from './passed-headers.ts';
import { isLate } from './write-guard.ts';

/** The key under which a view has its run. `TaskHandler` declares it, to ask for views. */
export const OWN_RUN = Symbol.for('celeriac.ownRun');

/**
 * The runs that have stored the first object in a field, as in `this.client ??= connect(() => this.request)`. That
 * object may keep the run's view, and other runs may then use it.
 */
const sharingRuns = globalSingleton('sharingRuns', () => new WeakSet<TaskContext>());

const NO_TENANT = 'cannot tell which run it serves, so with celeriac_scope_headers it could act for another tenant';

/** Returns a function that gives `this` for a run. All fields are still read from the instance, and written to it. */
export function viewsOf(instance: object): (context: TaskContext) => object {
  if (!(OWN_RUN in instance) || needsInstance(instance)) return () => instance;
  return (context) =>
    new Proxy(instance, {
      get: (target, key, view): unknown => (key === OWN_RUN ? context : Reflect.get(target, key, view)),
      set: (target, key, value: unknown, view: object): boolean => {
        const isFirst = Object.getOwnPropertyDescriptor(target, key)?.value == null;
        if (isFirst && Object(value) === value) sharingRuns.add(context);
        return Reflect.set(target, key, value, view);
      },
    });
}

/** @throws ConfigError if the app has tenants, and the handler's class or one of its fields can get no view. */
export function checkViews(taskName: string, instance: object | null, config: ScopeConfig): void {
  if (instance === null || !(OWN_RUN in instance) || config.celeriacScopeHeaders.length === 0) return;
  if (needsInstance(instance))
    throw new ConfigError(
      `task "${taskName}": a TaskHandler with #private members, or with data in a WeakMap, ${NO_TENANT}. Use fields with plain names, as with TypeScript's private`,
    );
  const field = Object.keys(instance).find((name) => isArrowOnRun(instance, name));
  if (field !== undefined)
    throw new ConfigError(
      `task "${taskName}": the arrow function in the field ${field} ${NO_TENANT}. Make it a method`,
    );
}

/**
 * Returns the run that a handler's `this` belongs to.
 * @throws IllegalStateError outside of a run, or if the app has tenants and the run cannot be known.
 */
export function runOf(handler: object): TaskContext {
  const own = Reflect.get(handler, OWN_RUN) as TaskContext | undefined;
  if (own !== undefined) return runOfView(own);
  const current = currentTask();
  if (headerConfigOf(current.app).celeriacScopeHeaders.length === 0) return current;
  throw new IllegalStateError(
    `task "${current.name}": the instance that all runs share ${NO_TENANT}. ` +
      'Call this code as a method, from run or a hook: not from an arrow function in a field, or one that the constructor has bound',
  );
}

/**
 * A view can be read in the async context of another run, in two ways that look the same. Behind a shared queue, the view is
 * right. In a callback that one run has created for all, the context is. So if their tenants differ, neither is chosen.
 */
function runOfView(own: TaskContext): TaskContext {
  const current = findCurrentTask() ?? own;
  if (current === own || (isLate(current) && !isLate(own))) return own;
  if (isDeepStrictEqual(scopeOfRun(own), scopeOfRun(current)))
    return isLate(own) || sharingRuns.has(own) ? current : own;
  throw new IllegalStateError(
    `task "${own.name}": this was read in the async context of another run, and ${NO_TENANT}. ` +
      'Bind each function for a shared queue with AsyncResource.bind(). In a callback that all runs share, also use currentTask()',
  );
}

function scopeOfRun({ app, request }: TaskContext): unknown {
  return scopeOf(headerConfigOf(app), request.headers);
}

/** JavaScript lets no proxy reach a private member. */
function needsInstance(instance: object): boolean {
  for (let type: unknown = instance.constructor; typeof type === 'function'; type = Object.getPrototypeOf(type))
    if (hasPrivateMembers(type)) return true;
  return false;
}

/** Returns true if a field has an arrow function that reads a member of the run, as in `this.request`. */
function isArrowOnRun(instance: object, field: string): boolean {
  const value: unknown = Object.getOwnPropertyDescriptor(instance, field)?.value;
  if (typeof value !== 'function') return false;
  const code = codeOf(Function.prototype.toString.call(value));
  if (!/^(?:async)?(?:\(|[\w$]+=>)/u.test(code)) return false;
  return [...code.matchAll(/this\.(\w+)/gu)].some(([, name = '']) => isMemberOfRun(instance, name));
}

/** The members of the run are those that `TaskHandler` itself declares, unless the subclass has one of that name. */
function isMemberOfRun(instance: object, name: string): boolean {
  let owner: object | null = instance;
  while (owner !== null && !Object.hasOwn(owner, name)) owner = Object.getPrototypeOf(owner) as object | null;
  return name !== 'constructor' && owner !== null && Object.hasOwn(owner, OWN_RUN);
}
