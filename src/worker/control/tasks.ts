/**
 * Remote control commands that list the worker's active, reserved, scheduled and registered tasks. Counterpart:
 * celery/worker/control.py, 5.6.3.
 */
import { pyStr } from '../../protocol/exceptions.ts';
import { followersOf } from '../../protocol/followers.ts';
import { idString } from '../../protocol/typed-ids.ts';
import type { Config } from '../../config/config.ts';
import { OBSTACLE_ATTRIBUTE, type Obstacle } from '../../client/control/obstacles.ts';
import { relationTo } from '../../canvas/unsent-ids.ts';
import type { ErrorKind } from '../../tasks/outcome/failure.ts';
import type { Transit } from '../consumer/transit.ts';
import type { Request } from '../request/request.ts';
import type { TaskType } from '../request/task-type.ts';
import { command, isTruthy, ANY_KWARGS, type CommandTable } from './command.ts';
import { itemsOf, keysOf } from './python-types.ts';
import { requestInfo } from './request-info.ts';
import type { DeferredTasks } from './scheduled.ts';
import { isBuiltinTask } from '../../protocol/builtin-tasks.ts';
import type { Uses } from '../gates/components.ts';

export interface TaskCommandPorts extends Uses<'state' | 'rateLimits' | 'pool' | 'types' | 'config'> {
  readonly deferred: DeferredTasks;
  readonly transit: Pick<Transit, 'catchUp'>;
}

export function taskCommands(ports: TaskCommandPorts): CommandTable {
  const { state, rateLimits, types, deferred, transit } = ports;
  const waiting = (): Request[] => [...state.starting, ...state.reserved, ...rateLimits.waiting()];
  const active = command('active', ['safe?', ANY_KWARGS], ({ safe }) =>
    [...state.active].map((request) => requestInfo(request, isTruthy(safe))),
  );
  const reserved = command('reserved', [ANY_KWARGS], async () => {
    await transit.catchUp();
    return waiting().map((request) => requestInfo(request));
  });
  const schedule = command('scheduled', [ANY_KWARGS], async () => {
    await transit.catchUp();
    return (await deferred.scheduled()).map(({ reply }) => reply);
  });
  const registered = command(
    'registered',
    ['taskinfoitems?', 'builtins?', ANY_KWARGS],
    ({ taskinfoitems, builtins }) => {
      // `taskinfoitems` lists the task attributes to show. Accept a single string as one attribute name, whereas Celery
      // would treat each character as one.
      const requested = typeof taskinfoitems === 'string' ? [taskinfoitems] : taskinfoitems;
      const given = isTruthy(taskinfoitems) ? itemsOf(requested) : DEFAULT_ITEMS;
      const items = given.filter((item): item is string => typeof item === 'string' && !item.startsWith('_'));
      return [...types.values()]
        .filter(({ definition }) => isTruthy(builtins) || !isBuiltinTask(definition.name))
        .map((type) => describe(type, items, ports))
        .sort();
    },
  );
  return {
    active,
    dump_active: active,
    reserved,
    dump_reserved: reserved,
    scheduled: schedule,
    dump_schedule: schedule,
    registered,
    dump_tasks: registered,
    query_task: command(
      'query_task',
      ['ids', ANY_KWARGS],
      async ({ ids, celeriac_related: isForWhy, celeriac_local: local }) => {
        // A task id may be a string or a UUID object. Convert the requested ids to strings, so that either form finds the
        // task. Celery matches only the same type, and cannot encode a reply that contains a UUID.
        const wanted = new Set(keysOf(ids).map(idString));
        if (isTruthy(isForWhy)) {
          const id = String([...wanted][0]);
          return new Map([
            ...related(id, 'reserved', [...state.starting, ...state.reserved], { awaits_token: false }),
            ...related(id, 'reserved', rateLimits.waiting(), { awaits_token: true }),
            ...related(id, 'active', state.active),
          ]);
        }
        await transit.catchUp();
        // The operations need neither the messages in Redis nor the arguments, of which one may fail the whole reply.
        const isLocal = isTruthy(local);
        const found = new Map<unknown, unknown>();
        for (const request of waiting())
          if (wanted.has(request.id)) found.set(request.id, ['reserved', requestInfo(request, isLocal)]);
        for (const request of state.active)
          if (wanted.has(request.id)) found.set(request.id, ['active', requestInfo(request, isLocal)]);
        // Look up the remaining ids among the messages that wait in Redis. Report a task that waits for its ETA
        // (`parked`) as `scheduled`, a state that Celery 5.7 added to this reply. Report one that waits for a limit as
        // `reserved`.
        const missing = [...wanted].filter((id): id is string => typeof id === 'string' && !found.has(id));
        for (const { id, place, reply } of isLocal || missing.length === 0 ? [] : await deferred.find(missing))
          found.set(id, [place === 'parked' ? 'scheduled' : 'reserved', reply.request]);
        return new Map([...wanted].filter((id) => found.has(id)).map((id) => [id, found.get(id)]));
      },
    ),
  };
}

/** Maximum number of later tasks that a reply lists for each request. */
const MAX_FOLLOWERS = 100;

/**
 * Returns the requests that `celeriac why` needs for an id: the task itself, the members of a group with that id, and
 * the tasks that will send it later.
 */
function related(id: string, state: string, requests: Iterable<Request>, extra: object = {}): [string, unknown][] {
  return [...requests].flatMap<[string, unknown]>((request) => {
    const { group } = request.headers;
    const relation = request.id === id ? null : relationTo(id, request.body.embed);
    if (request.id !== id && group !== id && relation === null) return [];
    const followers = followersOf(request.id, group, request.body.embed, MAX_FOLLOWERS);
    return [[request.id, [state, { ...requestInfo(request, true), group, relation, followers, ...extra }]]];
  });
}

/** The task attributes that `inspect registered` shows by default. Same as Celery's DEFAULT_TASK_INFO_ITEMS. */
const DEFAULT_ITEMS = ['exchange', 'routing_key', 'rate_limit'];

/** Formats a task as `name [field=value field=value]`, omitting fields without a value. */
function describe(type: TaskType, items: readonly string[], ports: TaskCommandPorts): string {
  const fields = items.flatMap((item) => {
    const value = item === OBSTACLE_ATTRIBUTE ? obstacleFor(type, ports) : attributeOf(type, item, ports.config);
    return value === undefined || value === null ? [] : [`${item}=${pyStr([value])}`];
  });
  const { name } = type.definition;
  return fields.length === 0 ? name : `${name} [${fields.join(' ')}]`;
}

function obstacleFor({ definition: { name } }: TaskType, { state, pool, rateLimits }: TaskCommandPorts): Obstacle {
  const isFull = state.active.size - state.lenders.size >= pool.capacity;
  // With a free slot, a high rate has a token for an instant many times a second, and still sets the pace.
  if (isFull ? rateLimits.msUntilToken(name) > 0 : rateLimits.has(name)) return 'token';
  return isFull ? 'slot' : 'none';
}

/** Returns the value of a task attribute, given its Python name. */
function attributeOf({ definition, ...type }: TaskType, item: string, config: Config): unknown {
  const { throws, autoretryFor, retryBackoff, retryBackoffMax, retryJitter } = definition.options;
  const own: Readonly<Record<string, unknown>> = {
    __proto__: null,
    name: definition.name,
    rate_limit: type.rateLimit,
    time_limit: type.timeLimit,
    soft_time_limit: type.softTimeLimit,
    acks_late: type.acksLate,
    acks_on_failure_or_timeout: definition.options.acksOnFailureOrTimeout ?? config.taskAcksOnFailureOrTimeout,
    acks_on_failure: type.acksOnFailure,
    acks_on_timeout: type.acksOnTimeout,
    reject_on_worker_lost: definition.options.rejectOnWorkerLost ?? config.taskRejectOnWorkerLost,
    retry_on_worker_lost: type.retryOnWorkerLost,
    ignore_result: type.ignoreResult,
    store_errors_even_if_ignored: type.storeErrorsEvenIfIgnored,
    track_started: type.trackStarted,
    send_events: type.sendsEvents,
    serializer: definition.options.serializer ?? config.taskSerializer,
    compression: definition.options.compression ?? config.taskCompression,
    trail: definition.options.trail ?? true,
    store_eager_result: config.taskStoreEagerResult,
    resultrepr_maxsize: type.resultreprMaxsize ?? 1024,
    throws: classesRepr(throws),
    // A Python task has the following retry attributes only if they were set explicitly. To give the same reply, use
    // undefined (not shown) when the value is the default. `bind` is never shown, because in Python it is a method and
    // not an option.
    autoretry_for: autoretryFor.length > 0 ? classesRepr(autoretryFor) : undefined,
    retry_backoff: retryBackoff === false ? undefined : retryBackoff,
    retry_backoff_max: retryBackoffMax === 600 ? undefined : retryBackoffMax,
    retry_jitter: retryJitter ? undefined : false,
    bind: undefined,
  };
  if (item in own) return own[item];
  const camel = item.replaceAll(/_([a-z])/gu, (_match, letter: string) => letter.toUpperCase());
  const value: unknown = Object.hasOwn(definition.options, camel) ? Reflect.get(definition.options, camel) : undefined;
  return typeof value === 'object' || typeof value === 'function' ? undefined : value;
}

/** Formats error classes like the repr of a Python tuple of classes. */
function classesRepr(kinds: readonly ErrorKind[]): string {
  const classes = kinds.map((kind) => `<class '${typeof kind === 'string' ? kind : kind.name}'>`);
  return `(${classes.join(', ')}${classes.length === 1 ? ',' : ''})`;
}
