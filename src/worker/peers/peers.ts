/**
 * The other workers, as known from their heartbeats. A worker counts as alive for twice its own interval after its last one.
 * Counterpart: the workers of celery/events/state.py as gossip keeps them, 5.6.3.
 */
export interface Peer {
  /** Unix milliseconds, by this machine's clock. */
  readonly heardAt: number;
  /** Seconds between its heartbeats. */
  readonly freq: number;
  readonly pid: unknown;
}

export interface PeerHandlers {
  readonly joined: (name: string) => void;
  readonly left: (name: string) => void;
  readonly lost: (name: string) => void;
}

/** Celery: HEARTBEAT_EXPIRE_WINDOW, 200 %. */
const WINDOW = 2;
/** For a worker whose events have no valid `freq`. */
const USUAL_FREQ = 60;
/** Events under ever new names must not fill the memory. */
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

  heard(name: string, type: string, event: Readonly<Record<string, unknown>>, nowMs: number): void {
    const known = this.#peers.get(name);
    if (type === 'worker-offline') {
      if (this.#peers.delete(name)) this.#handlers.left(name);
      return;
    }
    if (known === undefined && this.#peers.size >= MAX_PEERS) return;
    const { freq, pid } = event;
    const isFreq = typeof freq === 'number' && freq > 0 && freq <= 86_400;
    this.#peers.set(name, { heardAt: nowMs, freq: isFreq ? freq : (known?.freq ?? USUAL_FREQ), pid });
    if (known === undefined) this.#handlers.joined(name);
  }

  /** How many other workers are alive. */
  alive(nowMs: number): number {
    let count = 0;
    for (const peer of this.#peers.values()) if (isAlive(peer, nowMs)) count += 1;
    return count;
  }

  /** Forgets the workers whose heartbeats have stopped. */
  look(nowMs: number): void {
    for (const [name, peer] of this.#peers) {
      if (isAlive(peer, nowMs)) continue;
      this.#peers.delete(name);
      this.#handlers.lost(name);
    }
  }
}

function isAlive({ heardAt, freq }: Peer, nowMs: number): boolean {
  return nowMs < heardAt + freq * WINDOW * 1000;
}
