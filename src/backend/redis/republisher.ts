/**
 * Publishes the last result of a canvas a second time, if the first publish reached no subscriber.
 *
 * Python subscribes to a task's result before it sends the task, but to the later results of a canvas only in `get()`.
 * That sends SUBSCRIBE and GET on two connections, without waiting for the first. If Redis handles the GET, our write
 * and the SUBSCRIBE in this order, `get()` never returns. Celery: ResultConsumer in backends/redis.py, 5.6.3.
 */
import type { Logger } from '../../log.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { setTimeout } from '../../util/async/timers.ts';
import { withTimeout } from '../../util/async/with-timeout.ts';
import { REPUBLISH } from './scripts.ts';

/** A chunk accepts results for `COLLECT_MS` and is published after `DELAY_MS`, so each waits at least the difference. */
const COLLECT_MS = 100;
const DELAY_MS = 300;

const MAX_FLUSH_MS = 1000;

/** The limits of one call, which blocks Redis. */
const MAX_KEYS = 200;
const MAX_BYTES = 1024 * 1024;

interface Chunk {
  readonly keys: string[];
  readonly closesAtMs: number;
  bytes: number;
}

export class Republisher {
  readonly #redis: RedisPort;
  readonly #logger: Logger;
  readonly #timers = new Map<Chunk, NodeJS.Timeout>();
  #latest: Chunk | null = null;

  constructor(redis: RedisPort, logger: Logger) {
    this.#redis = redis;
    this.#logger = logger;
  }

  add(key: string, bytes: number): void {
    const now = performance.now();
    let chunk = this.#latest;
    if (chunk === null || now > chunk.closesAtMs || chunk.keys.length === MAX_KEYS || chunk.bytes + bytes > MAX_BYTES)
      chunk = this.#open(now);
    chunk.keys.push(key);
    chunk.bytes += bytes;
  }

  /** Publishes all chunks at once, for a backend that closes. Waits only briefly for Redis. */
  async flush(): Promise<void> {
    if (this.#timers.size === 0) return;
    await withTimeout(MAX_FLUSH_MS, Promise.all([...this.#timers.keys()].map((chunk) => this.#publish(chunk))));
  }

  #open(now: number): Chunk {
    const chunk: Chunk = { keys: [], closesAtMs: now + COLLECT_MS, bytes: 0 };
    this.#timers.set(chunk, setTimeout(() => void this.#publish(chunk), DELAY_MS).unref());
    this.#latest = chunk;
    return chunk;
  }

  async #publish(chunk: Chunk): Promise<void> {
    clearTimeout(this.#timers.get(chunk));
    this.#timers.delete(chunk);
    if (this.#latest === chunk) this.#latest = null;
    await REPUBLISH.run(this.#redis, chunk.keys).catch((error: unknown) =>
      this.#logger.debug('results were not published a second time', { error }),
    );
  }
}
