/**
 * Remote control of workers (`app.control`). Commands go to all workers unless you set `destination` or `pattern`.
 * Workers reply only if you set `reply`.
 * Counterpart: celery/app/control.py Control, 5.6.3.
 */
// oxlint-disable prefer-rest-params -- see canvas/call-checks.ts
import { checkNames, checkOptions } from '../../canvas/call-checks.ts';
import { Inspect, type InspectOptions } from './inspect.ts';
import {
  addressOf,
  checkBroadcast,
  Mailbox,
  type BroadcastOptions,
  type MailboxPorts,
  type NodeReply,
} from './mailbox.ts';
import type { Revoked } from './revoked.ts';

/** Options of `app.control.revoke()`: whether to stop a running task, and which workers to notify. */
export interface RemoteRevokeOptions extends BroadcastOptions {
  /** Also terminates the task if it is already running. @defaultValue false */
  readonly terminate?: boolean;
  /** The signal sent to a terminated task's process, if the pool uses processes. @defaultValue SIGTERM */
  readonly signal?: string;
}

/** Options of `app.control.addConsumer()`: how the queue is bound, and which workers consume it. */
export interface ConsumerOptions extends BroadcastOptions {
  /** @defaultValue the queue's name */
  readonly exchange?: string | null;
  /** @defaultValue direct */
  readonly exchangeType?: string;
  /** @defaultValue the queue's name */
  readonly routingKey?: string | null;
  /** Additional kombu queue options, using kombu's snake_case names. */
  readonly options?: Readonly<Record<string, unknown>>;
}

/** Options of `app.control.poolRestart()`. */
export interface PoolRestartOptions extends BroadcastOptions {
  /** The modules that a Python worker imports first. celeriac workers ignore it. */
  readonly modules?: readonly string[] | null;
  /** If true, a Python worker reloads modules that it has already imported. celeriac workers ignore it. */
  readonly reload?: boolean;
}

export interface ControlPorts extends MailboxPorts {
  readonly revoked: Revoked;
}

type Replies = Promise<NodeReply[]>;

const BROADCAST_OPTIONS = ['destination', 'pattern', 'matcher', 'reply', 'timeout', 'limit', 'mailboxes', 'callback'];
const USE_DESTINATION = "the options are one object, such as { destination: ['celery@host'] }";
const REVOKE_USAGE = 'several ids are one array, and the options are one object, such as { terminate: true }';

/** The commands that are broadcast to workers. `Control` in src/app adds the operations on queues. */
export class CoreControl {
  readonly #ports: ControlPorts;
  readonly #mailbox: Mailbox;

  constructor(ports: ControlPorts) {
    this.#ports = ports;
    this.#mailbox = new Mailbox(ports);
  }

  /** Returns an object for querying workers, such as `app.control.inspect().active()`. */
  inspect(options: InspectOptions = {}): Inspect {
    checkOptions(arguments, 0, USE_DESTINATION);
    const { logger } = this.#ports;
    return new Inspect(
      { broadcast: (method, args, broadcastOptions) => this.broadcast(method, args, broadcastOptions), logger },
      options,
    );
  }

  /** Sends a command by name, including custom commands that your workers define. */
  async broadcast(
    method: string,
    args: Readonly<Record<string, unknown>> = {},
    options: BroadcastOptions = {},
  ): Replies {
    checkOptions(arguments, 2, USE_DESTINATION);
    checkNames(method, [options], BROADCAST_OPTIONS);
    if (options.pattern === '') throw new TypeError('pattern is empty. Give it a value, or omit it');
    checkBroadcast(options);
    await this.#ports.revoked.keep(method, args, addressOf(options), this.#ports.config().controlExchange);
    return this.#mailbox.broadcast(method, args, options);
  }

  /** Returns one reply from each worker that responds within the timeout. */
  async ping(options: Omit<BroadcastOptions, 'reply'> = {}): Replies {
    checkOptions(arguments, 0, USE_DESTINATION);
    return this.broadcast('ping', {}, { ...options, reply: true });
  }

  /**
   * Revokes one or more tasks so that they do not run. A task that is already running continues unless `terminate` is
   * set.
   */
  async revoke(taskId: string | readonly string[], options: RemoteRevokeOptions = {}): Replies {
    checkOptions(arguments, 1, REVOKE_USAGE);
    const { terminate = false, signal = 'SIGTERM', ...broadcastOptions } = options;
    return this.broadcast('revoke', { task_id: taskId, terminate, signal }, broadcastOptions);
  }

  /** Revokes all tasks that have any of the given stamped headers. */
  revokeByStampedHeaders(
    headers: Readonly<Record<string, string | readonly string[]>>,
    options: RemoteRevokeOptions = {},
  ): Replies {
    const { terminate = false, signal = 'SIGTERM', ...broadcastOptions } = options;
    return this.broadcast('revoke_by_stamped_headers', { headers, terminate, signal }, broadcastOptions);
  }

  /** Shorthand for `revoke` with `terminate: true`. */
  async terminate(taskId: string | readonly string[], options: Omit<RemoteRevokeOptions, 'terminate'> = {}): Replies {
    checkOptions(arguments, 1, REVOKE_USAGE);
    return this.revoke(taskId, { ...options, terminate: true });
  }

  /**
   * Changes a task's rate limit.
   * @param rateLimit - tasks per second, or a string such as `10/s`, `100/m` or `5/h`. 0 removes the limit.
   */
  rateLimit(taskName: string, rateLimit: string | number, options: BroadcastOptions = {}): Replies {
    return this.broadcast('rate_limit', { task_name: taskName, rate_limit: rateLimit }, options);
  }

  /**
   * Changes a task's soft and hard time limits, in seconds. A limit that is null or omitted is removed. Limits in a
   * message take precedence, and a sender that defines the task puts its limits there.
   */
  timeLimit(
    taskName: string,
    { soft = null, hard = null, ...options }: BroadcastOptions & { soft?: number | null; hard?: number | null } = {},
  ): Replies {
    return this.broadcast('time_limit', { task_name: taskName, hard, soft }, options);
  }

  /** Makes workers start consuming from a queue. */
  addConsumer(queue: string, options: ConsumerOptions = {}): Replies {
    const { exchange = null, exchangeType = 'direct', routingKey = null, options: more, ...broadcastOptions } = options;
    const args = { queue, exchange, exchange_type: exchangeType, routing_key: routingKey, ...more };
    return this.broadcast('add_consumer', args, broadcastOptions);
  }

  /** Makes workers stop consuming from a queue. */
  cancelConsumer(queue: string, options: BroadcastOptions = {}): Replies {
    return this.broadcast('cancel_consumer', { queue }, options);
  }

  /** Makes workers send task events, as the option `-E` does. */
  enableEvents(options: BroadcastOptions = {}): Replies {
    return this.broadcast('enable_events', {}, options);
  }

  /** Makes workers stop sending task events. */
  disableEvents(options: BroadcastOptions = {}): Replies {
    return this.broadcast('disable_events', {}, options);
  }

  /** Increases the pool size of each worker by `n`. Workers that autoscale refuse it. */
  poolGrow(n = 1, options: BroadcastOptions = {}): Replies {
    return this.broadcast('pool_grow', { n }, options);
  }

  /** Decreases the pool size of each worker by `n`. Workers that autoscale refuse it. */
  poolShrink(n = 1, options: BroadcastOptions = {}): Replies {
    return this.broadcast('pool_shrink', { n }, options);
  }

  /** Replaces the processes or threads of each worker's pool. The workers need `worker_pool_restarts`. */
  poolRestart({ modules = null, reload = false, ...options }: PoolRestartOptions = {}): Replies {
    return this.broadcast('pool_restart', { modules, reload, reloader: null }, options);
  }

  /** Changes the range of the pool size, in workers that were started with `--autoscale`. */
  autoscale(max: number, min: number, options: BroadcastOptions = {}): Replies {
    return this.broadcast('autoscale', { max, min }, options);
  }

  /** Starts a warm shutdown of the workers. Workers do not reply to this command. */
  async shutdown(options: BroadcastOptions = {}): Replies {
    checkOptions(arguments, 0, USE_DESTINATION);
    return this.broadcast('shutdown', {}, options);
  }

  /** Makes each worker send a heartbeat event immediately. */
  heartbeat(options: BroadcastOptions = {}): Replies {
    return this.broadcast('heartbeat', {}, options);
  }

  /** Makes the workers elect one worker to perform `action`. */
  election(id: string, topic: string, action: unknown = null, options: BroadcastOptions = {}): Replies {
    return this.broadcast('election', { id, topic, action }, options);
  }

  /** Stops waiting for replies and closes the reply connection. `app.close()` calls this for you. */
  close(): Promise<void> {
    return this.#mailbox.close();
  }
}
