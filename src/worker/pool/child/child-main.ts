/**
 * Entry of a child, a process of pool prefork or a thread of pool threads: loads the user's modules, then runs what it
 * is sent. It connects only to its worker, unless tasks open connections. Counterpart: process_initializer of
 * celery/concurrency/prefork.py, 5.6.3.
 *
 * An error that nobody catches ends a child that runs one task at a time, and the task counts as lost: nobody knows the
 * state of the process. While another task runs in the child, an error that an earlier one left behind is logged, and
 * the other goes on; a child of one slot is replaced after it.
 */
import { deserialize } from 'node:v8';
import { configureFrom, loadTaskModules, openApp } from '../../../client/app-source.ts';
import type { Celeriac } from '../../../client/app.ts';
import { flushUsersLogger } from '../../../log/flush.ts';
import { redirectToLog } from '../../../log/redirect.ts';
import { isUsersLogger, type UsersLogger } from '../../../log/custom-logger.ts';
import { onUnheardTrouble } from '../../../redis/base/background-errors.ts';
import { signals } from '../../../signals/signals.ts';
import { findCurrentTask } from '../../../tasks/context/context.ts';
import { flushTelemetry } from '../../../tasks/tracing/flush.ts';
import { currentLogFields } from '../../request/log-fields.ts';
import { ChildLogger } from './child-logger.ts';
import { openChildPort } from './child-port.ts';
import { Calls, childRuntime } from './child-runtime.ts';
import { memoryCheck } from './memory-check.ts';
import { ChildRunner } from './child-runner.ts';
import { ANSWERS_FD, FRAME, ORDERS_FD, type Frame } from '../wire/frames.ts';
import type { ChildInit } from '../wire/messages.ts';
import { collectWhenIdle } from '../../../util/system/idle-memory.ts';
import { setTimeout } from '../../../util/async/timers.ts';

/** How long the last frames may take to leave. */
const LAST_FRAMES_MS = 1000;

const port = openChildPort(ANSWERS_FD, ORDERS_FD, () => process.exit(1));
/** While an ending child flushes, it starts no run and reports no outcome. */
let isEnding = false;
const send = (frame: Frame): void => {
  if (!isEnding || frame.kind === FRAME.log) port.send(frame);
};
let init: ChildInit | undefined;
let logger: ChildLogger | undefined;
let usersLogger: UsersLogger | undefined;
let app: Celeriac | undefined;
let runner: ChildRunner | undefined;
const calls = new Calls(send);

port.listen((frame) => {
  if (isEnding) return;
  switch (frame.kind) {
    case FRAME.init:
      void start(deserialize(Buffer.from(frame.body, 'base64')) as ChildInit);
      break;
    case FRAME.reply:
      calls.answer(frame);
      break;
    case FRAME.exit:
      void leave();
      break;
    case FRAME.ping:
      send({ kind: FRAME.pong, seq: 0, head: '', body: '' });
      break;
    default:
      runner?.take(frame);
  }
});
process.on('unhandledRejection', (reason) => stray('Unhandled rejection', reason));
process.on('uncaughtException', (error) => stray('Uncaught exception', error));
// A SIGINT that reaches all processes is for the worker, which decides what becomes of its children.
if (!port.isThread) process.on('SIGINT', () => undefined);
// A closed pipe or a full disk behind stdout must not end the child.
for (const stream of [process.stdout, process.stderr]) stream.on('error', () => undefined);

async function start(given: ChildInit): Promise<void> {
  const { source, nodename, name, slots, levels, taskLevels, redirect, maxMemoryKibibytes } = given;
  init = given;
  logger = new ChildLogger({ send, levels, taskLevels });
  try {
    if (!port.isThread) process.title = `[celeryd: ${nodename}:${name}]`;
    if (redirect !== null) redirectToLog(logger, redirect, currentLogFields);
    ({ app } = await openApp(source));
    configureFrom(app, source);
    app.configure({ logger });
    app.outlastOutages();
    onUnheardTrouble((text) => logger?.warn(text));
    await loadTaskModules(app, source);
    usersLogger = await findUsersLogger(app, levels, logger);
    if (!port.isThread && app.config.celeriacCollectWhenIdle) collectWhenIdle();
    await signals.workerProcessInit.send({ sender: null }, logger);
    const memory = maxMemoryKibibytes === null ? null : memoryCheck(maxMemoryKibibytes, takenMemory());
    // Said once, by the first of them.
    if (typeof memory?.note === 'string' && name.endsWith('-1')) logger.warn(memory.note);
    const parts = { app, logger, calls };
    runner = new ChildRunner({
      app,
      nodename,
      send,
      flushed: () => port.flushed(),
      runtime: (runOf) => childRuntime({ ...parts, runOf }),
      ended: () => {
        const why = memory?.exceeded() ?? null;
        if (why !== null) retire(why);
      },
    });
    send({ kind: FRAME.ready, seq: slots, head: '', body: '' });
  } catch (error) {
    fail(error);
  }
}

/** celeriac's own log lines go to the worker. But tasks may also write to the user's logger directly, so it needs a flush. */
async function findUsersLogger(
  { config }: Celeriac,
  levels: ChildInit['levels'],
  log: ChildLogger,
): Promise<UsersLogger | undefined> {
  const [lowest = 'critical'] = levels;
  const loglevel = lowest === 'warn' ? 'warning' : lowest;
  const payload = { sender: null, loglevel, logfile: null, format: config.workerLogFormat, colorize: false } as const;
  return (await signals.setupLogging.send(payload, log)).find(isUsersLogger);
}

/** Asks to be replaced once nothing runs here. */
function retire(why: string): void {
  send({ kind: FRAME.retire, seq: 0, head: '', body: why });
}

/** Reports the reason to the worker's log. */
function fail(error: unknown): void {
  const why = error instanceof Error ? (error.stack ?? error.message) : String(error);
  send({ kind: FRAME.failed, seq: 0, head: '', body: why });
  void end(1);
}

function stray(what: string, error: unknown): void {
  if (runner === undefined || logger === undefined) {
    fail(error);
    return;
  }
  const task = findCurrentTask();
  const log = task === undefined ? logger : logger.child(currentLogFields());
  const whose = task === undefined ? 'outside of any task' : `left behind by task ${task.name}[${task.request.id}]`;
  const hasNeighbours = (init?.slots ?? 1) > 1;
  if (task !== undefined && (hasNeighbours || !runner.isRunning(task.request))) {
    log.error(`${what} ${whose}`, { error });
    if (!hasNeighbours) retire(`${what} ${whose}`);
    return;
  }
  log.critical(`${what} ${whose}; its process ends`, { error });
  void end(1);
}

/** Ends the child at the worker's request. No task is running by then. */
async function leave(): Promise<void> {
  if (logger !== undefined)
    await signals.workerProcessShutdown.send({ sender: null, pid: process.pid, exitcode: 0 }, logger);
  await app?.close().catch(() => undefined);
  await end(0);
}

async function end(code: number): Promise<void> {
  if (isEnding) return;
  isEnding = true;
  await Promise.all([flushTelemetry(), usersLogger && flushUsersLogger(usersLogger)]);
  setTimeout(() => process.exit(code), LAST_FRAMES_MS).unref();
  await port.flushed();
  process.exit(code);
}

/** For a thread, only the size of its heap is known. */
function takenMemory(): () => number {
  return port.isThread ? () => process.memoryUsage().heapUsed : () => process.memoryUsage.rss();
}
