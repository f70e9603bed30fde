/**
 * The small Redis client interfaces ("ports") that celeriac depends on. They keep the client library replaceable (ADR
 * 4) and confined to src/redis. Each client object has one socket, so blocking reads and subscriptions need their own.
 */

export type RedisArgument = string | number | Buffer;
export type RedisCommand = readonly [name: string, ...args: RedisArgument[]];

/**
 * A Lua script. Its source documents its KEYS, ARGV and reply. It is run by its SHA-1 digest, and the source is sent
 * once per server.
 */
export interface Script {
  readonly name: string;
  readonly lua: string;
  /** A call that has waited for a connection for longer than this is rejected, instead of being sent or resent. */
  readonly maxDelayMs?: number | undefined;
}

/**
 * Events of a connection:
 *
 * - `ready`: the connection is usable, for the first time or after a reconnect.
 * - `lost`: the socket was closed.
 * - `retrying`: the next attempt, or the next check of a server that is loading, follows in `delayMs`.
 * - `gaveUp`: the options allow no further retries. The next command starts a new series of attempts.
 */
export interface RedisEvents {
  ready: () => void;
  lost: (error: Error | null) => void;
  retrying: (delayMs: number, attempt: number, error: Error | null) => void;
  gaveUp: (error: Error) => void;
}

/**
 * A connection for regular commands. Replies are raw RESP2 values, regardless of the case of the command name: HGETALL
 * returns a flat array, and nil is null. An error reply rejects with RedisReplyError, and a lost connection with
 * BrokerConnectionError.
 *
 * Commands issued while disconnected are queued. Commands that were awaiting a reply when the connection was lost are
 * resent (see RedisOptions.resend), so they must be idempotent.
 */
export interface RedisPort {
  /** The URL as Celery logs it (redis://host:port/db), with any password replaced by `**`. */
  readonly displayUrl: string;
  readonly isReady: boolean;
  /**
   * The prefix for the keys of jobs and RedBeat, which normally ignore `global_keyprefix`. On Redis Cluster it is the
   * `global_keyprefix`, whose hash tag keeps all keys in one hash slot. Otherwise it is ''. Null until the server type
   * is known; see {@link clusterPrefixOf}.
   */
  readonly clusterPrefix?: string | null | undefined;
  /** Counts the calls that had to wait until their script was loaded. Later commands may have overtaken those. */
  readonly scriptReloads?: number;

  /**
   * Resolves when the connection is usable. Rejects with BrokerConnectionError if the retries are exhausted or the
   * error is permanent.
   */
  connect(): Promise<void>;
  command(...command: RedisCommand): Promise<unknown>;
  /** Like `command`, but returns bulk strings as Buffers, for data that may not be valid UTF-8. */
  commandBuffers(...command: RedisCommand): Promise<unknown>;
  run(script: Script, keys: readonly string[], args: readonly RedisArgument[]): Promise<unknown>;
  runBuffers(script: Script, keys: readonly string[], args: readonly RedisArgument[]): Promise<unknown>;
  /**
   * Sends all commands in one write. Resolves to the reply or the Error of each command, in order. Rejects only if the
   * connection is lost.
   */
  pipeline(commands: readonly RedisCommand[]): Promise<unknown[]>;
  /** Sends the commands in a MULTI/EXEC block, in one write. Rejects if any command fails. */
  transaction(commands: readonly RedisCommand[]): Promise<unknown[]>;
  /** Calls `send`, and puts the commands that it sends synchronously into one write. @internal */
  together?<T>(send: () => T): T;

  on<E extends keyof RedisEvents>(event: E, listener: RedisEvents[E]): void;
  off<E extends keyof RedisEvents>(event: E, listener: RedisEvents[E]): void;

  /**
   * Waits up to 5 s for pending replies, then closes the connection. Idempotent. Use `destroy()` to interrupt a
   * blocking read.
   */
  close(): Promise<void>;
  /** Closes the socket immediately and rejects all pending commands. */
  destroy(): void;
}

/**
 * Returns the connection's `clusterPrefix`: the `global_keyprefix` on Redis Cluster, and '' otherwise. Connects first
 * if that is needed to find out, which is only the case if the prefix has a hash tag.
 */
export async function clusterPrefixOf(redis: RedisPort): Promise<string> {
  if (redis.clusterPrefix === null) await redis.connect();
  return redis.clusterPrefix ?? '';
}

/**
 * Called with the raw payload of each published message. `pattern` is null unless the message matched a pattern
 * subscription.
 */
export type MessageListener = (channel: string, payload: Buffer, pattern: string | null) => void;

/** A connection in subscriber mode. After a reconnect, its subscriptions are restored before `ready` is emitted. */
export interface SubscriberPort {
  readonly isReady: boolean;
  connect(): Promise<void>;
  subscribe(...channels: string[]): Promise<void>;
  unsubscribe(...channels: string[]): Promise<void>;
  psubscribe(...patterns: string[]): Promise<void>;
  punsubscribe(...patterns: string[]): Promise<void>;
  onMessage(listener: MessageListener): void;
  on<E extends keyof RedisEvents>(event: E, listener: RedisEvents[E]): void;
  close(): Promise<void>;
  destroy(): void;
}
