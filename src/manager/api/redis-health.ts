/**
 * Whether Redis answers, so that nobody who asks over HTTP waits long for one that is away. Nothing is begun while it is;
 * what was begun when it went goes on when it is back, to its end, although its caller was told not to wait.
 */
import { BackendError } from '../../errors.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { sleep } from '../../util/async/sleep.ts';
import { setInterval, setTimeout } from '../../util/async/timers.ts';

/** Without a connection. */
const AWAY_MS = 800;
/** A connection that is there may be silent for longer: Redis is at something slow, or the machine is busy. */
const SILENT_MS = 3000;
/** Over a slower one no connection can be made; and a PING may have waited for one. */
const SLOWEST_LINE_MS = 4000;
/** Requests that take longer than this have Redis asked whether it is still there. */
const LOOK_MS = 200;

/** How often the time that a PING waits is looked at. */
const STEP_MS = 20;

interface Beat {
  readonly ended: Promise<void>;
  hasEnded: boolean;
  isAnswered: boolean;
  /**
   * How long this process was free to read the answer. While it is at something else answers lie there unread, and Redis
   * cannot be blamed for that.
   */
  waitedMs: number;
}

export class Pulse {
  readonly #ports: readonly RedisPort[];
  /** What the way to Redis and back took last: a slow line is no silence. */
  #lineMs = 0;
  /** The PINGs without an answer: they wait for a connection, so one of each is enough. */
  #beat: Beat | undefined;

  constructor(ports: readonly RedisPort[]) {
    this.#ports = ports;
  }

  /** False, within a moment, when Redis is away. */
  async beats(): Promise<boolean> {
    const beat = (this.#beat ??= this.#send());
    return (
      (await isAnswered(beat, AWAY_MS)) || (this.#isConnected && (await isAnswered(beat, SILENT_MS + this.#lineMs)))
    );
  }

  /** To be called before anything is begun. @throws BackendError when Redis is away. */
  async require(): Promise<void> {
    const isSure = this.#isConnected && this.#beat === undefined;
    if (!isSure && !(await this.beats())) throw new BackendError('Redis does not answer');
  }

  /** What comes of the work, or BackendError when Redis goes away meanwhile; the work goes on. */
  during<T>(work: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      let timer: NodeJS.Timeout | undefined;
      const look = async (): Promise<void> => {
        const isThere = await this.beats();
        if (timer === undefined) return;
        if (isThere) timer = setTimeout(() => void look(), LOOK_MS);
        else reject(new BackendError('Redis does not answer; this may still be done'));
      };
      timer = setTimeout(() => void look(), LOOK_MS);
      const end = (): void => {
        clearTimeout(timer);
        timer = undefined;
      };
      work.finally(end).then(resolve, reject);
    });
  }

  get #isConnected(): boolean {
    return this.#ports.every(({ isReady }) => isReady);
  }

  #send(): Beat {
    const sent = Promise.all(this.#ports.map((port) => port.command('PING')));
    let lookedAt = performance.now();
    const watching = setInterval(() => {
      const now = performance.now();
      beat.waitedMs += Math.min(now - lookedAt, 2 * STEP_MS);
      lookedAt = now;
    }, STEP_MS);
    watching.unref();
    const end = (isAnswered: boolean): void => {
      clearInterval(watching);
      beat.isAnswered = isAnswered;
      if (isAnswered) this.#lineMs = Math.min(beat.waitedMs, SLOWEST_LINE_MS);
      beat.hasEnded = true;
      this.#beat = undefined;
    };
    const beat: Beat = {
      hasEnded: false,
      isAnswered: false,
      waitedMs: 0,
      ended: sent.then(
        () => end(true),
        () => end(false),
      ),
    };
    return beat;
  }
}

/** Whether it is answered before it has waited so long. */
async function isAnswered(beat: Beat, ms: number): Promise<boolean> {
  const patience = new AbortController();
  while (!beat.hasEnded && beat.waitedMs < ms) await Promise.race([beat.ended, sleep(STEP_MS, patience.signal)]);
  patience.abort();
  return beat.isAnswered;
}
