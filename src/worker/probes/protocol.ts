/** The shared memory layout and the messages between the worker and its probe thread. */

/** Indexes into the shared Int32Array. The worker writes the values, and the probe thread reads them. */
export const CONSUMING = 0;
export const BEAT = 1;
export const SHARED_LENGTH = 2;

export interface ProbeThreadData {
  /** The port to listen on, or null to disable that server. If both ports are equal, one server handles both. */
  readonly healthPort: number | null;
  readonly metricsPort: number | null;
  /** The address to listen on, or null for all addresses. */
  readonly host: string | null;
  readonly shared: Int32Array;
  /** See `LoopBlockLimit.shared`. */
  readonly blockLimit: Int32Array;
}

export type ProbeReport =
  /** Sent when all servers are listening, with their actual port numbers. */
  | { readonly kind: 'listening'; readonly healthPort: number | null; readonly metricsPort: number | null }
  | { readonly kind: 'failed'; readonly message: string }
  /** Requests the current metrics from the worker, because a client has called /metrics. */
  | { readonly kind: 'metrics' };

export type ProbeCommand =
  | { readonly kind: 'metrics'; readonly text: string; readonly contentType: string }
  | { readonly kind: 'warning'; readonly text: string };
