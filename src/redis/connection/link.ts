/**
 * The life of one connection, whatever is spoken on it: tries and pauses, failover, loss, giving up, closing.
 * Counterpart: kombu's Connection.ensure_connection, 5.6.2.
 *
 * States, changed only in #enter:
 *   dormant     nothing was opened yet, or it gave up: the next connect() or command begins anew
 *   connecting  a try is under way or its pause runs; commands wait in ioredis' offline queue
 *   ready       usable
 *   closed      close() or destroy(): for ever
 * dormant -> connecting -> ready -> connecting ...; connecting -> dormant when it gives up; any -> closed.
 */

import { EventEmitter } from 'node:events';
import { type Socket } from 'node:net';
import { type Redis } from 'ioredis';
import { BrokerConnectionError, ConfigError, RedisReplyError } from '../../errors.ts';
import { backoffMs } from '../../util/async/backoff.ts';
import { deferred, type Deferred } from '../../util/async/deferred.ts';
import { createClient, LOOK_AGAIN_MS } from '../dialing/client.ts';
import { arrive } from '../dialing/cluster-redirects.ts';
import { slotFor, SlotNotServedError, type Slot } from '../dialing/cluster.ts';
import { dial } from '../dialing/dial.ts';
import { explain, isBusy, isReplyError, isStaleServer, replyWord, withoutArguments } from '../base/errors.ts';
import { NEEDS_HASH_TAG } from '../base/hash-tag.ts';
import { renewLogin, type Login } from '../dialing/login-renewal.ts';
import { withDefaults, type CompleteOptions, type RedisOptions } from '../base/options.ts';
import { type RedisEvents } from '../base/port.ts';
import { answersAnew } from '../dialing/probe.ts';
import { isOneServer } from '../address/same-server.ts';
import { type RedisServer, type RedisTarget } from '../address/url.ts';
import { reportTrouble } from '../base/background-errors.ts';
import { startWatchdog, type Watchdog } from './watchdog.ts';
import { setTimeout } from '../../util/async/timers.ts';

type State = 'dormant' | 'connecting' | 'ready' | 'closed';

/** A connection that lived this long was sound: pauses start small again. Else a server that drops us at once is hammered. */
const SOUND_AFTER_MS = 2_000;

/** Then it is asked on another one: what forgot the old connection may have forgotten the new one, too. */
const PROBE_PATIENCE_MS = 20_000;

/** How long close() waits for outstanding replies. */
const CLOSE_PATIENCE_MS = 5_000;

/**
 * Servers and proxies end the connection when a command is larger than they allow (client-query-buffer-limit and
 * proto-max-bulk-len are a megabyte or more). Sent again and again, it would hold up all behind it for ever.
 */
const LARGE_BYTES = 512 * 1024;
/** No more than a client tries by default, so that it hears the reason. */
const MOST_LOSSES = 4;
const SHORTEST_PROBATION_MS = 500;
const LONGEST_PROBATION_MS = 5_000;

/** All that this process has and may use again. */
const links = new Set<RedisLink>();

export class RedisLink {
  readonly displayUrl: string;
  readonly client: Redis;
  /** Null: the keys have no hash tag, so the server must not be a cluster. */
  readonly slot: Slot | null;
  readonly #servers: readonly RedisServer[];
  readonly #options: CompleteOptions;
  readonly #emitter = new EventEmitter();
  readonly #watchdog: Watchdog;
  /** What to do on a usable socket before `ready` is told; for subscriptions. */
  readonly #prepare: (() => Promise<unknown>) | null;

  #state: State = 'dormant';
  #serverIndex = 0;
  /** Failed tries since the connection was last sound. */
  #attempt = 0;
  /** Since when the server is there and serves nobody. */
  #busySince: number | null = null;
  #wasEverReady = false;
  #readySince = 0;
  #lastError: Error | null = null;
  #gaveUpWith: BrokerConnectionError | null = null;
  /** The outcome of the present round of tries. */
  #outcome: Deferred<void> | null = null;
  readonly #ended: Deferred<void> = deferred();
  #closing = false;
  /** Replies and subscriptions that somebody waits for; counted only where the connection does not hold the process. */
  #awaited = 0;
  #isLetGo = false;
  /**
   * The large command that was to be answered next when the connection was lost, how often in a row, and how long the last
   * connection lived. Before it is sent for the last time, a connection has to live for longer without it: else the network is
   * at fault.
   */
  #suspect: { readonly command: unknown; readonly losses: number; readonly livedMs: number } | null = null;
  #isOnProbation = false;
  /** The connection ends because of what was sent on it. */
  #isCommandAtFault = false;
  /** Of the present socket, where credentials change. */
  #login: Login | null = null;
  #stopRenewingLogin: (() => void) | undefined;

  constructor(target: RedisTarget, options: RedisOptions, prepare: (() => Promise<unknown>) | null = null) {
    this.#options = withDefaults(options);
    // Each command that waits for the connection listens for itself, and there may be thousands.
    this.#emitter.setMaxListeners(0);
    this.#prepare = prepare;
    this.displayUrl = target.displayUrl;
    this.slot = slotFor(target);
    this.#servers = this.#options.failover === 'shuffle' ? shuffled(target.servers) : target.servers;
    const first = this.#server;
    this.client = createClient({
      username: first.username,
      password: first.password,
      db: target.db,
      clientName: this.#options.clientName,
      dial: (signal) => this.#dial(signal),
      nextTry: () => this.#nextTry(),
      onReplyError: (error) => this.#onReplyError(error),
      onLoading: (askAgainMs) => this.#onLoading(askAgainMs),
      probationMs: () => this.#probationMs(),
      accepts: (info) => this.#accepts(info),
    });
    this.client.on('error', (error: Error) => this.#onError(error));
    this.client.on('ready', () => void this.#onReady());
    this.client.on('end', () => this.#onEnd());
    this.#watchdog = startWatchdog(
      {
        bytesRead: () => (this.#isSocketUp() ? this.client.stream.bytesRead : null),
        pending: () => this.client.commandQueue.length,
        pendingBytes: () => this.#pendingBytes(),
        unsentBytes: () => unsentBytes(this.client.stream),
        replyLimitMs: () => this.#replyLimitMs(),
        probeAfterMs: (isDoubted) => this.#probeAfterMs(isDoubted),
        probe: () => this.#probe(),
        ping: () => void this.client.ping().catch(() => undefined),
        drop: (reason) => this.client.stream.destroy(reason),
      },
      this.#options.healthCheckMs,
      lookEveryMs(this.#options),
    );
    links.add(this);
  }

  get isReady(): boolean {
    return this.#state === 'ready';
  }

  get isDormant(): boolean {
    return this.#state === 'dormant';
  }

  on<E extends keyof RedisEvents>(event: E, listener: RedisEvents[E]): void {
    this.#emitter.on(event, listener);
  }

  /** Tells `ready` once more, for whoever then looks after what it has missed. */
  tellReady(): void {
    if (this.isReady) this.#emit('ready');
  }

  off<E extends keyof RedisEvents>(event: E, listener: RedisEvents[E]): void {
    this.#emitter.off(event, listener);
  }

  /** Settles with the present round of tries, and begins one where none is under way. */
  connect(): Promise<void> {
    if (this.#state === 'closed' || this.#closing) return Promise.reject(this.closedError());
    if (this.#state === 'ready') return Promise.resolve();
    if (this.#state === 'dormant') this.begin();
    return (this.#outcome as Deferred<void>).promise;
  }

  /** Starts a round of tries; a command on a dormant link does so too. */
  begin(): void {
    this.#enter('connecting');
    this.#attempt = 0;
    this.#busySince = null;
    this.#gaveUpWith = null;
    this.#lastError = null;
    // The failure of each try arrives through nextTry.
    this.client.connect().catch(() => undefined);
  }

  get holdsProcess(): boolean {
    return this.#options.holdsProcess;
  }

  /** Something is awaited that comes over this connection; until {@link release}. */
  hold(): void {
    this.#awaited += 1;
    if (this.#awaited === 1) (this.client.stream as Socket | undefined)?.ref();
  }

  release(): void {
    this.#awaited -= 1;
    this.#letProcessEnd();
  }

  #letProcessEnd(): void {
    if (!this.holdsProcess && this.#awaited === 0) (this.client.stream as Socket | undefined)?.unref();
  }

  /** What a command rejects with when the connection, not Redis, failed it. */
  connectionError(): BrokerConnectionError {
    if (this.#state === 'closed' || this.#closing) return this.closedError();
    return this.#gaveUpWith ?? this.#failure(`the connection to ${this.displayUrl} was lost before the reply came`);
  }

  /** Whether a command did not run because this server does not serve it now, and a new connection finds the one that does. */
  isStale(error: Error): boolean {
    return isStaleServer(error) || this.slot?.isRedirect(error) === true;
  }

  closedError(): BrokerConnectionError {
    return new BrokerConnectionError(`the connection to ${this.displayUrl} is closed`);
  }

  async close(): Promise<void> {
    if (this.#state === 'closed') return this.#ended.promise;
    if (!this.#closing) {
      this.#closing = true;
      if (this.#state === 'ready') {
        // Replies come in order, so the answer to this PING comes after those of all commands sent before.
        const patience = setTimeout(() => this.destroy(), CLOSE_PATIENCE_MS);
        await this.client.ping().catch(() => undefined);
        clearTimeout(patience);
      }
      this.destroy();
    }
    return this.#ended.promise;
  }

  destroy(): void {
    if (this.#state === 'closed') return;
    const wasDormant = this.#state === 'dormant';
    this.#stopWatching();
    this.#enter('closed');
    const { status } = this.client;
    this.client.disconnect();
    if (status === 'reconnecting') {
      // ioredis forgets its queue when told to stop during a pause; a last try that fails at once makes it end properly.
      this.client.connect().catch(() => undefined);
    } else if (wasDormant) {
      this.#ended.resolve();
    } else {
      // May be absent while the first try still dials.
      (this.client.stream as Socket | undefined)?.destroy();
    }
  }

  #stopWatching(): void {
    this.#watchdog.stop();
    links.delete(this);
  }

  get #server(): RedisServer {
    return this.#servers[this.#serverIndex] as RedisServer;
  }

  #isSocketUp(): boolean {
    return this.client.status === 'ready' || this.client.status === 'connect';
  }

  /** The handshake is held to the time for connecting; afterwards a blocking read may be silent as long as it asked for. */
  #replyLimitMs(): number | null {
    const { connectTimeoutMs, replyTimeoutMs, longestBlockMs } = this.#options;
    if (this.client.status === 'connect') return connectTimeoutMs;
    return replyTimeoutMs === null || longestBlockMs === Infinity ? null : replyTimeoutMs + longestBlockMs;
  }

  /** Not during the handshake, which has less time; nor where the user wants no limit at all. */
  #probeAfterMs(isDoubted: boolean): number | null {
    const { replyTimeoutMs, longestBlockMs, probeAfterMs } = this.#options;
    if (this.client.status !== 'ready' || replyTimeoutMs === null || longestBlockMs === Infinity) return null;
    return (isDoubted ? 0 : probeAfterMs) + longestBlockMs;
  }

  #probe(): Promise<boolean> {
    for (const other of links) {
      if (other !== this && other.isReady && isOneServer(other.#server, this.#server)) other.#watchdog.doubt();
    }
    const { username, password } = this.#server;
    const dialAnew = async (signal: AbortSignal): Promise<Socket> =>
      (await dial(this.#server, this.slot, this.#options.connectTimeoutMs, signal)).socket;
    return answersAnew(this.displayUrl, { username, password, dial: dialAnew }, PROBE_PATIENCE_MS);
  }

  #pendingBytes(): number {
    const { commandQueue } = this.client;
    let bytes = 0;
    for (let at = 0; at < commandQueue.length; at += 1) bytes += bytesOf(commandQueue.peekAt(at)?.command.args ?? []);
    return bytes;
  }

  #enter(state: State): void {
    if (this.#state === state) return;
    this.#state = state;
    this.#stopRenewingLogin?.();
    if (state === 'connecting') {
      this.#outcome = deferred();
      // Nobody need wait for it; whoever does gets its own rejection.
      this.#outcome.promise.catch(() => undefined);
    } else if (state === 'ready') {
      this.#outcome?.resolve();
    } else {
      this.#outcome?.reject(state === 'closed' ? this.closedError() : this.connectionError());
    }
  }

  async #dial(signal: AbortSignal): Promise<Socket> {
    if (this.#state === 'closed') throw this.closedError();
    const { socket, login } = await dial(this.#server, this.slot, this.#options.connectTimeoutMs, signal);
    this.#login = login;
    return socket;
  }

  /** ioredis asks when the socket is gone: the moment of loss, and where failover and giving up are decided. */
  #nextTry(): number | null {
    if (!this.#options.resend) this.#rejectUnanswered();
    if (this.#closing || this.#state === 'closed') return null;
    const error = this.#lastError;
    if (this.#state === 'ready') {
      this.#lookForSuspect();
      if (this.#isCommandAtFault || performance.now() - this.#readySince >= SOUND_AFTER_MS) this.#attempt = 0;
      this.#isCommandAtFault = false;
      this.#enter('connecting');
      this.#emit('lost', error && (isReplyError(error) ? this.#asConnectionError(error) : error));
      // Nobody waits for it, and the pauses between tries would hold the process.
      this.#isLetGo = !this.holdsProcess && this.#awaited === 0;
      if (this.#isLetGo) return null;
    }
    if (this.#isOnProbation) this.#suspect = null;
    this.#isOnProbation = false;
    if ((isBusy(error) || error instanceof SlotNotServedError) && !this.#isBusyForTooLong()) {
      // Another seed may be in the part of the cluster that works.
      if (error instanceof SlotNotServedError) this.#failOver();
      this.#lastError = null;
      this.#emit('retrying', LOOK_AGAIN_MS, this.#attempt, error && this.#asConnectionError(error));
      return LOOK_AGAIN_MS;
    }

    this.#attempt += 1;
    const explanation = explain(error);
    const { maxRetries, retryOnConnect, retryOnLoss, retryRefusals } = this.#options;
    const isRefused = explanation.final && !(retryRefusals && explanation.ofServer === true);
    // Of several servers each gets its turn before a refusal is final.
    const isHopeless = this.#wasEverReady
      ? !retryOnLoss && this.slot?.isRedirect(error) !== true
      : (isRefused || !retryOnConnect) && this.#attempt >= this.#servers.length;
    if (isHopeless || (maxRetries && this.#attempt > maxRetries)) {
      this.#gaveUpWith = this.#failure(`cannot connect to ${this.displayUrl}`);
      return null;
    }
    this.#failOver();
    // Celery pauses once per round of all the servers, and goes on to the next of them at once.
    const round = Math.ceil(this.#attempt / this.#servers.length);
    const isRoundDone = this.#attempt % this.#servers.length === 0;
    const delayMs = isRoundDone ? backoffMs(this.#options.backoff, round) : 0;
    this.#lastError = null;
    this.#emit('retrying', delayMs, this.#attempt, error && this.#asConnectionError(error));
    if (this.#attempt > 1) this.#reportIfUnheard(explanation.message, isReplyError(error));
    return delayMs;
  }

  /**
   * A connection with listeners logs an outage. Nobody would log that Redis refuses only new connections (a new password,
   * maxclients), or the only connection of a pool's child.
   */
  #reportIfUnheard(reason: string, isRefusal: boolean): void {
    const isHeard = (link: RedisLink): boolean => link.#emitter.listenerCount('retrying') > 0;
    if (isHeard(this)) return;
    const siblings = [...links].filter((link) => !link.isDormant && isOneServer(link.#server, this.#server));
    if (!siblings.some((link) => link.isReady) && (!isRefusal || siblings.some(isHeard))) return;
    reportTrouble(`A further connection to ${this.displayUrl} cannot be made, and what needs it waits: ${reason}`);
  }

  #isBusyForTooLong(): boolean {
    this.#busySince ??= performance.now();
    return performance.now() - this.#busySince >= (this.#options.busyLimitMs ?? Infinity);
  }

  #failOver(): void {
    if (this.#servers.length === 1) return;
    this.#serverIndex = (this.#serverIndex + 1) % this.#servers.length;
    // ioredis reads these anew for each connection.
    const { username, password } = this.#server;
    Object.assign(this.client.options, { username, password });
  }

  #rejectUnanswered(): void {
    const { commandQueue } = this.client;
    for (let item = commandQueue.shift(); item; item = commandQueue.shift()) {
      item.command.reject(
        new BrokerConnectionError(`the connection to ${this.displayUrl} was lost before the reply came`),
      );
    }
  }

  #lookForSuspect(): void {
    const { commandQueue } = this.client;
    const command = commandQueue.peekFront()?.command;
    const bytes = bytesOf(command?.args ?? []);
    if (command === undefined || bytes < LARGE_BYTES) {
      this.#suspect = null;
      return;
    }
    const losses = (this.#suspect?.command === command ? this.#suspect.losses : 0) + 1;
    this.#suspect = { command, losses, livedMs: performance.now() - this.#readySince };
    if (losses < MOST_LOSSES) return;
    commandQueue.shift();
    this.#isCommandAtFault = true;
    const size = (bytes / 1_000_000).toFixed(1);
    command.reject(
      new RedisReplyError(
        'CLOSED',
        `the server closed the connection each time it got this command of ${size} MB: it is probably larger than the server or a proxy allows (client-query-buffer-limit)`,
      ),
    );
  }

  #probationMs(): number {
    if (this.#suspect?.losses !== MOST_LOSSES - 1) return 0;
    this.#isOnProbation = true;
    return Math.min(Math.max(2 * this.#suspect.livedMs, SHORTEST_PROBATION_MS), LONGEST_PROBATION_MS);
  }

  #onReplyError(error: Error): 'reconnect-and-resend' | 'reconnect' | 'none' {
    this.#isCommandAtFault ||= error.message.includes('Protocol error');
    if (!this.isStale(error)) return 'none';
    this.#lastError = withoutArguments(error);
    return this.#options.resend ? 'reconnect-and-resend' : 'reconnect';
  }

  #onLoading(askAgainMs: number): Error | undefined {
    if (this.#closing || this.#state === 'closed') return undefined;
    const error = new BrokerConnectionError('the server is still loading its data');
    if (this.#isBusyForTooLong()) return error;
    this.#emit('retrying', askAgainMs, this.#attempt, error);
    return undefined;
  }

  #accepts(info: Readonly<Record<string, string>>): boolean {
    const isCluster = info.cluster_enabled === '1';
    if (this.slot !== null) {
      this.slot.isCluster ||= isCluster;
    } else if (isCluster) {
      this.#lastError = new ConfigError(`the server is a Redis Cluster, and ${NEEDS_HASH_TAG}`);
      return false;
    }
    if (!this.#server.sentinel || info.role === undefined || info.role === 'master') return true;
    this.#lastError = new BrokerConnectionError(
      `the server Sentinel named is not the master (its role is ${info.role})`,
    );
    return false;
  }

  #onError(error: Error & { command?: { name?: string } }): void {
    const wasSelect = isReplyError(error) && error.command?.name === 'select';
    // Of several errors the first tells, but NOAUTH may be no more than the echo of an AUTH that was refused.
    const isEcho = isReplyError(this.#lastError) && replyWord(this.#lastError) === 'NOAUTH';
    if (this.#lastError === null || isEcho) this.#lastError = withoutArguments(error);
    // ioredis would go on in database 0 when SELECT was refused.
    if (wasSelect) this.client.disconnect(true);
  }

  async #onReady(): Promise<void> {
    if (this.#state === 'closed') return;
    if (this.#prepare) {
      try {
        await this.#prepare();
      } catch (error) {
        // Refused (an ACL, say) or lost meanwhile: the retry that follows tells which.
        if (isReplyError(error)) this.#lastError = withoutArguments(error);
        this.client.disconnect(true);
        return;
      }
      if (this.client.status !== 'ready') return;
    }
    this.#isOnProbation = false;
    this.#readySince = performance.now();
    this.#wasEverReady = true;
    this.#lastError = null;
    this.#busySince = null;
    this.#enter('ready');
    this.#letProcessEnd();
    if (this.#login !== null)
      this.#stopRenewingLogin = renewLogin(this.#login, this.displayUrl, (args) => this.#logIn(args));
    if (this.slot?.isCluster === true) arrive(this.slot, this.client, this.#prepare !== null);
    this.#emit('ready');
  }

  /** A subscriber may send no AUTH, so it connects anew. */
  async #logIn(args: readonly string[]): Promise<void> {
    if (this.#prepare === null) await this.client.call('AUTH', ...args);
    else this.client.disconnect(true);
  }

  /** ioredis stopped: because we closed, or because nextTry gave up. */
  #onEnd(): void {
    if (this.#closing || this.#state === 'closed') {
      this.#stopWatching();
      this.#enter('closed');
      this.#ended.resolve();
      return;
    }
    this.#enter('dormant');
    if (this.#isLetGo) this.#isLetGo = false;
    else this.#emit('gaveUp', this.connectionError());
  }

  #failure(what: string): BrokerConnectionError {
    const error = this.#lastError;
    return new BrokerConnectionError(
      error === null && this.#wasEverReady ? what : `${what}: ${explain(error).message}`,
      {
        cause: error ?? undefined,
      },
    );
  }

  #asConnectionError(error: Error): BrokerConnectionError {
    return error instanceof BrokerConnectionError
      ? error
      : new BrokerConnectionError(explain(error).message, { cause: error });
  }

  #emit<E extends keyof RedisEvents>(event: E, ...args: Parameters<RedisEvents[E]>): void {
    // Later, because this may run in the middle of ioredis' own state change.
    process.nextTick(() => this.#emitter.emit(event, ...args));
  }
}

function bytesOf(args: readonly unknown[]): number {
  return args.reduce<number>((sum, arg) => sum + (Buffer.isBuffer(arg) ? arg.length : String(arg).length), 0);
}

/** What the system has not taken yet. Node counts it as written, and shows the rest to its own time-outs only. */
function unsentBytes(socket: Socket): number {
  return (socket as { _handle?: { writeQueueSize?: number } | null })._handle?.writeQueueSize ?? 0;
}

/** A quarter of the shortest time that is watched, within reason. */
function lookEveryMs({ connectTimeoutMs, replyTimeoutMs, healthCheckMs, probeAfterMs }: CompleteOptions): number {
  const shortest = Math.min(connectTimeoutMs, replyTimeoutMs ?? Infinity, healthCheckMs ?? Infinity, probeAfterMs);
  return Math.min(Math.max(shortest / 4, 10), 1_000);
}

function shuffled<T>(items: readonly T[]): T[] {
  const mixed = [...items];
  for (let last = mixed.length - 1; last > 0; last--) {
    const other = Math.floor(Math.random() * (last + 1));
    [mixed[last], mixed[other]] = [mixed[other] as T, mixed[last] as T];
  }
  return mixed;
}
