/**
 * Decides which worker processes run, and how the others have left. Silence alone is no proof of death, so it uses:
 *
 *   worker events   signs of life, and `worker-offline` for a shutdown
 *   `stats`         a sign of life without heartbeats. Its uptime tells a restart from a reconnect
 *   the lease       of a celeriac worker, which is renewed even while its event loop is blocked
 *   the mailbox     of a Python worker, which it removes from Redis only if it shuts down
 */
import { randomUUID } from 'node:crypto';
import { mayBeAlive } from '../../broker/places/members.ts';
import { intervalIn, maxSilenceMs, RedisLatency } from '../../events/heartbeats.ts';
import type { ReceivedEvent } from '../../events/receiver.ts';
import { eventTimeMs, MAX_NAME_LENGTH } from '../../features/history/changes.ts';
import { ROSTER_MAX_AGE_MS, type Departure, type WorkerProcess } from '../../features/history/roster.ts';
import type { Fleet } from '../../operations/base/fleet.ts';
import { textOrNull } from '../../util/values/text-or-null.ts';
import { ClockOffset } from './clock-offset.ts';

/** Process details from a worker's reply to `stats`. */
export interface Identity {
  readonly name: string;
  readonly pid: number;
  readonly startedMs: number;
  /** How long the reply took. The process may have started that much earlier. */
  readonly replyMs: number;
  readonly isSolo: boolean;
}

type Presence = Pick<Fleet, 'members' | 'mailboxes'>;

/** An overdue worker is asked for a reply. It has left once it has been silent for twice as long, and has missed this many. */
const MIN_MISSES = 3;
/** Interval at which a worker is asked that may have died long ago, or has not replied for a while. */
const ASK_AGAIN_MS = 30_000;
/** Two start times that differ by less are the same. The uptime has whole seconds, and the replies' times are added. */
const START_TOLERANCE_MS = 2000;
const MAX_DEPARTED = 200;

export class WorkerTracker {
  /** In the order in which they came online. */
  readonly processes: WorkerProcess[];
  readonly #latency: RedisLatency;
  readonly #clocks = new WeakMap<WorkerProcess, ClockOffset>();
  readonly #misses = new Map<WorkerProcess, number>();
  /** Time of the last request by node name, for the workers that are not online. */
  readonly #askedAt = new Map<string, number>();
  #listeningSinceMs: number;

  constructor(processes: WorkerProcess[], nowMs: number, latency = new RedisLatency()) {
    this.processes = processes;
    this.#latency = latency;
    this.#listeningSinceMs = nowMs;
  }

  /** Notes that events were missed until now, so that the silence before counts for nothing. */
  resume(nowMs: number): void {
    this.#listeningSinceMs = nowMs;
    this.#misses.clear();
  }

  /** Returns the workers whose `stats` the next `update` needs. */
  namesToAsk(events: readonly ReceivedEvent[], { mailboxes }: Presence, nowMs: number): string[] {
    const online = this.processes.filter(({ status }) => status === 'online');
    const names = new Set<string>();
    for (const { type, hostname, pid } of events)
      if (type === 'worker-online' || this.#latest(hostname, pid)?.status !== 'online') names.add(hostname);
    for (const process of online)
      if (!this.#isObserved(process) || nowMs - process.lastSeenMs > this.#overdueMs(process, nowMs))
        names.add(process.name);
    const onlineNames = new Set(online.map(({ name }) => name));
    for (const [name, atMs] of this.#askedAt) if (nowMs - atMs > ASK_AGAIN_MS) this.#askedAt.delete(name);
    for (const name of mailboxes) {
      if (onlineNames.has(name) || this.#askedAt.has(name)) continue;
      this.#askedAt.set(name, nowMs);
      names.add(name);
    }
    return [...names];
  }

  /** Applies the events since the last update, and the replies of the workers that were asked. */
  update(events: readonly ReceivedEvent[], replies: readonly Identity[], presence: Presence, nowMs: number): void {
    for (const event of events) this.#onEvent(event, replies);
    for (const identity of replies) {
      const known = this.#latest(identity.name, identity.pid);
      // A worker replies until the end of its shutdown.
      if (known?.status === 'stopped' && isSame(known, identity) !== false) continue;
      // A new process must sort after the known one, or each further reply would add another.
      const fromMs = Math.max(identity.startedMs - 1000, (known?.fromMs ?? 0) + 1);
      const process = this.#processOf(identity, isSame(known, identity) !== false, fromMs);
      noteStart(process, identity);
      process.isSolo = identity.isSolo;
      process.language ??= presence.members.some(({ node }) => node === identity.name) ? 'node' : 'python';
      this.#seen(process, nowMs);
    }
    for (const process of this.processes) {
      if (process.status === 'online') process.status = this.#departureOf(process, presence, nowMs) ?? 'online';
      else if (process.status === 'silent' && this.#hasSuccessor(process)) process.status = 'lost';
      if (process.status === 'online') continue;
      const isExact = this.#isObserved(process) && process.heartbeatSeconds !== null;
      process.leftByMs ??= isExact ? Math.min(nowMs, process.lastSeenMs + this.#overdueMs(process, nowMs)) : nowMs;
    }
  }

  /** Forgets and returns the processes that left too long ago, or are too many. Those that shut down go first. */
  prune(nowMs: number): WorkerProcess[] {
    const matters = ({ status, tasks }: WorkerProcess): number => Number(status !== 'stopped' || tasks?.length !== 0);
    const removed = this.processes
      .filter(({ status }) => status !== 'online')
      .sort((a, b) => matters(b) - matters(a) || b.lastSeenMs - a.lastSeenMs)
      .filter(({ lastSeenMs }, at) => at >= MAX_DEPARTED || nowMs - lastSeenMs > ROSTER_MAX_AGE_MS);
    for (const process of removed) {
      this.processes.splice(this.processes.indexOf(process), 1);
      this.#misses.delete(process);
    }
    return removed;
  }

  #onEvent(event: ReceivedEvent, replies: readonly Identity[]): void {
    const { type, hostname: name, pid, freq, active, processed, sw_ident: software } = event;
    const [atMs, isStart] = [Math.round(event.local_received * 1000), type === 'worker-online'];
    const known = this.#latest(name, pid);
    const identity = replies.find((reply) => reply.name === name && reply.pid === pid);
    // In a container, a restarted worker has the same pid. Python also sends `worker-online` after a reconnect, but
    // has then usually processed tasks.
    const mayBeNew = isStart || (known !== undefined && (known.status !== 'online' || !this.#isObserved(known)));
    const isKnown = !mayBeNew || (isSame(known, identity) ?? (!isStart || Number(processed) > 0));
    const process = this.#processOf({ name, pid }, isKnown, isStart ? consumingSinceMs(event) : null);
    if (identity !== undefined) noteStart(process, identity);
    // A process that was known only from a reply had its start on the manager's clock.
    if (process.heartbeatSeconds === null && process.startedMs !== null) {
      process.fromMs = isStart ? consumingSinceMs(event) : eventTimeMs(event) - (atMs - process.startedMs + 1000);
      this.processes.sort((a, b) => a.fromMs - b.fromMs);
    }
    if (typeof software === 'string') process.language = software === 'celeriac' ? 'node' : 'python';
    // The event that the command `heartbeat` causes has no count, and promises no further events.
    if (Number.isSafeInteger(active) && intervalIn(freq) !== null) {
      const blockedBy = textOrNull(event['celeriac_blocked_by'])?.slice(0, MAX_NAME_LENGTH);
      Object.assign(process, { active, activeAtMs: eventTimeMs(event), heartbeatSeconds: freq, blockedBy });
    }
    this.#compareClocks(process, event);
    this.#seen(process, atMs);
    if (type === 'worker-offline') process.status = 'stopped';
  }

  #compareClocks(process: WorkerProcess, event: ReceivedEvent): void {
    const offset = this.#clocks.getOrInsertComputed(process, () => new ClockOffset());
    offset.record(event);
    if (offset.ms !== null) process.clockOffsetMs = offset.ms === 0 ? undefined : offset.ms;
  }

  /** Returns the known process, or adds one. A process with the same pid cannot be running any longer. */
  #processOf({ name, pid }: Pick<Identity, 'name' | 'pid'>, isKnown: boolean, fromMs: number | null): WorkerProcess {
    const known = this.#latest(name, pid);
    if (known !== undefined && isKnown) return known;
    if (known?.status === 'online') known.status = this.#unannounced(known);
    const previous = this.processes.findLast((process) => process.name === name);
    const process: WorkerProcess = {
      id: randomUUID(),
      name,
      pid,
      status: 'online',
      language: null,
      fromMs: fromMs ?? previous?.lastSeenMs ?? 0,
      startedMs: null,
      lastSeenMs: 0,
      leftByMs: null,
      heartbeatSeconds: null,
      isSolo: false,
      active: null,
      tasks: null,
    };
    this.processes.splice(this.processes.findLastIndex((other) => other.fromMs <= process.fromMs) + 1, 0, process);
    return process;
  }

  #seen(process: WorkerProcess, atMs: number): void {
    Object.assign(process, {
      status: 'online',
      tasks: null,
      finishedActive: 0,
      leftByMs: null,
      lastSeenMs: Math.max(process.lastSeenMs, atMs),
    });
    this.#misses.delete(process);
  }

  #departureOf(process: WorkerProcess, { members, mailboxes }: Presence, nowMs: number): Departure | null {
    const silenceMs = nowMs - Math.max(process.lastSeenMs, this.#listeningSinceMs);
    if (silenceMs <= this.#overdueMs(process, nowMs)) return null;
    const misses = (this.#misses.get(process) ?? 0) + 1;
    this.#misses.set(process, misses);
    if (misses < MIN_MISSES) return null;
    // A successor has its own lease and the same mailbox, so these say nothing about this process.
    const hasSuccessor = this.#hasSuccessor(process);
    // A Python worker has no lease, even if a celeriac worker has the same name.
    const leases = process.language === 'python' ? [] : members.filter(({ node }) => node === process.name);
    if (leases.length > 0 && !hasSuccessor) return leases.some(mayBeAlive) ? null : 'lost';
    if (silenceMs <= 2 * this.#overdueMs(process, nowMs)) return null;
    if (hasSuccessor || process.language !== 'python' || process.startedMs === null) return this.#unannounced(process);
    if (!mailboxes.includes(process.name)) return 'stopped';
    return process.isSolo ? 'silent' : 'lost';
  }

  /** Judges a process that has left without `worker-offline`, by whether that event would have been received. */
  #unannounced(process: WorkerProcess): Departure {
    return process.heartbeatSeconds !== null && this.#isObserved(process) ? 'lost' : 'gone';
  }

  #overdueMs({ heartbeatSeconds }: WorkerProcess, nowMs: number): number {
    return maxSilenceMs(heartbeatSeconds ?? 0, this.#latency.delayMs(nowMs));
  }

  #isObserved({ lastSeenMs }: WorkerProcess): boolean {
    return lastSeenMs >= this.#listeningSinceMs;
  }

  #hasSuccessor(process: WorkerProcess): boolean {
    return this.processes.some((other) => other.name === process.name && other.fromMs > process.fromMs);
  }

  #latest(name: string, pid: number): WorkerProcess | undefined {
    return this.processes.findLast((process) => process.name === name && process.pid === pid);
  }
}

/** Returns the earliest time of a task event of the process that has sent this `worker-online`. */
function consumingSinceMs(event: ReceivedEvent): number {
  const { timestamp, celeriac_consuming_since: since } = event;
  const leadSeconds = typeof since === 'number' && since > 0 ? Math.max(0, timestamp - since) : 0;
  return eventTimeMs(event) - Math.round(leadSeconds * 1000);
}

function noteStart(process: WorkerProcess, { startedMs, replyMs }: Identity): void {
  if (process.startedMs === null) Object.assign(process, { startedMs, replyMs });
}

/** Compares the start times of a process and of a reply. Returns null if one of them is missing. */
function isSame(process: WorkerProcess | undefined, identity: Identity | undefined): boolean | null {
  if (process?.startedMs == null || identity === undefined) return null;
  const laterMs = identity.startedMs - process.startedMs;
  return Math.abs(laterMs) < START_TOLERANCE_MS + (laterMs > 0 ? identity.replyMs : (process.replyMs ?? 0));
}
