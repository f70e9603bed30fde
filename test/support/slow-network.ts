/**
 * The network between a program and a Redis far away: each byte arrives later, in its order, and no faster than the line
 * allows. It also does what firewalls and load balancers do to connections: forget them, reset them, never answer.
 * For single commands that are held or lost see proxy.ts.
 */
import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Server, type Socket } from 'node:net';

/** May be changed at any time; holds for what arrives from then on. */
export interface Line {
  /** Each way. */
  delayMs: number;
  /** Up to so much more. */
  jitterMs: number;
  /** Each way, for all connections together. */
  bytesPerSecond: number;
  /** A connection on which nothing has passed for so long is forgotten: what is sent on it vanishes. */
  forgetsAfterMs: number;
  /** As `forgetsAfterMs`, but both ends are told, by a reset. */
  resetsAfterMs: number;
  /** New connections are accepted, and nothing is ever answered. */
  isMute: boolean;
}

const MOST_WAITING_BYTES = 65_536;

export class SlowLine {
  readonly line: Line;
  /** How many connections were made. */
  connections = 0;
  /** How many connections were forgotten or reset. */
  dropped = 0;
  readonly #server: Server;
  readonly #target: URL;
  readonly #sockets = new Set<Socket>();

  private constructor(server: Server, target: URL, line: Partial<Line>) {
    this.#server = server;
    this.#target = target;
    this.line = {
      delayMs: 0,
      jitterMs: 0,
      bytesPerSecond: Infinity,
      forgetsAfterMs: Infinity,
      resetsAfterMs: Infinity,
      isMute: false,
      ...line,
    };
  }

  static async start(url: string, line: Partial<Line> = {}): Promise<SlowLine> {
    const server = createServer({ allowHalfOpen: true });
    const slow = new SlowLine(server, new URL(url), line);
    server.on('connection', (client) => slow.#connected(client));
    server.listen(0, '127.0.0.1');
    await once(server, 'listening');
    return slow;
  }

  /** The database that `start` was given, at the other end of this line. */
  get url(): string {
    const url = new URL(this.#target);
    url.port = String((this.#server.address() as AddressInfo).port);
    return url.href;
  }

  /** The connections that there are vanish: neither end is told, and nothing passes any more. */
  forgetAll(): void {
    for (const socket of this.#sockets) socket.emit('forget');
  }

  async close(): Promise<void> {
    for (const socket of this.#sockets) socket.destroy();
    this.#server.close();
    await once(this.#server, 'close');
  }

  #connected(client: Socket): void {
    this.connections += 1;
    this.#keep(client);
    if (this.line.isMute) {
      client.resume();
      return;
    }
    const redis = connect({
      port: Number(this.#target.port),
      host: this.#target.hostname,
      allowHalfOpen: true,
      noDelay: true,
    });
    client.setNoDelay(true);
    this.#keep(redis);
    let isForgotten = false;
    let lastAt = performance.now();
    const forget = (): void => {
      if (isForgotten) return;
      this.dropped += 1;
      isForgotten = true;
      // A forgotten peer still takes what is sent to it, and never says a word.
      client.resume();
      redis.resume();
    };
    client.on('forget', forget);
    /** Whether something may pass now. */
    const touch = (): boolean => {
      const idleMs = performance.now() - lastAt;
      lastAt = performance.now();
      if (idleMs >= this.line.resetsAfterMs && !isForgotten) {
        this.dropped += 1;
        client.resetAndDestroy();
        redis.resetAndDestroy();
        return false;
      }
      if (idleMs >= this.line.forgetsAfterMs) forget();
      return !isForgotten;
    };
    this.#carry(client, redis, this.#there, touch);
    this.#carry(redis, client, this.#back, touch);
  }

  readonly #there = { freeAt: 0 };
  readonly #back = { freeAt: 0 };

  #carry(from: Socket, to: Socket, way: { freeAt: number }, touch: () => boolean): void {
    let lastAt = 0;
    let waitingBytes = 0;
    // Timers may fire in another order than they were set.
    const queue: (() => void)[] = [];
    const later = (bytes: number, then: () => void): void => {
      const now = performance.now();
      way.freeAt = Math.max(way.freeAt, now) + (bytes / this.line.bytesPerSecond) * 1000;
      lastAt = Math.max(lastAt, way.freeAt + this.line.delayMs + Math.random() * this.line.jitterMs);
      queue.push(then);
      setTimeout(() => queue.shift()?.(), lastAt - now);
    };
    from.on('data', (chunk: Buffer) => {
      if (!touch()) return;
      // A line takes no more than it can carry: the rest waits with the sender.
      waitingBytes += chunk.length;
      const isSlow = this.line.bytesPerSecond !== Infinity;
      if (isSlow && waitingBytes > MOST_WAITING_BYTES) from.pause();
      later(chunk.length, () => {
        waitingBytes -= chunk.length;
        if (from.isPaused() && waitingBytes <= MOST_WAITING_BYTES) from.resume();
        if (touch() && to.writable) to.write(chunk);
      });
    });
    from.on('end', () => {
      if (touch())
        later(0, () => {
          if (touch()) to.end();
        });
    });
    from.on('close', () => {
      if (touch())
        later(0, () => {
          if (touch()) to.destroy();
        });
    });
  }

  #keep(socket: Socket): void {
    this.#sockets.add(socket);
    socket.on('error', () => undefined);
    socket.on('close', () => this.#sockets.delete(socket));
  }
}
