/** Finds out whether a call needs the `keepOrder` permit or the unique key that its caller keeps while it waits. */
import type { TaskCall } from '../../canvas/canvas-app.ts';
import { appParts, type CoreApp } from '../../client/app.ts';
import type { TaskContext } from '../../tasks/context/context.ts';
import { withPassedHeaders } from '../../tasks/context/passed-headers.ts';
import type { TaskDefinition } from '../../tasks/task.ts';
import { isObjectNotArray } from '../../util/values/objects.ts';
import { admissionKeys } from './keys.ts';
import { permitHolders } from './limits/holders.ts';
import { splitLimitKey, readLimitConfig } from './limits/limit-config.ts';
import { readQueueLimits } from './limits/options.ts';
import { limitKeyOf, rulesOf } from './limits/rules.ts';
import { uniqueReader } from './unique/key.ts';

interface KeyedCall extends Pick<TaskCall, 'args' | 'kwargs'> {
  readonly definition: TaskDefinition;
  readonly headers: Readonly<Record<string, unknown>>;
  readonly queue: () => string;
}

/**
 * Names what the call would wait for forever, or returns undefined unless that is certain. Redis confirms a match,
 * because a handler can change its arguments, and an operator a limit. Other calls take no command.
 */
export async function heldByCaller(task: TaskContext, call: TaskCall): Promise<string | undefined> {
  const app = task.app as CoreApp;
  const { request } = task;
  const own = app.registry.find(task.name);
  const called = app.registry.find(call.task);
  if (own === undefined || called === undefined) return undefined;
  const { configured } = app[appParts];
  const { headers: given, expires = app.sendOptionsOf(called).expires } = call.options;
  // A call that expires does end.
  if (expires != null) return undefined;
  const parent = { ...request, definition: configured.annotate(own), queue: () => request.deliveryInfo.routingKey };
  const child = {
    ...call,
    definition: configured.annotate(called),
    headers: withPassedHeaders(app.config, isObjectNotArray(given) ? given : {}),
    queue: () => app.canvas.queueOf?.(call) ?? '',
  };
  return (await heldKey(app, request.id, parent, child)) ?? heldPermit(app, request.id, parent, child);
}

async function heldKey(app: CoreApp, id: string, parent: KeyedCall, child: KeyedCall): Promise<string | undefined> {
  const { name, options } = parent.definition;
  const { until, onDuplicate = 'skip' } = options.unique ?? {};
  if (name !== child.definition.name || until === 'started' || onDuplicate === 'skip') return undefined;
  const read = uniqueReader(parent.definition, app.config);
  const key = read(child.args, child.kwargs, child.headers);
  if (typeof key !== 'string' || key !== read(parent.args, parent.kwargs, parent.headers)) return undefined;
  const { redis, settings } = app[appParts].broker();
  // The record is in MessagePack, which has the holder's id as plain text.
  const record = await redis.command('HGET', admissionKeys.uniques(settings.keys), key);
  return typeof record === 'string' && record.includes(id) ? 'unique key' : undefined;
}

async function heldPermit(app: CoreApp, id: string, parent: KeyedCall, child: KeyedCall): Promise<string | undefined> {
  // If both the queue and the task set `keepOrder`, the task's limit wins.
  const kept = limitsOf(app, parent).findLast(({ keepsOrder }) => keepsOrder)?.limitKey;
  if (kept === undefined || !limitsOf(app, child).some(({ limitKey }) => limitKey === kept)) return undefined;
  const { redis, settings } = app[appParts].broker();
  const { name } = splitLimitKey(kept);
  const { concurrency } = (await readLimitConfig(redis, settings.keys, name)) ?? {};
  const holders = concurrency === 1 ? (await permitHolders(redis, settings.keys)).get(kept) : undefined;
  return holders?.some(({ taskId }) => taskId === id) === true
    ? `only permit of the keepOrder limit "${decodeURIComponent(name)}"`
    : undefined;
}

function limitsOf({ config }: CoreApp, call: KeyedCall): { limitKey: string; keepsOrder: boolean }[] {
  const queue = call.queue();
  const rules = rulesOf(call.definition, queue, readQueueLimits(config.celeriacQueueLimits).get(queue));
  return rules.flatMap((rule) => {
    const limitKey = limitKeyOf(rule, rule.read?.(call.args, call.kwargs, call.headers));
    return limitKey === null ? [] : { limitKey, keepsOrder: rule.keepsOrder };
  });
}
