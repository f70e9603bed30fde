/**
 * Sends a job's task. The first send goes by task name, like any other task. Later sends use the job's stored message.
 */
import { hostname } from 'node:os';
import type { Celeriac } from '../app/app.ts';
import { HIDDEN_ARGUMENTS, type SendOptions } from '../client/send.ts';
import type { Config } from '../config/config.ts';
import { InputError, ValidationError } from '../errors.ts';
import type { MessageRecord } from '../features/jobs/store/record.ts';
import { anonNodename } from '../protocol/nodename.ts';
import { buildTaskMessage } from '../protocol/task-publish.ts';
import { Tuple } from '../protocol/values/python-repr.ts';
import { saferepr } from '../protocol/values/saferepr.ts';
import { isTooManyArguments } from '../tasks/arguments/binding.ts';
import type { TaskDefinition } from '../tasks/task.ts';

/**
 * Returns the send options of a task that is registered in this app, as a direct call would apply them. Celery:
 * Task.apply_async.
 */
export function optionsOfTask(app: Celeriac, definition: TaskDefinition | undefined): SendOptions {
  return definition === undefined ? {} : app.sendOptionsOf(definition);
}

/**
 * Validates the arguments of a task that is registered in this app.
 * @throws InputError with the path of each problem if they do not match the task's parameters.
 */
export async function checkArguments(
  definition: TaskDefinition | undefined,
  args: readonly unknown[],
  kwargs: Readonly<Record<string, unknown>>,
): Promise<void> {
  if (definition?.options.typing !== true) return;
  try {
    await definition.bind(args, kwargs);
  } catch (error) {
    if (error instanceof ValidationError) {
      const issues = error.issues.map(({ path, message }) => ({
        path: path === '' ? 'kwargs' : `kwargs.${path}`,
        message,
      }));
      throw new InputError(`the arguments do not fit the task ${definition.name}`, issues);
    }
    if (!(error instanceof TypeError)) throw error;
    const path = isTooManyArguments(error) ? 'args' : 'kwargs';
    throw new InputError(error.message, [{ path, message: error.message }]);
  }
}

/**
 * Builds the copy of a task message that is stored with its job, so that the task can be resent later. The queue or
 * exchange is stored only if the caller gave one. Otherwise the task routes are applied again on each send.
 */
export function messageOf(task: string, options: SendOptions): MessageRecord {
  return {
    task,
    args: options.args ?? [],
    kwargs: options.kwargs ?? {},
    callbacks: null,
    errbacks: null,
    chain: null,
    chord: null,
    headers: options.headers ?? {},
    rootId: null,
    parentId: null,
    groupId: options.groupId ?? null,
    groupIndex: options.groupIndex ?? null,
    shadow: options.shadow ?? null,
    timeLimit: options.timeLimit ?? null,
    softTimeLimit: options.softTimeLimit ?? null,
    ignoreResult: options.ignoreResult ?? null,
    stampedHeaders: null,
    stamps: {},
    exchange: options.exchange ?? '',
    routingKey: options.exchange === undefined ? (options.queue ?? '') : (options.routingKey ?? ''),
    priority: options.priority ?? null,
  };
}

/** Returns the texts that logs and monitors show for a call's arguments, as its sender builds them. */
export function shownArguments(
  { celeriacHideArguments, taskReprMaxlevels: levels }: Config,
  {
    args = [],
    kwargs = {},
    argsrepr,
    kwargsrepr,
  }: Pick<Partial<MessageRecord>, 'args' | 'kwargs' | 'argsrepr' | 'kwargsrepr'>,
): { argsrepr: string; kwargsrepr: string } {
  const hidden = celeriacHideArguments ? HIDDEN_ARGUMENTS : undefined;
  return {
    argsrepr: argsrepr ?? hidden?.argsrepr ?? saferepr(new Tuple(args), undefined, levels),
    kwargsrepr: kwargsrepr ?? hidden?.kwargsrepr ?? saferepr(kwargs, undefined, levels),
  };
}

/** Publishes a stored message with the given task id. */
export async function sendAgain(
  app: Celeriac,
  id: string,
  message: MessageRecord,
  eta: Date | null = null,
): Promise<void> {
  const { config } = app;
  const own = optionsOfTask(app, app.registry.find(message.task));
  const route =
    message.exchange === '' && message.routingKey === ''
      ? app.sender.routed(message.task, { ...own, args: message.args, kwargs: message.kwargs })
      : message.exchange === ''
        ? { queue: message.routingKey }
        : { exchange: message.exchange, routingKey: message.routingKey };
  const built = buildTaskMessage({
    id,
    task: message.task,
    args: message.args,
    kwargs: message.kwargs,
    ...shownArguments(config, message),
    headers: message.headers,
    eta,
    rootId: message.rootId,
    parentId: message.parentId,
    groupId: message.groupId,
    groupIndex: message.groupIndex,
    callbacks: message.callbacks,
    errbacks: message.errbacks,
    chain: message.chain,
    chord: message.chord,
    shadow: message.shadow,
    timeLimit: message.timeLimit,
    softTimeLimit: message.softTimeLimit,
    ignoreResult: message.ignoreResult ?? false,
    stampedHeaders: message.stampedHeaders,
    stamps: message.stamps,
    origin: anonNodename(process.pid, hostname()),
  });
  await app.sender.publish(built, {
    ...route,
    ...(message.priority === null ? {} : { priority: message.priority }),
    serializer: own.serializer ?? config.taskSerializer,
    compression: own.compression ?? config.taskCompression ?? undefined,
  });
}
