/**
 * A TCP proxy that simulates the network to a remote Redis: it adds latency and limits bandwidth, and preserves byte
 * order. Like a firewall or load balancer, it can also silently drop connections, reset them, or never respond. To
 * pause or drop a single command, see proxy.ts.
 */
import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { autoClose } from './cleanup.ts';

/** The network conditions. They can be changed at any time, and apply to data that arrives afterwards. */
export interface Line {
  /** The one-way latency. */
  delayMs: number;
  /** The maximum random delay that is added to `delayMs`. */
  jitterMs: number;
  /** The bandwidth in each direction, shared by all connections. */
  bytesPerSecond: number;
  /** The idle time after which a connection is silently dropped: further data is discarded. */
  forgetsAfterMs: number;
  /** Like `forgetsAfterMs`, but both ends receive a TCP reset. */
  resetsAfterMs: number;
  /** Accepts new connections but never responds on them. */
  isMute: boolean;
}

const MOST_WAITING_BYTES = 65_536;

export class SlowLine {
  readonly line: Line;
  /** How many connections were made. */
  connections = 0;
  /** How many connections were silently dropped or reset. */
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
    return autoClose(slow);
  }

  /** The URL that was passed to `start()`, routed through this proxy. */
  get url(): string {
    const url = new URL(this.#target);
    url.port = String((this.#server.address() as AddressInfo).port);
    return url.href;
  }

  /** Silently drops all open connections: neither end is notified, and no more data passes. */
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
      // Keep reading, so that writes to a dropped connection succeed but get no response.
      client.resume();
      redis.resume();
    };
    client.on('forget', forget);
    /** Records activity, applies the idle timeouts, and returns whether data may pass. */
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
    // A queue preserves the order, because timers may fire out of order.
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
      // Backpressure: pause the sender while too much data is queued.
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
