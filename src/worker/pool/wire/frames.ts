/**
 * The IPC frames exchanged between a pool and its children. A frame has a kind, a sequence number, a short head and a
 * body.
 *
 * On a socket, a frame is encoded as its length, kind, sequence number and head length, followed by the head and body
 * in UTF-8. Between threads, the frame object is posted as it is. Task arguments and results stay serialized, and are
 * never parsed at this layer.
 */

/** The IPC file descriptors of a child process. It writes frames to fd 3 and reads frames from fd 4. */
export const CHILD_OUTPUT_FD = 3;
export const CHILD_INPUT_FD = 4;

/** The frame kinds. Kinds up to 15 go from the pool to the child, and kinds from 16 go from the child to the pool. */
export const FRAME = {
  /** Initializes the child. Always the first frame. The body is a ChildInit. */
  init: 1,
  /** Runs a task. `seq` identifies the run, the head is a RunHead, and the body is the raw message. */
  run: 2,
  /** Aborts a run's AbortSignal. The head is an AbortReason. */
  abort: 3,
  /** Calls a run's post-run hooks. The head is a WireEnding. */
  finish: 4,
  /** Notifies the child that the worker is done with a run, so that it can discard the run's state. */
  release: 5,
  /** Replies to a `call` frame. `seq` identifies the call, and the head is a CallReply. */
  reply: 6,
  /**
   * Asks the child to emit the `workerProcessShutdown` signal and exit. The head is the process signal that stopped the
   * worker, if any.
   */
  exit: 7,
  /** Checks whether the child's event loop is responsive. The child replies with `pong`. */
  ping: 8,
  /** Changes a run's soft time limit. The head is the new limit in seconds from the run's start, or null. */
  soft: 9,
  /**
   * Terminates the child's task with the OS signal in the head. The child normally postpones the app's signal handlers
   * until its tasks have finished; after this frame, it lets them run at once. It sends SIGTERM to its group itself.
   */
  terminate: 10,
  /** Notifies the child that the worker has begun to stop, and waits for its runs. */
  stopping: 11,
  /** Notifies the child that a terminated run has used up its grace, and may send no more tasks. */
  refuseSends: 12,
  /** Keeps the run `seq` from starting steps and items. The child replies with `woundDown` when none is running. */
  windDown: 13,
  /** Says which of the broker's servers the worker takes messages from. The head is a LeadChange. */
  lead: 15,

  /** Reports that the child has started and can run tasks. The body lists the outcome signals that have receivers there. */
  ready: 16,
  /** Reports that the child failed to start. The body is the error message. */
  failed: 17,
  /**
   * Reports a run's outcome. `seq` identifies the run. On success, the head has metadata and the body is the return
   * value as JSON. Otherwise the body is the whole outcome (see outcome-codec.ts).
   */
  outcome: 18,
  /** Reports that a run's hooks have finished. `seq` identifies the run, and the body is a HookFailure or null. */
  finished: 19,
  /**
   * An RPC call from a task to the worker. `seq` identifies the call, the head is a Call, and the body is its payload.
   */
  call: 20,
  /** A log line. The head is `[level, message, isTask]`, and the body has the log fields. */
  log: 21,
  /** Asks the pool to replace this child. The head is the signal that has caused this, if any. The body is the reason. */
  retire: 22,
  pong: 23,
  /** Reports that a run's handler is about to start. `seq` identifies the run. Counterpart: billiard's ACK. */
  begun: 24,
  /** Reports that a thread is over its task's memory limit. The body is its size in MiB. */
  outOfMemory: 25,
  /** Replies to `windDown`. */
  woundDown: 26,
  /** Reports that the app has added its first SIGTERM handler (the body is `1`), or removed its last one. */
  handlesTerm: 27,
  /** Reports that the child had programs when it received SIGTERM, so they may have died of it. */
  programsSignaled: 28,
  /** Reports that the child has sent a terminate's SIGTERM to its programs, and has outlived it. */
  obeyedTerm: 29,
} as const;

export interface Frame {
  readonly kind: number;
  readonly seq: number;
  readonly head: string;
  readonly body: string;
}

/** Returns true if a message from a thread is a frame. Task code can post other messages on the same port. */
export function isFrame(message: unknown): message is Frame {
  if (typeof message !== 'object' || message === null) return false;
  const { kind, seq, head, body } = message as Partial<Record<keyof Frame, unknown>>;
  const areStrings = typeof head === 'string' && typeof body === 'string';
  return areStrings && typeof seq === 'number' && KINDS.has(kind as number);
}

/**
 * Maximum frame size. Redis does not accept larger results, so a larger length means that task code wrote to the IPC
 * channel.
 */
const MAX_FRAME_BYTES = 513 * 1024 * 1024;
const PREFIX_BYTES = 4;
const FIXED_BYTES = 9;
const HEADER_BYTES = PREFIX_BYTES + FIXED_BYTES;
const KINDS: ReadonlySet<number> = new Set(Object.values(FRAME));

export function encodeFrame({ kind, seq, head, body }: Frame): Buffer {
  const headBytes = Buffer.byteLength(head);
  const length = FIXED_BYTES + headBytes + Buffer.byteLength(body);
  const bytes = Buffer.allocUnsafe(PREFIX_BYTES + length);
  bytes.writeUInt32LE(length, 0);
  bytes.writeUInt8(kind, 4);
  bytes.writeUInt32LE(seq, 5);
  bytes.writeUInt32LE(headBytes, 9);
  if (headBytes > 0) bytes.write(head, 13);
  bytes.write(body, 13 + headBytes);
  return bytes;
}

/** Splits a byte stream into frames. The chunks of a large frame are concatenated only once, when all have arrived. */
export class FrameReader {
  readonly #onFrame: (frame: Frame) => void;
  #chunks: Buffer[] = [];
  #size = 0;
  /** Number of buffered bytes required before the next frame can be decoded. */
  #needed = HEADER_BYTES;

  constructor(onFrame: (frame: Frame) => void) {
    this.#onFrame = onFrame;
  }

  /**
   * Adds a chunk and emits every complete frame.
   *
   * @throws RangeError if the data is not a valid frame, after which the pool stops reading from the child.
   */
  push(chunk: Buffer): void {
    this.#chunks.push(chunk);
    this.#size += chunk.length;
    if (this.#size < this.#needed) return;
    const bytes = this.#chunks.length === 1 ? chunk : Buffer.concat(this.#chunks);
    let at = 0;
    this.#needed = HEADER_BYTES;
    while (bytes.length - at >= HEADER_BYTES) {
      this.#needed = PREFIX_BYTES + lengthOf(bytes, at);
      if (bytes.length - at < this.#needed) break;
      this.#onFrame(decode(bytes, at + PREFIX_BYTES, at + this.#needed));
      at += this.#needed;
      this.#needed = HEADER_BYTES;
    }
    this.#chunks = at === bytes.length ? [] : [bytes.subarray(at)];
    this.#size = bytes.length - at;
  }
}

/**
 * Returns a frame's length after validating its whole header, because a corrupt length would swallow the frames that
 * follow.
 */
function lengthOf(bytes: Buffer, at: number): number {
  const length = bytes.readUInt32LE(at);
  const kind = bytes.readUInt8(at + PREFIX_BYTES);
  const headBytes = bytes.readUInt32LE(at + HEADER_BYTES - 4);
  if (length > MAX_FRAME_BYTES || FIXED_BYTES + headBytes > length || !KINDS.has(kind)) {
    throw new RangeError(`no frame: ${length} bytes of kind ${kind} with a head of ${headBytes}`);
  }
  return length;
}

function decode(bytes: Buffer, start: number, end: number): Frame {
  const bodyAt = start + FIXED_BYTES + bytes.readUInt32LE(start + 5);
  return {
    kind: bytes.readUInt8(start),
    seq: bytes.readUInt32LE(start + 1),
    head: bytes.toString('utf8', start + FIXED_BYTES, bodyAt),
    body: bytes.toString('utf8', bodyAt, end),
  };
}
