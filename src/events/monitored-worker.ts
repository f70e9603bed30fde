/** The state of a worker, reconstructed from its events. Counterpart: celery/events/state.py Worker, 5.6.3. */
import { intervalIn, maxSilenceMs, UNKNOWN_INTERVAL } from './heartbeats.ts';
import type { ReceivedEvent } from './receiver.ts';

/** Number of recent heartbeats to keep. */
const MAX_HEARTBEATS = 4;

/** A worker as a `ClusterState` knows it from its heartbeats. A nullable field is null until an event reports it. */
export class MonitoredWorker {
  /** The worker's node name, such as `celery@host`. */
  readonly hostname: string;
  /** The id of the worker's main process on its host. */
  pid: number | null = null;
  /** Seconds between heartbeats. It is 60 until an event reports it. */
  freq: number = UNKNOWN_INTERVAL;
  /** The logical (Lamport) clock value of the latest event. */
  clock = 0;
  /** Number of tasks that were running at the last heartbeat. */
  active: number | null = null;
  /** Number of tasks that the worker has accepted since it started. */
  processed: number | null = null;
  /** The load averages of the worker's host over 1, 5 and 15 minutes. */
  loadavg: readonly number[] | null = null;
  /** The worker's software: `celeriac`, or `py-celery` for a Python worker. */
  swIdent: string | null = null;
  /** The version of the worker's software. */
  swVer: string | null = null;
  /** The worker's operating system, such as `Linux`. */
  swSys: string | null = null;
  /** Times of the latest events from this worker, in Unix seconds, oldest first. Empty after `worker-offline`. */
  readonly heartbeats: number[] = [];

  constructor(hostname: string) {
    this.hostname = hostname;
  }

  /** Applies a `worker-*` event. Fields that the event omits keep their values. */
  update(subject: string, event: ReceivedEvent): void {
    const { pid, freq, clock, active, processed, loadavg, sw_ident, sw_ver, sw_sys } = event;
    this.pid = numberOr(pid, this.pid);
    this.freq = intervalIn(freq) ?? this.freq;
    this.clock = clock;
    this.active = numberOr(active, this.active);
    this.processed = numberOr(processed, this.processed);
    if (Array.isArray(loadavg)) this.loadavg = loadavg.filter((load) => typeof load === 'number');
    this.swIdent = stringOr(sw_ident, this.swIdent);
    this.swVer = stringOr(sw_ver, this.swVer);
    this.swSys = stringOr(sw_sys, this.swSys);
    if (subject === 'offline') this.heartbeats.length = 0;
    else this.heard(event.local_received);
  }

  /** Records that the worker was alive at the given time. Task events count as heartbeats too. */
  heard(at: number): void {
    if (this.heartbeats.length >= MAX_HEARTBEATS) this.heartbeats.shift();
    this.heartbeats.push(at);
  }

  /**
   * Returns false if the worker has gone offline, or has been silent for three heartbeat intervals and at least six seconds.
   *
   * @param now - the current time in Unix seconds.
   */
  isAlive(now: number = Date.now() / 1000): boolean {
    const last = this.heartbeats.at(-1);
    return last !== undefined && now < last + maxSilenceMs(this.freq) / 1000;
  }
}

function numberOr<Else>(value: unknown, fallback: Else): number | Else {
  return typeof value === 'number' ? value : fallback;
}

function stringOr<Else>(value: unknown, fallback: Else): string | Else {
  return typeof value === 'string' ? value : fallback;
}
