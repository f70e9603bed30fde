/**
 * Tracks the other workers by their heartbeats. A worker counts as alive until twice its heartbeat interval has passed
 * since its last event. Counterpart: the workers of celery/events/state.py as gossip tracks them, 5.6.3.
 */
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

/**
 * A peer is lost after this many heartbeat intervals without an event. Same as Celery's HEARTBEAT_EXPIRE_WINDOW of
 * 200%.
 */
const WINDOW = 2;
/** Default heartbeat interval in seconds, for a worker whose events have no valid `freq`. */
const DEFAULT_FREQ = 60;
/** Maximum number of peers to track, so that events with ever-changing node names cannot exhaust memory. */
const MAX_PEERS = 10_000;

export class Peers {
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
    const isFreq = typeof freq === 'number' && freq > 0 && freq <= 86_400;
    this.#peers.set(name, { lastSeenAt: nowMs, freq: isFreq ? freq : (known?.freq ?? DEFAULT_FREQ), pid });
    if (known === undefined) this.#handlers.joined(name);
  }

  /** Returns the number of other workers that are alive. */
  alive(nowMs: number): number {
    let count = 0;
    for (const peer of this.#peers.values()) if (isAlive(peer, nowMs)) count += 1;
    return count;
  }

  /** Removes the workers whose heartbeats have stopped, and reports each as lost. */
  removeExpired(nowMs: number): void {
    for (const [name, peer] of this.#peers) {
      if (isAlive(peer, nowMs)) continue;
      this.#peers.delete(name);
      this.#handlers.lost(name);
    }
  }
}

function isAlive({ lastSeenAt, freq }: Peer, nowMs: number): boolean {
  return nowMs < lastSeenAt + freq * WINDOW * 1000;
}
