/** The thread that starts sqlite-child.ts, and passes calls and replies on. The message null ends both. */
import { spawn, type ChildProcess } from 'node:child_process';
import { workerData, type MessagePort } from 'node:worker_threads';
import type { Reply } from './sqlite-child.ts';

export interface RelayData {
  readonly port: MessagePort;
  /** Shared flags, which the caller reads while its event loop is blocked. */
  readonly hasReply: Int32Array;
  readonly hasEnded: Int32Array;
  readonly program: string;
}

const { port, hasReply, hasEnded, program } = workerData as RelayData;
let child: ChildProcess | undefined = undefined;

function reply(message: Reply): void {
  port.postMessage(message);
  Atomics.store(hasReply, 0, 1);
  Atomics.notify(hasReply, 0);
}

function end(reason: unknown): void {
  child?.kill('SIGKILL');
  Atomics.store(hasEnded, 0, 1);
  reply({ error: { message: `the process that runs SQLite has ended: ${String(reason)}` } });
  port.close();
}

process.on('uncaughtException', end);
child = spawn(process.execPath, ['-e', program], {
  stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
  serialization: 'advanced',
  windowsHide: true,
});
child.on('message', reply).on('exit', (code, signal) => end(signal ?? `exit code ${code}`));
port.on('message', (call: unknown[] | null) => (call === null ? child.kill('SIGKILL') : child.send(call)));
