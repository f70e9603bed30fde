/** The operations that signatures need from an app: sending tasks and creating results. `app.canvas` implements them. */
import type { Backend } from '../backend/backend.ts';
import type { Config } from '../config/config.ts';
import type { ResultTuple } from '../protocol/result-meta.ts';
import type { AsyncResult } from '../results/async-result.ts';
import type { ResultPorts } from '../results/result-base.ts';
import type { Parameter } from '../tasks/arguments/parameters.ts';
import type { WireOptions } from '../tasks/options/send-options.ts';
import type { PendingSends } from '../tasks/context/pending-sends.ts';
import { orRejection } from '../util/async/observed.ts';

export interface CanvasPort {
  readonly config: () => Pick<Config, 'taskAlwaysEager' | 'taskAllowErrorCbOnChordHeader'>;
  readonly results: ResultPorts;
  /** Each public way to send passes through this. */
  readonly sends?: Pick<PendingSends, 'track'>;
  /** Returns the backend in which a new chord is registered. It discards the chords that `runTask` records. */
  chordBackend?(): Promise<Backend>;
  /**
   * Sends one task, using the call's options and the task's local definition, if any. Resolves when Redis has the
   * message. With `task_always_eager`, a locally registered task runs in this process instead.
   */
  send(call: TaskCall): Promise<AsyncResult>;
  /** Runs a locally registered task in this process, without sending a message. */
  applyEagerly(call: TaskCall): Promise<AsyncResult>;
  /** Returns the default send options of a locally registered task, or an empty object for any other task. */
  ownOptionsOf?(task: string): WireOptions;
  /** Returns the parameters of a locally registered task. */
  parametersOf?(task: string): readonly Parameter[] | undefined;
  /** Returns the queue that a call is routed to, or undefined if an exchange decides that. */
  queueOf?(call: TaskCall): string | undefined;
  /** Adds a result to the children of the currently running task, if there is one. */
  addTrail(result: ResultTuple): void;
}

export function chordBackendOf(port: CanvasPort): Promise<Backend> {
  return port.chordBackend?.() ?? port.results.backend();
}

/** Calls `send` as one send of the app, if there is one. */
export function trackSend<Result>(app: unknown, task: string, send: () => Promise<Result>): Promise<Result> {
  return (isCanvasApp(app) ? app.canvas.sends?.track(task, send) : undefined) ?? orRejection(send);
}

export interface TaskCall {
  readonly task: string;
  readonly args: readonly unknown[];
  readonly kwargs: Readonly<Record<string, unknown>>;
  readonly options: WireOptions;
  /** True if the arguments were read from JSON as a list, so they are displayed as a Python list instead of a tuple. */
  readonly argsAsList: boolean;
}

/** The part of an app that signatures use. */
export interface CanvasApp {
  /** Signatures do not read it. It keeps the type from accepting every value where `canvas` is not declared. */
  readonly config: object;
  /** @internal */
  readonly canvas: CanvasPort;
}

export function isCanvasApp(value: unknown): value is CanvasApp {
  return typeof value === 'object' && value !== null && 'canvas' in value;
}

let latest: WeakRef<CanvasApp> | undefined;

export function setLatestApp(app: CanvasApp): void {
  latest = new WeakRef(app);
}

/** Returns the app that was created last, for an empty group, which has no task to name one. Celery: current_app. */
export function latestApp(): CanvasApp | undefined {
  return latest?.deref();
}
