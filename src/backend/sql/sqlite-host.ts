/**
 * Runs SQLite in a child process. SQLite's file locks belong to the process, so two copies of SQLite in one process do
 * not see each other's locks. A task that opened the results' file with a driver of its own would corrupt it.
 *
 * Calls are synchronous. A transaction that waited for the event loop would deadlock with a task whose blocking driver
 * waits for its lock. The caller therefore blocks on a shared flag, while a thread relays between it and the child.
 *
 * The thread and the child are given as source text, because a client may be bundled into one file.
 */
import { MessageChannel, receiveMessageOnPort, Worker, type MessagePort } from 'node:worker_threads';
import { setTimeout } from '../../util/async/timers.ts';
import type { QueryResult } from './driver.ts';
import type { Value } from './statement.ts';

/** The indexes of the shared flags. */
const [HAS_REPLY, HAS_ENDED] = [0, 1];

/** Opens files with the package in its first argument, and answers each call. */
const CHILD = `
// A supervisor may signal all processes of a worker, which still has results to store. This process ends with it.
for (const signal of ['SIGTERM', 'SIGINT', 'SIGQUIT', 'SIGHUP', 'SIGUSR1', 'SIGUSR2']) process.on(signal, () => {});
process.on('disconnect', () => process.exit());
process.title = 'celeriac sqlite';
const files = new Map();
const calls = {
  open: (id, path) => void files.set(id, { file: new (require(process.argv[1]))(path) }),
  exec: (id, text) => void files.get(id).file.exec(text),
  query(id, text, values) {
    const open = files.get(id);
    // SQLite regards a statement that found the file locked as still running, so its repetition must reuse it.
    const statement = open.unfinished?.text === text ? open.unfinished.statement : open.file.prepare(text);
    open.unfinished = { text, statement };
    const rows = statement.all(values.map((value) => (value instanceof Uint8Array ? Buffer.from(value) : value)));
    open.unfinished = undefined;
    return { rows, columns: statement.columns().map(({ name }) => name) };
  },
  close(id) {
    const file = files.get(id)?.file;
    files.delete(id);
    // libsql keeps the file open, and thus locked, until all prepared statements are garbage collected.
    if (file?.inTransaction) file.exec('ROLLBACK');
    file?.close();
  },
};
process.on('message', ([name, ...args]) => {
  try {
    process.send({ value: calls[name](...args) });
  } catch ({ message, code }) {
    process.send({ error: { message, code } });
  }
});`;

/** Starts the child, and passes calls and replies on. The message null ends both. */
const RELAY = `
const { port, flags, args, env } = require('node:worker_threads').workerData;
const reply = (message) => {
  port.postMessage(message);
  Atomics.store(flags, ${HAS_REPLY}, 1);
  Atomics.notify(flags, ${HAS_REPLY});
};
let child;
const end = (reason) => {
  child?.kill('SIGKILL');
  Atomics.store(flags, ${HAS_ENDED}, 1);
  reply({ error: { message: 'the process that runs SQLite has ended: ' + reason } });
  port.close();
};
process.on('uncaughtException', end);
const options = { env, stdio: ['ignore', 'ignore', 'ignore', 'ipc'], serialization: 'advanced', windowsHide: true };
child = require('node:child_process').spawn(process.execPath, args, options);
child.on('message', reply).on('exit', (code, signal) => end(signal ?? 'exit code ' + code));
port.on('message', (call) => (call === null ? child.kill('SIGKILL') : child.send(call)));`;

interface Calls {
  open(path: string): void;
  exec(text: string): void;
  query(text: string, values: readonly Value[]): QueryResult;
  close(): void;
}

interface Reply {
  readonly value?: unknown;
  readonly error?: { readonly message: string; readonly code?: string };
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
  readonly #packagePath: string;
  #replyMs: number;
  #child: { readonly port: MessagePort; readonly flags: Int32Array } | undefined;
  readonly #open = new Set<number>();
  #lastId = 0;
  #idle: NodeJS.Timeout | undefined;

  /** @param packagePath - the file that `require('libsql')` loads */
  constructor(packagePath: string, replyMs = REPLY_MS) {
    this.#packagePath = packagePath;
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
    const { port, flags } = this.#child;
    Atomics.store(flags, HAS_REPLY, 0);
    port.postMessage([name, id, ...args]);
    // The notification of the previous reply can come late and end this wait, so the flag is checked in a loop.
    while (this.#isRunning() && Atomics.load(flags, HAS_REPLY) === 0) {
      if (Atomics.wait(flags, HAS_REPLY, 0, this.#replyMs) !== 'timed-out') continue;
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
    return this.#child !== undefined && Atomics.load(this.#child.flags, HAS_ENDED) === 0;
  }

  #start(): void {
    this.#stop();
    const { port1: port, port2 } = new MessageChannel();
    const flags = new Int32Array(new SharedArrayBuffer(8));
    // The app's preloaded modules must not run again. Yarn's Plug'n'Play needs its own to find libsql's dependencies.
    const env = 'pnp' in process.versions ? { ...process.env } : { ...process.env, NODE_OPTIONS: '' };
    const workerData = { port: port2, flags, env, args: ['-e', CHILD, this.#packagePath] };
    const options = { eval: true, execArgv: [], env: {}, name: 'celeriac-sqlite', workerData, transferList: [port2] };
    // A thread that fails shows as a call without a reply.
    new Worker(RELAY, options).on('error', () => undefined).unref();
    this.#child = { port, flags };
  }

  #stop(): void {
    this.#child?.port.postMessage(null);
    this.#child = undefined;
    this.#open.clear();
  }
}
