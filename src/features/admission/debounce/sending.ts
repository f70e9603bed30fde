/**
 * Implements the `debounce` option. Of all calls to a task with the same key, only the last one runs, after a period
 * with no new calls. The calls share one task id, so they all get the last call's result.
 */
import { randomUUID } from 'node:crypto';
import type { Debounced, DebounceRequest } from './debounced.ts';
import { ConfigError } from '../../../errors.ts';
import { keyName, keyText } from '../../../tasks/arguments/key-text.ts';
import type { SendOptions } from '../../../tasks/options/send-options.ts';
import { isObjectNotArray } from '../../../util/values/objects.ts';
import type { Revoked } from '../../../client/control/revoked.ts';
import type { Destination } from '../../../client/destination.ts';
import { scopedKey, type ScopeConfig } from '../../../protocol/scope.ts';
import { snapshot } from '../../../protocol/snapshot.ts';

type Debounce = NonNullable<SendOptions['debounce']>;

/** Options that conflict with `debounce`, because it sets the task's time and id itself. */
const CONFLICTING_OPTIONS = ['countdown', 'eta', 'taskId'] as const satisfies readonly (keyof SendOptions)[];

/** Matches a placeholder of a cache's key, such as `{id}`, `{user.id}` or `{header:tenant}`, but no JSON or GUID. */
const PLACEHOLDER = /\{\s*(?:header:[^{}]+|[a-z_$][\w$.]*\s*)\}/iu;

export interface DebouncePorts {
  readonly config: ScopeConfig;
  readonly debounced: () => Debounced;
  readonly destination: Destination;
  /** The tasks that this process revoked, even if the workers have not received the revoke yet. */
  readonly revoked: Revoked;
  /** Sends the call and returns its id. Returns null without sending if the pending call has changed. */
  readonly send: (options: SendOptions, request: DebounceRequest) => Promise<string | null>;
}

/**
 * Sends a debounced call and returns the task id that it shares with the calls it replaces.
 * @throws ConfigError if the options are invalid.
 */
export async function sendDebounced(taskName: string, options: SendOptions, ports: DebouncePorts): Promise<string> {
  const { exchange, routingKey: queue } = ports.destination;
  if (exchange !== '')
    throw new ConfigError(`task "${taskName}": debounce needs a queue, and this task goes to exchange "${exchange}"`);
  const { debounce, ...call } = snapshot(options);
  const { key, wait, maxWait } = validateDebounce(taskName, debounce as Debounce, call);
  const name = `${keyName(taskName)}:${scopedKey(ports.config, call.headers, keyText(key))}`;
  return ports.debounced().call({ name, queue, wait, maxWait }, (request) => {
    const { waiting, secondsLeft } = request;
    if (waiting === null || ports.revoked.has(waiting.id)) {
      const anew = { ...request, waiting: waiting && { ...waiting, turn: undefined } };
      return ports.send({ ...call, taskId: randomUUID(), countdown: wait }, anew);
    }
    // The ETA must respect `maxWait` too, because a worker goes by it if the message is requeued or its task is unique.
    const countdown = Math.min(wait, secondsLeft);
    return ports.send({ ...call, taskId: waiting.id, ...(countdown > 0 && { countdown }) }, request);
  });
}

function validateDebounce(taskName: string, debounce: Debounce, call: SendOptions): Debounce {
  const fail = (why: string): never => {
    throw new ConfigError(`task "${taskName}": debounce${why}`);
  };
  if (!isObjectNotArray(debounce)) fail(" must be an object such as { key: 'note 7', wait: 5 }");
  const { key, wait, maxWait, ...others } = debounce;
  const [unknown] = Object.keys(others);
  if (unknown !== undefined) fail(` has no option "${unknown}" (known are key, wait, maxWait)`);
  const isKey = typeof key === 'string' ? key !== '' : Number.isFinite(key);
  if (!isKey) fail('.key must be a number or a string that is not empty');
  const [placeholder] = PLACEHOLDER.exec(String(key)) ?? [];
  if (placeholder !== undefined)
    fail(`.key is no template, so ${placeholder} would merge all calls. Put the value itself into the key`);
  if (!(Number.isFinite(wait) && wait > 0)) fail('.wait must be a number of seconds above 0');
  if (maxWait !== undefined && !(Number.isFinite(maxWait) && maxWait >= wait))
    fail(`.maxWait must be a number of seconds, and not below wait (${wait})`);
  const conflicting = CONFLICTING_OPTIONS.find((name) => call[name] !== undefined);
  if (conflicting !== undefined) fail(` and ${conflicting} exclude each other: debounce sets the task's time and id`);
  return debounce;
}
