/**
 * Runs SQLite in a child process. SQLite's file locks belong to the process, so two copies of SQLite in one process do
 * not see each other's locks. A task that opened the results' file with a driver of its own would corrupt it.
 *
 * Calls are synchronous. A transaction that waited for the event loop would deadlock with a task whose blocking driver
 * waits for its lock. The caller therefore blocks on a shared flag, while a thread relays between it and the child.
 */
import { MessageChannel, receiveMessageOnPort, Worker } from 'node:worker_threads';
import { setTimeout } from '../../util/async/timers.ts';
import type { QueryResult } from './driver.ts';
import type { Reply } from './sqlite-child.ts';
import { CHILD, RELAY } from './sqlite-programs.ts';
import type { RelayData } from './sqlite-relay.ts';
import type { Value } from './statement.ts';

interface Calls {
  open(path: string): void;
  exec(text: string): void;
  query(text: string, values: readonly Value[]): QueryResult;
  close(): void;
}

/** A file that is open in the child. */
export interface HostedFile extends Omit<Calls, 'open'> {
  /** Returns false once the child has ended, which has rolled back any transaction. */
  isOpen(): boolean;
}

const REPLY_MS = 30_000;
/** The child outlives its last file by this time, because a connection is reopened after each error. */
const IDLE_MS = 5000;

/** Shares one child between all files, and starts a new one when that has ended. It does not keep the process alive. */
export class SqliteHost {
  #replyMs: number;
  #child: RelayData | undefined;
  readonly #open = new Set<number>();
  #lastId = 0;
  #idle: NodeJS.Timeout | undefined;

  constructor(replyMs = REPLY_MS) {
    this.#replyMs = replyMs;
  }

  open(path: string): HostedFile {
    clearTimeout(this.#idle);
    if (!this.#isRunning()) this.#start();
    const id = (this.#lastId += 1);
    this.#open.add(id);
    const file: HostedFile = {
      isOpen: () => this.#isRunning() && this.#open.has(id),
      exec: (text) => this.#call(id, 'exec', text),
      query: (text, values) => this.#call(id, 'query', text, values),
      close: () => this.#close(id),
    };
    try {
      this.#call(id, 'open', path);
    } catch (error) {
      file.close();
      throw error;
    }
    return file;
  }

  #close(id: number): void {
    try {
      if (this.#open.has(id)) this.#call(id, 'close');
    } catch {
      // Only the end of the child is sure to release the file's lock.
      this.#stop();
    }
    this.#open.delete(id);
    clearTimeout(this.#idle);
    if (this.#open.size === 0) this.#idle = setTimeout(() => this.#stop(), IDLE_MS).unref();
  }

  #call<Name extends keyof Calls>(id: number, name: Name, ...args: Parameters<Calls[Name]>): ReturnType<Calls[Name]> {
    if (this.#child === undefined || !this.#open.has(id)) throw new Error('the file was closed');
    const { port, hasReply } = this.#child;
    Atomics.store(hasReply, 0, 0);
    port.postMessage([name, id, ...args]);
    // The notification of the previous reply can come late and end this wait, so the flag is checked in a loop.
    while (this.#isRunning() && Atomics.load(hasReply, 0) === 0) {
      if (Atomics.wait(hasReply, 0, 0, this.#replyMs) !== 'timed-out') continue;
      this.#stop();
      const seconds = this.#replyMs / 1000;
      // The statement may only be slow, such as the cleanup of a huge table. So its retry gets twice the time.
      this.#replyMs *= 2;
      throw new Error(`no reply within ${seconds} s`);
    }
    const ended: Reply = { error: { message: 'the process that runs SQLite has ended' } };
    const { value, error } = (receiveMessageOnPort(port)?.message as Reply | undefined) ?? ended;
    if (error !== undefined) throw Object.assign(new Error(error.message), error);
    return value as ReturnType<Calls[Name]>;
  }

  #isRunning(): boolean {
    return this.#child !== undefined && Atomics.load(this.#child.hasEnded, 0) === 0;
  }

  #start(): void {
    this.#stop();
    const { port1: port, port2 } = new MessageChannel();
    const flag = (): Int32Array => new Int32Array(new SharedArrayBuffer(4));
    const workerData: RelayData = { port: port2, hasReply: flag(), hasEnded: flag(), program: CHILD };
    // The app's preloaded modules must not run again. Under `node --watch`, the child would report the modules that it
    // loads over the channel of its replies.
    const env = { ...process.env, NODE_OPTIONS: '', WATCH_REPORT_DEPENDENCIES: '' };
    const options = { eval: true, execArgv: [], env, name: 'celeriac-sqlite', workerData, transferList: [port2] };
    // A thread that fails shows as a call without a reply.
    new Worker(RELAY, options).on('error', () => undefined).unref();
    this.#child = { ...workerData, port };
  }

  #stop(): void {
    this.#child?.port.postMessage(null);
    this.#child = undefined;
    this.#open.clear();
  }
}
