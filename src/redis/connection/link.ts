/**
 * Manages the lifecycle of one connection, for both commands and subscriptions: retries and backoff, failover,
 * disconnects, giving up and closing. Counterpart: kombu's Connection.ensure_connection, 5.6.2.
 *
 * The state is changed only in #enter:
 *   dormant     not opened yet, or gave up; the next connect() or command starts connecting
 *   connecting  an attempt or a backoff delay is in progress; commands wait in ioredis' offline queue
 *   ready       usable
 *   closed      close() or destroy() was called; this state is final
 * Transitions: dormant -> connecting -> ready -> connecting ...; connecting -> dormant on giving up; any -> closed.
 */

import { EventEmitter } from 'node:events';
import { type Socket } from 'node:net';
import { type Redis } from 'ioredis';
import { BrokerConnectionError, ConfigError, RedisReplyError } from '../../errors.ts';
import { backoffMs } from '../../util/async/backoff.ts';
import { deferred, type Deferred } from '../../util/async/deferred.ts';
import { createClient, RECHECK_MS } from '../dialing/client.ts';
import { onNodeConnected } from '../dialing/cluster-redirects.ts';
import { hashSlotFor, SlotNotServedError, type HashSlot } from '../dialing/cluster.ts';
import { dial } from '../dialing/dial.ts';
import { explain, isBusy, isReplyError, isStaleServer, replyCode, withoutArguments } from '../base/errors.ts';
import { NEEDS_HASH_TAG } from '../base/hash-tag.ts';
import { renewLogin, type Login } from '../dialing/login-renewal.ts';
import { withDefaults, type CompleteOptions, type RedisOptions } from '../base/options.ts';
import { type RedisEvents } from '../base/port.ts';
import { probeServer } from '../dialing/probe.ts';
import { isSameServer } from '../address/same-server.ts';
import { type RedisServer, type RedisTarget } from '../address/url.ts';
import { reportBackgroundError } from '../base/background-errors.ts';
import { startWatchdog, type Watchdog } from './watchdog.ts';
import { setTimeout } from '../../util/async/timers.ts';

type State = 'dormant' | 'connecting' | 'ready' | 'closed';

/**
 * The backoff is reset only after a connection has lasted this long. Otherwise, a server that drops every connection
 * immediately would be flooded with reconnects.
 */
const STABLE_AFTER_MS = 2_000;

/**
 * Timeout for a probe. After it, a new probe is started, because the firewall or proxy that dropped the original
 * connection may have dropped the probe's connection too.
 */
const PROBE_TIMEOUT_MS = 20_000;

/** Maximum time that `close()` waits for pending replies. */
const CLOSE_TIMEOUT_MS = 5_000;

/**
 * Minimum size at which a command is suspected of causing disconnects. Servers and proxies close the connection if a
 * command exceeds their limit (client-query-buffer-limit and proto-max-bulk-len are at least 1 MB). Resending such a
 * command forever would block all commands behind it.
 */
const LARGE_BYTES = 512 * 1024;
/**
 * Number of disconnects after which a large command is rejected. It does not exceed a client's default number of
 * attempts, so the caller gets the real reason before it gives up.
 */
const MAX_LOSSES = 4;
const MIN_PROBATION_MS = 500;
const MAX_PROBATION_MS = 5_000;

/** All links in this process that have not been closed. */
const links = new Set<RedisLink>();

export class RedisLink {
  readonly displayUrl: string;
  readonly client: Redis;
  /**
   * The Redis Cluster hash slot of the keys. Null if the keys have no hash tag, in which case the server must not be a
   * cluster.
   */
  readonly hashSlot: HashSlot | null;
  readonly #servers: readonly RedisServer[];
  readonly #options: CompleteOptions;
  readonly #emitter = new EventEmitter();
  readonly #watchdog: Watchdog;
  /** Runs on each new socket before `ready` is emitted. Used to restore subscriptions. */
  readonly #prepare: (() => Promise<unknown>) | null;

  #state: State = 'dormant';
  #serverIndex = 0;
  /** Number of failed attempts since the connection was last stable. */
  #attempt = 0;
  /** Time since which the server has been reachable but busy or loading. */
  #busySince: number | null = null;
  #wasEverReady = false;
  #readySince = 0;
  #lastError: Error | null = null;
  #gaveUpWith: BrokerConnectionError | null = null;
  /** Settles when the current series of connection attempts succeeds or fails. */
  #outcome: Deferred<void> | null = null;
  readonly #ended: Deferred<void> = deferred();
  #closing = false;
  /**
   * Number of pending replies and active subscriptions. Counted only if an idle connection must not keep the process
   * alive.
   */
  #awaited = 0;
  #isIdleDisconnect = false;
  /**
   * The large command that was next in line for a reply when the connection was lost, the number of consecutive
   * disconnects, and the lifetime of the last connection. Before the final resend, a new connection must survive longer
   * than that without the command. If it does not, the network is at fault and the command is cleared of suspicion.
   */
  #suspect: { readonly command: unknown; readonly losses: number; readonly livedMs: number } | null = null;
  #isOnProbation = false;
  /** True if the current disconnect was caused by a command, not by the server or the network. */
  #isCommandAtFault = false;
  /** The credentials of the current socket. Null unless rotating credentials are configured. */
  #login: Login | null = null;
  #stopRenewingLogin: (() => void) | undefined;

  constructor(target: RedisTarget, options: RedisOptions, prepare: (() => Promise<unknown>) | null = null) {
    this.#options = withDefaults(options);
    // Each command that waits for the connection adds its own listener, and there may be thousands.
    this.#emitter.setMaxListeners(0);
    this.#prepare = prepare;
    this.displayUrl = target.displayUrl;
    this.hashSlot = hashSlotFor(target);
    this.#servers = this.#options.failover === 'shuffle' ? shuffled(target.servers) : target.servers;
    const first = this.#server;
    this.client = createClient({
      username: first.username,
      password: first.password,
      db: target.db,
      clientName: this.#options.clientName,
      dial: (signal) => this.#dial(signal),
      nextRetryDelay: () => this.#nextRetryDelay(),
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
      checkIntervalMs(this.#options),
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

  /** Emits `ready` again, so that listeners can catch up on anything that they missed. */
  emitReady(): void {
    if (this.isReady) this.#emit('ready');
  }

  off<E extends keyof RedisEvents>(event: E, listener: RedisEvents[E]): void {
    this.#emitter.off(event, listener);
  }

  /** Starts connecting if necessary, and settles when the current series of attempts succeeds or fails. */
  connect(): Promise<void> {
    if (this.#state === 'closed' || this.#closing) return Promise.reject(this.closedError());
    if (this.#state === 'ready') return Promise.resolve();
    if (this.#state === 'dormant') this.begin();
    return (this.#outcome as Deferred<void>).promise;
  }

  /** Starts a new series of connection attempts. Also called when a command is sent on a dormant link. */
  begin(): void {
    this.#enter('connecting');
    this.#attempt = 0;
    this.#busySince = null;
    this.#gaveUpWith = null;
    this.#lastError = null;
    // Ignore the rejection, because each failed attempt is handled by the retry strategy.
    this.client.connect().catch(() => undefined);
  }

  get holdsProcess(): boolean {
    return this.#options.holdsProcess;
  }

  /**
   * Keeps the process alive while a reply or a pub/sub message is awaited. Each call must be paired with {@link unref}.
   */
  ref(): void {
    this.#awaited += 1;
    if (this.#awaited === 1) (this.client.stream as Socket | undefined)?.ref();
  }

  unref(): void {
    this.#awaited -= 1;
    this.#unrefIfIdle();
  }

  #unrefIfIdle(): void {
    if (!this.holdsProcess && this.#awaited === 0) (this.client.stream as Socket | undefined)?.unref();
  }

  /** Returns the error for a command that failed because of the connection, as opposed to an error reply from Redis. */
  connectionError(): BrokerConnectionError {
    if (this.#state === 'closed' || this.#closing) return this.closedError();
    return this.#gaveUpWith ?? this.#failure(`the connection to ${this.displayUrl} was lost before the reply came`);
  }

  /**
   * Returns true if a command was rejected because this server cannot serve it now, and reconnecting will find the
   * right server.
   */
  isStale(error: Error): boolean {
    return isStaleServer(error) || this.hashSlot?.isRedirect(error) === true;
  }

  closedError(): BrokerConnectionError {
    return new BrokerConnectionError(`the connection to ${this.displayUrl} is closed`);
  }

  async close(): Promise<void> {
    if (this.#state === 'closed') return this.#ended.promise;
    if (!this.#closing) {
      this.#closing = true;
      if (this.#state === 'ready') {
        // Replies arrive in order, so the reply to this PING means that all earlier commands have completed.
        const timeout = setTimeout(() => this.destroy(), CLOSE_TIMEOUT_MS);
        await this.client.ping().catch(() => undefined);
        clearTimeout(timeout);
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
      // If ioredis is disconnected during a retry delay, it never rejects its queued commands. One more attempt, which
      // fails immediately, makes it shut down properly.
      this.client.connect().catch(() => undefined);
    } else if (wasDormant) {
      this.#ended.resolve();
    } else {
      // The stream is undefined while the first attempt is still opening its socket.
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

  /**
   * Returns the current reply timeout. The handshake uses the connect timeout. After that, the maximum blocking time is
   * added to the reply timeout.
   */
  #replyLimitMs(): number | null {
    const { connectTimeoutMs, replyTimeoutMs, maxBlockMs } = this.#options;
    if (this.client.status === 'connect') return connectTimeoutMs;
    return replyTimeoutMs === null || maxBlockMs === Infinity ? null : replyTimeoutMs + maxBlockMs;
  }

  /**
   * Returns how long the server may be silent before it is probed. Returns null (no probe) during the handshake, which
   * has a shorter timeout, and if the reply timeout is disabled.
   */
  #probeAfterMs(isDoubted: boolean): number | null {
    const { replyTimeoutMs, maxBlockMs, probeAfterMs } = this.#options;
    if (this.client.status !== 'ready' || replyTimeoutMs === null || maxBlockMs === Infinity) return null;
    return (isDoubted ? 0 : probeAfterMs) + maxBlockMs;
  }

  #probe(): Promise<boolean> {
    for (const other of links) {
      if (other !== this && other.isReady && isSameServer(other.#server, this.#server)) other.#watchdog.markSuspect();
    }
    const { username, password } = this.#server;
    const redial = async (signal: AbortSignal): Promise<Socket> =>
      (await dial(this.#server, this.hashSlot, this.#options.connectTimeoutMs, signal)).socket;
    return probeServer(this.displayUrl, { username, password, dial: redial }, PROBE_TIMEOUT_MS);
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
      // Prevent an unhandled rejection if no caller awaits this promise. Callers that do await it still get the error.
      this.#outcome.promise.catch(() => undefined);
    } else if (state === 'ready') {
      this.#outcome?.resolve();
    } else {
      this.#outcome?.reject(state === 'closed' ? this.closedError() : this.connectionError());
    }
  }

  async #dial(signal: AbortSignal): Promise<Socket> {
    if (this.#state === 'closed') throw this.closedError();
    const { socket, login } = await dial(this.#server, this.hashSlot, this.#options.connectTimeoutMs, signal);
    this.#login = login;
    return socket;
  }

  /**
   * The retry strategy, which ioredis calls whenever the socket closes. Handles disconnects and failover. Returns the
   * delay before the next attempt, or null to give up.
   */
  #nextRetryDelay(): number | null {
    if (!this.#options.resend) this.#rejectUnanswered();
    if (this.#closing || this.#state === 'closed') return null;
    const error = this.#lastError;
    if (this.#state === 'ready') {
      this.#trackSuspect();
      if (this.#isCommandAtFault || performance.now() - this.#readySince >= STABLE_AFTER_MS) this.#attempt = 0;
      this.#isCommandAtFault = false;
      this.#enter('connecting');
      this.#emit('lost', error && (isReplyError(error) ? this.#asConnectionError(error) : error));
      // Do not reconnect an idle, unreferenced connection, because the retry timers would keep the process alive.
      this.#isIdleDisconnect = !this.holdsProcess && this.#awaited === 0;
      if (this.#isIdleDisconnect) return null;
    }
    if (this.#isOnProbation) this.#suspect = null;
    this.#isOnProbation = false;
    if ((isBusy(error) || error instanceof SlotNotServedError) && !this.#isBusyForTooLong()) {
      // Try the next seed URL, which may be in a healthy part of the cluster.
      if (error instanceof SlotNotServedError) this.#failOver();
      this.#lastError = null;
      this.#emit('retrying', RECHECK_MS, this.#attempt, error && this.#asConnectionError(error));
      return RECHECK_MS;
    }

    this.#attempt += 1;
    const explanation = explain(error);
    const { maxRetries, retryOnConnect, retryOnLoss, retryRefusals } = this.#options;
    const isRefused = explanation.final && !(retryRefusals && explanation.ofServer === true);
    // With several servers, try each of them once before treating an error as permanent.
    const shouldGiveUp = this.#wasEverReady
      ? !retryOnLoss && this.hashSlot?.isRedirect(error) !== true
      : (isRefused || !retryOnConnect) && this.#attempt >= this.#servers.length;
    if (shouldGiveUp || (maxRetries && this.#attempt > maxRetries)) {
      this.#gaveUpWith = this.#failure(`cannot connect to ${this.displayUrl}`);
      return null;
    }
    this.#failOver();
    // As in Celery, fail over to the next server immediately, and back off only after all servers have been tried.
    const round = Math.ceil(this.#attempt / this.#servers.length);
    const isRoundDone = this.#attempt % this.#servers.length === 0;
    const delayMs = isRoundDone ? backoffMs(this.#options.backoff, round) : 0;
    this.#lastError = null;
    this.#emit('retrying', delayMs, this.#attempt, error && this.#asConnectionError(error));
    if (this.#attempt > 1) this.#reportIfUnobserved(explanation.message, isReplyError(error));
    return delayMs;
  }

  /**
   * Reports a connection failure that would otherwise not be logged. Outages are normally logged by a connection that
   * has `retrying` listeners. That does not cover a server that rejects only new connections (changed password,
   * maxclients), or the only connection of a pool child.
   */
  #reportIfUnobserved(reason: string, isRefusal: boolean): void {
    const isObserved = (link: RedisLink): boolean => link.#emitter.listenerCount('retrying') > 0;
    if (isObserved(this)) return;
    const siblings = [...links].filter((link) => !link.isDormant && isSameServer(link.#server, this.#server));
    if (!siblings.some((link) => link.isReady) && (!isRefusal || siblings.some(isObserved))) return;
    reportBackgroundError(
      `Cannot open another connection to ${this.displayUrl}, so operations that need it are waiting: ${reason}`,
    );
  }

  #isBusyForTooLong(): boolean {
    this.#busySince ??= performance.now();
    return performance.now() - this.#busySince >= (this.#options.busyLimitMs ?? Infinity);
  }

  #failOver(): void {
    if (this.#servers.length === 1) return;
    this.#serverIndex = (this.#serverIndex + 1) % this.#servers.length;
    // ioredis rereads these options for each new connection.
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

  #trackSuspect(): void {
    const { commandQueue } = this.client;
    const command = commandQueue.peekFront()?.command;
    const bytes = bytesOf(command?.args ?? []);
    if (command === undefined || bytes < LARGE_BYTES) {
      this.#suspect = null;
      return;
    }
    const losses = (this.#suspect?.command === command ? this.#suspect.losses : 0) + 1;
    this.#suspect = { command, losses, livedMs: performance.now() - this.#readySince };
    if (losses < MAX_LOSSES) return;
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
    if (this.#suspect?.losses !== MAX_LOSSES - 1) return 0;
    this.#isOnProbation = true;
    return Math.min(Math.max(2 * this.#suspect.livedMs, MIN_PROBATION_MS), MAX_PROBATION_MS);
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
    if (this.hashSlot !== null) {
      this.hashSlot.isCluster ||= isCluster;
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
    // Keep the first error, which is usually the cause. The exception is NOAUTH, which may only be a consequence of a
    // rejected AUTH.
    const isEcho = isReplyError(this.#lastError) && replyCode(this.#lastError) === 'NOAUTH';
    if (this.#lastError === null || isEcho) this.#lastError = withoutArguments(error);
    // Reconnect if SELECT was rejected, because ioredis would otherwise continue in database 0.
    if (wasSelect) this.client.disconnect(true);
  }

  async #onReady(): Promise<void> {
    if (this.#state === 'closed') return;
    if (this.#prepare) {
      try {
        await this.#prepare();
      } catch (error) {
        // The setup was rejected (by an ACL, for example) or the connection was lost. The retry that follows reports
        // the cause.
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
    this.#unrefIfIdle();
    if (this.#login !== null)
      this.#stopRenewingLogin = renewLogin(this.#login, this.displayUrl, (args) => this.#logIn(args));
    if (this.hashSlot?.isCluster === true) onNodeConnected(this.hashSlot, this.client, this.#prepare !== null);
    this.#emit('ready');
  }

  /** Reauthenticates with new credentials. A subscriber connection cannot send AUTH, so it reconnects instead. */
  async #logIn(args: readonly string[]): Promise<void> {
    if (this.#prepare === null) await this.client.call('AUTH', ...args);
    else this.client.disconnect(true);
  }

  /** Called when ioredis stops reconnecting, because the link was closed or the retry strategy gave up. */
  #onEnd(): void {
    if (this.#closing || this.#state === 'closed') {
      this.#stopWatching();
      this.#enter('closed');
      this.#ended.resolve();
      return;
    }
    this.#enter('dormant');
    if (this.#isIdleDisconnect) this.#isIdleDisconnect = false;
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
    // Defer the event, because this method may be called in the middle of an ioredis state change.
    process.nextTick(() => this.#emitter.emit(event, ...args));
  }
}

function bytesOf(args: readonly unknown[]): number {
  return args.reduce<number>((sum, arg) => sum + (Buffer.isBuffer(arg) ? arg.length : String(arg).length), 0);
}

/**
 * Returns the number of bytes that the operating system has not yet accepted. Node.js counts them as written, and
 * exposes the remainder only on the internal handle that it uses for socket timeouts.
 */
function unsentBytes(socket: Socket): number {
  return (socket as { _handle?: { writeQueueSize?: number } | null })._handle?.writeQueueSize ?? 0;
}

/**
 * Returns the watchdog's check interval: a quarter of the shortest monitored timeout, clamped to between 10 ms and 1 s.
 */
function checkIntervalMs({ connectTimeoutMs, replyTimeoutMs, healthCheckMs, probeAfterMs }: CompleteOptions): number {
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
