/**
 * A TCP relay that makes an in-process worker die, as Redis sees it: the fatal command still runs, its reply is lost, and
 * all connections close. The relay then answers the worker with errors, so that it stops without waiting for Redis.
 */
import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { frameEnd, wordsOf } from '../proxy.ts';

/** Each method returns true if the worker dies at this point. */
export interface Observer {
  onCommand(command: readonly string[]): boolean;
  onReply(command: readonly string[], reply: Buffer): boolean;
}

interface Link {
  readonly worker: Socket;
  readonly redis: Socket;
  readonly unanswered: (readonly string[])[];
}

const REFUSAL = '-ERR this worker is dead\r\n';

export class Relay {
  readonly #server = createServer({ noDelay: true }, (worker) => this.#accept(worker));
  readonly #links: Link[] = [];
  readonly #target: URL;
  readonly #observer: Observer;
  #disconnected: Promise<unknown> | undefined;

  constructor(url: string, observer: Observer) {
    this.#target = new URL(url);
    this.#observer = observer;
  }

  get isCut(): boolean {
    return this.#disconnected !== undefined;
  }

  /** Resolves to the URL for the worker. */
  async listen(): Promise<string> {
    await once(this.#server.listen(0, '127.0.0.1'), 'listening');
    const url = new URL(this.#target);
    url.host = `127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
    return url.href;
  }

  /** Resolves once Redis has run the commands that were passed on, and has closed the connections. Idempotent. */
  cut(): Promise<unknown> {
    this.#disconnected ??= Promise.all(
      this.#links.map(async ({ worker, redis, unanswered }) => {
        worker.write(REFUSAL.repeat(unanswered.length));
        if (!redis.closed) await new Promise((resolve) => redis.end().once('close', resolve));
      }),
    );
    return this.#disconnected;
  }

  async close(): Promise<void> {
    for (const { worker, redis } of this.#links) for (const socket of [worker, redis]) socket.destroy();
    await once(this.#server.close(), 'close');
  }

  #accept(worker: Socket): void {
    const redis = connect({ host: this.#target.hostname, port: Number(this.#target.port), noDelay: true });
    const unanswered: Link['unanswered'] = [];
    this.#links.push({ worker, redis, unanswered });
    worker.on('close', () => redis.end());
    onFrames(worker, (frame) => {
      if (this.isCut) return void worker.write(REFUSAL);
      const command = wordsOf(frame);
      unanswered.push(command);
      redis.write(frame);
      if (this.#observer.onCommand(command)) void this.cut();
    });
    onFrames(redis, (frame) => {
      if (this.isCut) return;
      // A subscriber also gets frames that answer no command.
      if (this.#observer.onReply(unanswered[0] ?? [], frame)) return void this.cut();
      unanswered.shift();
      worker.write(frame);
    });
  }
}

function onFrames(socket: Socket, handle: (frame: Buffer) => void): void {
  let rest = Buffer.alloc(0);
  socket.on('error', () => socket.destroy());
  socket.on('data', (chunk: Buffer) => {
    rest = Buffer.concat([rest, chunk]);
    for (let end = frameEnd(rest, 0); end !== -1; end = frameEnd(rest, 0)) {
      const frame = rest.subarray(0, end);
      rest = rest.subarray(end);
      handle(frame);
    }
  });
}
