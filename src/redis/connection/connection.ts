/**
 * Implements RedisPort on top of ioredis. To keep the overhead low, each call creates only one ioredis command and one
 * promise handler. The connection lifecycle is handled in link.ts.
 *
 * Replies are raw RESP2 values, regardless of the case of the command name: HGETALL returns a flat array, nil is null,
 * and integers are numbers.
 */

import { createHash } from 'node:crypto';
import { Command } from 'ioredis';
import { BrokerConnectionError, RedisReplyError } from '../../errors.ts';
import { asError, isReplyError, replyError, replyCode } from '../base/errors.ts';
import type { Perishable } from '../dialing/client.ts';
import { RedisLink } from './link.ts';
import { ScriptCommand } from './script-command.ts';
import { type RedisOptions } from '../base/options.ts';
import { type RedisArgument, type RedisCommand, type RedisEvents, type RedisPort, type Script } from '../base/port.ts';
import { type RedisTarget } from '../address/url.ts';

/** Creates a lazy connection. The socket is opened by `connect()` or by the first command. */
export function openRedis(target: RedisTarget, options: RedisOptions = {}): RedisPort {
  return new RedisConnection(target, options);
}

type Reply = 'text' | 'bytes';

const TEXT = { replyEncoding: 'utf8' } as const;
const BYTES = { replyEncoding: null } as const;

/** The error message of ioredis for a MULTI block that received only some of its replies. */
const ABORTED = 'Command aborted due to connection close';

/** Maximum number of attempts per transaction, which is enough to get through a failover. */
const MAX_TRANSACTION_ATTEMPTS = 4;

const digests = new WeakMap<Script, string>();

function digestOf(script: Script): string {
  return digests.getOrInsertComputed(script, () => createHash('sha1').update(script.lua).digest('hex'));
}

const guardedScripts = new WeakMap<Script, Script>();

/**
 * Returns the variant of a script that is used on Redis Cluster. There, each call passes an extra last key that never
 * exists (`HashSlot.absentKey`), so that Redis rejects the whole script during a slot migration. The variant first
 * drops that key from KEYS. The added code is on the first line, so line numbers in errors do not change.
 */
function guarded(script: Script): Script {
  return guardedScripts.getOrInsertComputed(script, () => ({
    name: script.name,
    maxDelayMs: script.maxDelayMs,
    lua: `table.remove(KEYS);${script.lua}`,
  }));
}

function isNoScript(error: unknown): boolean {
  return isReplyError(error) && replyCode(error) === 'NOSCRIPT';
}

class RedisConnection implements RedisPort {
  scriptReloads = 0;
  readonly #link: RedisLink;
  readonly #resend: boolean;
  /**
   * Pending SCRIPT LOAD commands by digest, so that concurrent calls load a script only once. New calls wait for the
   * pending load. By the time it completes, the earlier calls that got NOSCRIPT have been resent, so the order of calls
   * is preserved.
   */
  readonly #loading = new Map<string, Promise<unknown>>();
  readonly #reject: (error: unknown) => never;

  constructor(target: RedisTarget, options: RedisOptions) {
    this.#link = new RedisLink(target, options);
    this.#resend = options.resend ?? true;
    this.#reject = (error) => {
      throw this.#translate(error);
    };
  }

  get displayUrl(): string {
    return this.#link.displayUrl;
  }

  get isReady(): boolean {
    return this.#link.isReady;
  }

  get clusterPrefix(): string | null {
    const { hashSlot } = this.#link;
    if (hashSlot === null || hashSlot.isCluster === false) return '';
    return hashSlot.isCluster && hashSlot.prefix;
  }

  connect(): Promise<void> {
    return this.#link.connect();
  }

  command(...[name, ...args]: RedisCommand): Promise<unknown> {
    return this.#send(name, args, 'text').catch(this.#reject);
  }

  commandBuffers(...[name, ...args]: RedisCommand): Promise<unknown> {
    return this.#send(name, args, 'bytes').catch(this.#reject);
  }

  run(script: Script, keys: readonly string[], args: readonly RedisArgument[]): Promise<unknown> {
    return this.#evaluate(script, keys, args, 'text');
  }

  runBuffers(script: Script, keys: readonly string[], args: readonly RedisArgument[]): Promise<unknown> {
    return this.#evaluate(script, keys, args, 'bytes');
  }

  async pipeline(commands: readonly RedisCommand[]): Promise<unknown[]> {
    const sent = this.together(() => commands.map(([name, ...args]) => this.#send(name, args, 'text')));
    return Promise.all(
      sent.map((reply) =>
        reply.catch((error: unknown) => {
          const translated = this.#translate(error);
          if (translated instanceof BrokerConnectionError) throw translated;
          return translated;
        }),
      ),
    );
  }

  async transaction(commands: readonly RedisCommand[]): Promise<unknown[]> {
    for (let attemptsLeft = MAX_TRANSACTION_ATTEMPTS - 1; ; attemptsLeft--) {
      try {
        return await this.#transact(commands);
      } catch (error) {
        const { message } = asError(error);
        const mayBeSentAgain = message === ABORTED || this.#link.isStale(asError(error));
        if (!mayBeSentAgain || !this.#resend || attemptsLeft === 0) throw this.#translate(error);
      }
    }
  }

  on<E extends keyof RedisEvents>(event: E, listener: RedisEvents[E]): void {
    this.#link.on(event, listener);
  }

  off<E extends keyof RedisEvents>(event: E, listener: RedisEvents[E]): void {
    this.#link.off(event, listener);
  }

  close(): Promise<void> {
    return this.#link.close();
  }

  destroy(): void {
    this.#link.destroy();
  }

  #send(name: string, args: readonly RedisArgument[], reply: Reply): Promise<unknown> {
    // Send the name in uppercase to get the reply exactly as Redis sent it. ioredis converts the replies of some
    // commands (`hgetall` to an object, for example), but looks those conversions up by lowercase name.
    const command = new Command(name.toUpperCase(), args as RedisArgument[], reply === 'text' ? TEXT : BYTES);
    // The Command would keep its arguments, such as a chunk of events, until a full collection (see `#call`).
    const release = (): void => void (command.args.length = 0);
    command.promise.then(release, () => undefined);
    return this.#dispatch(command);
  }

  #dispatch(command: Command): Promise<unknown> {
    if (!this.#link.holdsProcess) {
      const release = (): void => this.#link.unref();
      this.#link.ref();
      command.promise.then(release, release);
    }
    if (this.#link.isDormant) this.#link.begin();
    this.#link.client.sendCommand(command);
    return command.promise;
  }

  #evaluate(script: Script, keys: readonly string[], args: readonly RedisArgument[], reply: Reply): Promise<unknown> {
    const { hashSlot } = this.#link;
    if (hashSlot === null || hashSlot.isCluster === false) return this.#call(script, keys, args, reply);
    return this.#call(guarded(script), [...keys, hashSlot.absentKey], args, reply).catch((error: unknown) => {
      // The script was called with an extra key (`absentKey`) that only Redis Cluster needs, because we did not know
      // yet what kind of server this is. If it has turned out to be a standalone server, a permission error may just
      // mean that the user's ACL does not cover that key. Retry without it.
      const { cause } = error as Error;
      if (hashSlot.isCluster === false && isReplyError(cause) && cause.message.startsWith('NOPERM'))
        return this.#call(script, keys, args, reply);
      throw error;
    });
  }

  #call(script: Script, keys: readonly string[], args: readonly RedisArgument[], reply: Reply): Promise<unknown> {
    const digest = digestOf(script);
    const call = ([digest, keys.length] as RedisArgument[]).concat(keys, args);
    const loading = this.#loading.size > 0 ? this.#loading.get(digest) : undefined;
    if (loading) return this.#loadAndEvaluate(script, call, reply, loading);
    const command = new ScriptCommand('EVALSHA', [], reply === 'text' ? TEXT : BYTES);
    // Set the arguments here instead of passing them to the constructor. The constructor flattens nested arrays, which
    // we do not have, and that takes longer than the rest of this method.
    command.args = call;
    command.stringifyArguments();
    if (script.maxDelayMs !== undefined) (command as Perishable).sendByMs = performance.now() + script.maxDelayMs;
    // A Command refers to closures that V8 allocates in its old generation, so it lives until a full collection.
    // Unless its two arrays are emptied, so do the messages in its arguments and reply, and the socket's buffers.
    const release = (result: unknown): unknown => {
      call.length = 0;
      return Array.isArray(result) ? result.splice(0) : result;
    };
    return this.#dispatch(command).then(release, (error: unknown) => {
      if (isNoScript(error)) return this.#loadAndEvaluate(script, call, reply);
      throw this.#translate(error, `script ${script.name}: `);
    });
  }

  /**
   * Loads a script and runs it.
   * @param pendingLoad - a load that is already in progress, to wait for instead of starting another
   */
  async #loadAndEvaluate(
    script: Script,
    call: readonly RedisArgument[],
    reply: Reply,
    pendingLoad?: Promise<unknown>,
  ): Promise<unknown> {
    this.scriptReloads += 1;
    try {
      if (pendingLoad === undefined) this.#load(script);
      else await pendingLoad;
      // Send EVALSHA right after SCRIPT LOAD without waiting for its reply, which saves a round trip.
      return await this.#send('EVALSHA', call, reply).catch((error: unknown) => {
        if (!isNoScript(error)) throw error;
        // Still NOSCRIPT after loading the script: the load was refused, the script cache was flushed again, or a
        // failover led to another server. Fall back to EVAL, which sends the source and so needs no cache.
        return this.#send('EVAL', [script.lua, ...call.slice(1)], reply);
      });
    } catch (error) {
      throw this.#translate(error, `script ${script.name}: `);
    }
  }

  #load(script: Script): void {
    const digest = digestOf(script);
    if (this.#loading.has(digest)) return;
    // Ignore an error reply to SCRIPT LOAD (the ACL may forbid the command). The EVALSHA that follows then gets
    // NOSCRIPT, and `#loadAndEvaluate` falls back to EVAL.
    const isLoaded = this.#send('SCRIPT', ['LOAD', script.lua], 'text').catch((error: unknown) => {
      if (!isReplyError(error)) throw error;
    });
    const end = (): boolean => this.#loading.delete(digest);
    isLoaded.then(end, end);
    this.#loading.set(digest, isLoaded);
  }

  async #transact(commands: readonly RedisCommand[]): Promise<unknown[]> {
    const exec = new Command('exec', [], TEXT);
    // Build the MULTI ... EXEC block the way ioredis does: lowercase `multi` and `exec`, and `pipelineIndex` and
    // `inTransaction` on each command. If the connection is lost midway, ioredis uses these to recognize the partly
    // answered block, and rejects its remaining commands instead of resending them outside a transaction.
    const frame = [
      new Command('multi', [], TEXT),
      ...commands.map(([name, ...args]) => new Command(name.toUpperCase(), args, TEXT)),
      exec,
    ];
    const replies = this.together(() =>
      frame.map((command, index) => {
        command.inTransaction = true;
        command.pipelineIndex = index;
        return this.#dispatch(command);
      }),
    );
    const outcomes = await Promise.allSettled(replies);
    // If Redis refuses a command while queuing it, EXEC fails too, but only with "Transaction discarded because of
    // previous errors". Throw the first error in the block, which names the real cause.
    for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason;
    const results = (outcomes.at(-1) as PromiseFulfilledResult<unknown[]>).value;
    for (const result of results) if (isReplyError(result)) throw result;
    return results;
  }

  /**
   * Corks the socket, so that all commands sent by `write` go out in a single write. While disconnected, they are
   * queued in order.
   */
  together<T>(write: () => T): T {
    const stream = this.#link.isReady ? this.#link.client.stream : null;
    stream?.cork();
    try {
      return write();
    } finally {
      stream?.uncork();
    }
  }

  #translate(error: unknown, context = ''): RedisReplyError | BrokerConnectionError {
    if (error instanceof BrokerConnectionError || error instanceof RedisReplyError) return error;
    if (isReplyError(error)) return replyError(error, context);
    return this.#link.connectionError();
  }
}
