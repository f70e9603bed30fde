/**
 * Sends the script calls of one tick in one write, in their order. A write to the socket costs more than the rest of a
 * call, and the replies to one write make many tasks call again at once.
 *
 * Calls of a chunked script also share one command. For that a call may overtake those of other subjects, but no other.
 */
import { asError } from '../base/errors.ts';
import type { RedisArgument, RedisPort, Script } from '../base/port.ts';

/** Redis serves one such chunk in about a millisecond, while this process handles the reply to the one before. */
const MAX_CHUNK_CALLS = 50;
/** A larger call gets a chunk of its own. */
const MAX_CHUNK_BYTES = 256 * 1024;

export interface ChunkCall {
  readonly keys: readonly string[];
  /** Sent once for a chunk, after the keys of its calls. All calls of a script in one outbox must have the same. */
  readonly sharedKeys?: readonly string[];
  readonly args: readonly RedisArgument[];
  /** Calls with the same subject, such as a job's id, never share a chunk, and are first sent in their order. */
  readonly subject: string;
}

export interface PendingCall<Output> {
  readonly call: ChunkCall;
  resolve(output: Output): void;
  reject(error: Error): void;
}

export interface ChunkSender<Output> {
  send(redis: RedisPort, chunk: readonly PendingCall<Output>[]): Promise<void>;
}

interface OpenChunk {
  /** The chunk's index among the waiting commands. */
  readonly position: number;
  readonly calls: PendingCall<unknown>[];
  bytes: number;
}

export class Outbox implements Pick<RedisPort, 'run' | 'runBuffers'> {
  readonly #redis: RedisPort;
  readonly #waiting: (() => void)[] = [];
  /** The latest chunk of each script. */
  #chunks = new Map<object, OpenChunk>();
  /** The position of each subject's latest chunk. */
  #positions = new Map<string, number>();

  constructor(redis: RedisPort) {
    this.#redis = redis;
  }

  run(script: Script, keys: readonly string[], args: readonly RedisArgument[]): Promise<unknown> {
    return this.#add(() => this.#redis.run(script, keys, args));
  }

  runBuffers(script: Script, keys: readonly string[], args: readonly RedisArgument[]): Promise<unknown> {
    return this.#add(() => this.#redis.runBuffers(script, keys, args));
  }

  /** Adds a call to a chunk of its script. */
  join<Output>(script: ChunkSender<Output>, call: ChunkCall): Promise<Output> {
    let bytes = 0;
    for (const arg of call.args) if (typeof arg !== 'number') bytes += arg.length;
    const chunk = this.#chunkWithRoom(script, call.subject, bytes) ?? this.#openChunk(script);
    this.#positions.set(call.subject, chunk.position);
    chunk.bytes += bytes;
    return new Promise((resolve, reject) => void chunk.calls.push({ call, resolve, reject }));
  }

  /** Sends the waiting calls now. */
  readonly flush = (): void => {
    // A cleared Map would keep the calls alive (../../util/values/transient.ts).
    this.#chunks = new Map();
    this.#positions = new Map();
    const sendAll = (): void => {
      for (const send of this.#waiting.splice(0)) send();
    };
    if (this.#waiting.length > 1 && this.#redis.together !== undefined) this.#redis.together(sendAll);
    else sendAll();
  };

  #chunkWithRoom(script: object, subject: string, bytes: number): OpenChunk | undefined {
    const chunk = this.#chunks.get(script);
    if (chunk === undefined || chunk.position <= (this.#positions.get(subject) ?? -1)) return undefined;
    return chunk.calls.length < MAX_CHUNK_CALLS && chunk.bytes + bytes <= MAX_CHUNK_BYTES ? chunk : undefined;
  }

  #openChunk(script: ChunkSender<unknown>): OpenChunk {
    const chunk: OpenChunk = { position: this.#waiting.length, calls: [], bytes: 0 };
    this.#chunks.set(script, chunk);
    this.#enqueue(() => void script.send(this.#redis, chunk.calls));
    return chunk;
  }

  #enqueue(send: () => void): void {
    if (this.#waiting.length === 0) process.nextTick(this.flush);
    this.#waiting.push(send);
  }

  #add(call: () => Promise<unknown>): Promise<unknown> {
    // This call has no subject, so no later one may overtake it.
    if (this.#chunks.size > 0) this.#chunks = new Map();
    return new Promise((resolve, reject) => {
      this.#enqueue(() => {
        try {
          call().then(resolve, reject);
        } catch (error) {
          reject(asError(error));
        }
      });
    });
  }
}
