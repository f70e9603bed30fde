/** Lets a program call a worker's tasks with checked types, without loading their handlers. Not in Celery. */
import { ConfigError } from '../errors.ts';
import { withOmitted } from '../protocol/omitted.ts';
import { definedLength, hasUndefined } from '../tasks/arguments/defaults.ts';
import type { AnyKwargs } from '../tasks/options/typing.ts';
import { RemoteTask, type RemoteKeywordTask, type RemoteTaskApp } from './remote-task.ts';
import type { SendOptions } from './send.ts';
import type { Task } from './task.ts';

/**
 * Lists a worker's tasks under their registered names. Other programs pass the type of the result to {@link taskClient}.
 * @throws ConfigError if a key differs from the name of its task.
 */
export function taskCatalog<Catalog extends Readonly<Record<string, Pick<Task, 'name'>>>>(tasks: Catalog): Catalog {
  for (const [key, { name }] of Object.entries(tasks))
    if (key !== name)
      throw new ConfigError(`taskCatalog: task "${name}" is listed as "${key}"; use its name as the key`);
  return tasks;
}

/** The handle that a client returns for a task. A task with a schema takes its input as `kwargs`. */
export type ClientHandle<Of> =
  Of extends Task<infer Args, infer Result, infer Kwargs>
    ? [string, AnyKwargs] extends [keyof Kwargs, Required<Kwargs>]
      ? RemoteTask<Args, Result>
      : RemoteKeywordTask<[], Result, Extract<Args[0], AnyKwargs>>
    : never;

/** Returns the handle for a task of the catalog. The options apply to each call of that handle. */
export type TaskClient<Catalog> = <Name extends keyof Catalog & string>(
  name: Name,
  options?: SendOptions,
) => ClientHandle<Catalog[Name]>;

/**
 * Returns a client for the tasks of a {@link taskCatalog}, of which it needs only the type:
 * `taskClient<typeof catalog>(app)('mails.send').delay('ada@example.org')`. It cannot see the tasks' own options, such as
 * `queue`, so route them with `task_routes`.
 */
export function taskClient<Catalog>(app: RemoteTaskApp): TaskClient<Catalog> {
  const client = (name: string, options: SendOptions = {}): unknown =>
    new RemoteTask(name, app, options, omitUndefined);
  return client as TaskClient<Catalog>;
}

/** Leaves trailing `undefined` out of the body, so that a worker in Python uses its defaults too. */
function omitUndefined<Call extends SendOptions>(call: Call): Call {
  if (!hasUndefined(call.args)) return call;
  const length = definedLength(call.args);
  const absent = [...call.args.slice(length).keys()];
  return { ...call, args: call.args.slice(0, length), headers: withOmitted(call.headers, absent) };
}
