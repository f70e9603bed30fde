/** Estimates from a worker's heartbeats how far its clock is from the manager's. */
import type { ReceivedEvent } from '../../events/receiver.ts';

/** An event that was delayed looks like a clock that is behind, so the least delayed one of this period counts. */
const WINDOW_MS = 10_000;
/** Smaller offsets are harmless, and would change the stored roster with each period. */
const RESOLUTION_MS = 5000;

export class ClockOffset {
  /** Positive if the worker's clock is ahead. Null until a whole period has been observed. */
  ms: number | null = null;
  #window: { readonly fromMs: number; maxMs: number } | undefined;

  record({ timestamp, local_received: received }: ReceivedEvent): void {
    const [atMs, offsetMs] = [received * 1000, (timestamp - received) * 1000];
    const window = (this.#window ??= { fromMs: atMs, maxMs: offsetMs });
    window.maxMs = Math.max(window.maxMs, offsetMs);
    if (atMs - window.fromMs < WINDOW_MS) return;
    this.ms = Math.round(window.maxMs / RESOLUTION_MS) * RESOLUTION_MS || 0;
    this.#window = { fromMs: atMs, maxMs: offsetMs };
  }
}
