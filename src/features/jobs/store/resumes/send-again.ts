/** Sends a job's stored message. */
import { hostname } from 'node:os';
import type { CoreApp } from '../../../../client/app.ts';
import { HIDDEN_ARGUMENTS, type SendOptions } from '../../../../client/send.ts';
import type { Config } from '../../../../config/config.ts';
import { anonNodename } from '../../../../protocol/nodename.ts';
import { buildTaskMessage } from '../../../../protocol/task-publish.ts';
import { Tuple } from '../../../../protocol/values/python-repr.ts';
import { saferepr } from '../../../../protocol/values/saferepr.ts';
import type { TaskDefinition } from '../../../../tasks/task.ts';
import { sentArguments, type MessageRecord } from '../format/record.ts';

/**
 * Returns the send options of a task that is registered in this app, as a direct call would apply them. Celery:
 * Task.apply_async.
 */
export function optionsOfTask(app: CoreApp, definition: TaskDefinition | undefined): SendOptions {
  return definition === undefined ? {} : app.sendOptionsOf(definition);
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

export interface SendTimes {
  readonly eta?: Date | null;
  readonly expires?: Date | null;
}

/** Publishes a stored message with the given task id. */
export async function sendAgain(
  app: CoreApp,
  id: string,
  message: MessageRecord,
  { eta = null, expires = null }: SendTimes = {},
): Promise<void> {
  const { config } = app;
  const own = optionsOfTask(app, app.registry.find(message.task));
  const route =
    message.exchange === '' && message.routingKey === ''
      ? app.sender.routed(message.task, { ...own, args: message.args, kwargs: message.kwargs })
      : message.exchange === ''
        ? { queue: message.routingKey }
        : { exchange: message.exchange, routingKey: message.routingKey };
  const sent = sentArguments(message);
  const built = buildTaskMessage({
    id,
    task: message.task,
    ...sent,
    ...shownArguments(config, { ...message, ...sent }),
    headers: message.headers,
    eta,
    expires,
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
    serializer: message.serializer ?? own.serializer ?? config.taskSerializer,
    compression: own.compression ?? config.taskCompression ?? undefined,
  });
}
