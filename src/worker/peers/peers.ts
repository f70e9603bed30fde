/** Tracks the other workers by their heartbeats. Counterpart: the workers of celery/events/state.py in gossip, 5.6.3. */
import { intervalIn, maxSilenceMs, RedisLatency, UNKNOWN_INTERVAL } from '../../events/heartbeats.ts';

export interface Peer {
  /** When the peer's last event was received, in Unix milliseconds on this machine's clock. */
  readonly lastSeenAt: number;
  /** The peer's heartbeat interval in seconds. */
  readonly freq: number;
  readonly pid: unknown;
}

export interface PeerHandlers {
  readonly joined: (name: string) => void;
  readonly left: (name: string) => void;
  readonly lost: (name: string) => void;
}

/** Maximum number of peers to track, so that events with ever-changing node names cannot exhaust memory. */
const MAX_PEERS = 10_000;

export class Peers {
  readonly latency = new RedisLatency();
  readonly #handlers: PeerHandlers;
  readonly #peers = new Map<string, Peer>();

  constructor(handlers: PeerHandlers) {
    this.#handlers = handlers;
  }

  get all(): ReadonlyMap<string, Peer> {
    return this.#peers;
  }

  recordEvent(name: string, type: string, event: Readonly<Record<string, unknown>>, nowMs: number): void {
    const known = this.#peers.get(name);
    if (type === 'worker-offline') {
      if (this.#peers.delete(name)) this.#handlers.left(name);
      return;
    }
    if (known === undefined && this.#peers.size >= MAX_PEERS) return;
    const { freq, pid } = event;
    this.#peers.set(name, { lastSeenAt: nowMs, freq: intervalIn(freq) ?? known?.freq ?? UNKNOWN_INTERVAL, pid });
    if (known === undefined) this.#handlers.joined(name);
  }

  /** Returns the number of other workers that are alive. */
  alive(nowMs: number): number {
    let count = 0;
    for (const peer of this.#peers.values()) if (this.#isAlive(peer, nowMs)) count += 1;
    return count;
  }

  /** Removes the workers whose heartbeats have stopped, and reports each as lost. */
  removeExpired(nowMs: number): void {
    for (const [name, peer] of this.#peers) {
      if (this.#isAlive(peer, nowMs)) continue;
      this.#peers.delete(name);
      this.#handlers.lost(name);
    }
  }

  #isAlive({ lastSeenAt, freq }: Peer, nowMs: number): boolean {
    return nowMs < lastSeenAt + maxSilenceMs(freq, this.latency.delayMs(nowMs));
  }
}
