/**
 * The child's side of its connection to the pool. Frames are exchanged over sockets (in a process) or a MessagePort (in
 * a thread).
 */
import { writeSync } from 'node:fs';
import { Socket } from 'node:net';
import { isMainThread, parentPort } from 'node:worker_threads';
import { encodeFrame, FrameReader, type Frame } from '../wire/frames.ts';

/**
 * Maximum time that a write blocks while the worker is not reading. After that, the child buffers its frames in memory.
 */
const WRITE_TIMEOUT_MS = 1000;
const SLEEP = new Int32Array(new SharedArrayBuffer(4));

export interface ChildPort {
  readonly isThread: boolean;
  send(frame: Frame): void;
  listen(onFrame: (frame: Frame) => void): void;
  /** Resolves when all sent frames have been flushed to the worker. */
  flushed(): Promise<void>;
}

/**
 * Opens the connection to the worker.
 *
 * @param gone - called if the worker has died; must exit this process.
 */
export function openChildPort(outputFd: number, inputFd: number, gone: () => never): ChildPort {
  return isMainThread ? new SocketPort(outputFd, inputFd, gone) : new ThreadPort();
}

class SocketPort implements ChildPort {
  readonly isThread = false;
  readonly #descriptor: number;
  readonly #socket: Socket;
  readonly #input: Socket;
  readonly #gone: () => never;

  constructor(outputFd: number, inputFd: number, gone: () => never) {
    this.#gone = gone;
    this.#descriptor = outputFd;
    this.#socket = new Socket({ fd: outputFd, readable: true, writable: true });
    this.#input = new Socket({ fd: inputFd, readable: true, writable: true });
    for (const socket of [this.#socket, this.#input]) socket.on('error', gone).on('close', gone);
  }

  /**
   * Writes a frame synchronously, so that it arrives even if the process then crashes or blocks for minutes. If the
   * socket buffer is full, this blocks for as long as the worker keeps reading.
   */
  send(frame: Frame): void {
    const bytes = encodeFrame(frame);
    const rest = this.#socket.writableLength === 0 ? this.#writeNow(bytes) : bytes;
    if (rest.length > 0) this.#socket.write(rest);
  }

  /** Writes synchronously until done or timed out. @returns the bytes that could not be written. */
  #writeNow(bytes: Buffer): Buffer {
    let rest = bytes;
    let waitedMs = 0;
    while (rest.length > 0 && waitedMs < WRITE_TIMEOUT_MS) {
      try {
        rest = rest.subarray(writeSync(this.#descriptor, rest));
        waitedMs = 0;
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== 'EAGAIN') return this.#gone();
        Atomics.wait(SLEEP, 0, 0, 1);
        waitedMs += 1;
      }
    }
    return rest;
  }

  listen(onFrame: (frame: Frame) => void): void {
    const reader = new FrameReader(onFrame);
    this.#input.on('data', (bytes: Buffer) => reader.push(bytes));
  }

  async flushed(): Promise<void> {
    if (this.#socket.writableLength === 0) return;
    await new Promise((resolve) => this.#socket.write('', resolve));
  }
}

class ThreadPort implements ChildPort {
  readonly isThread = true;

  send(frame: Frame): void {
    parentPort?.postMessage(frame);
  }

  listen(onFrame: (frame: Frame) => void): void {
    parentPort?.on('message', onFrame);
  }

  async flushed(): Promise<void> {
    // Nothing to flush: a message posted to the parent thread is always delivered unless the process dies.
  }
}
