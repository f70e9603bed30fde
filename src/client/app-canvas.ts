/**
 * Adapts an app to the interface that signatures and results use. Counterpart: Signature.type and .app of
 * celery/canvas.py, 5.6.3.
 */
import type { Backend } from '../backend/backend.ts';
import type { CanvasPort, TaskCall } from '../canvas/canvas-app.ts';
import type { Config } from '../config/config.ts';
import type { ErrorRegistry } from '../protocol/exceptions.ts';
import type { ResultTuple } from '../protocol/result-meta.ts';
import type { AsyncResult } from '../results/async-result.ts';
import { resultFromTuple } from '../results/read-tuple.ts';
import type { IgnoredResultsPort, ResultPorts, RevokeOptions } from '../results/result-base.ts';
import { findCurrentTask } from '../tasks/context/context.ts';
import { fromWireOptions, toWireOptions, type SendOptions, type WireOptions } from '../tasks/options/send-options.ts';

export interface AppCanvasOptions {
  readonly config: () => Config;
  readonly backend: () => Promise<Backend>;
  readonly errors: ErrorRegistry;
  readonly send: (name: string, options: SendOptions) => Promise<AsyncResult>;
  readonly applyEagerly: (name: string, options: SendOptions) => Promise<AsyncResult>;
  readonly ownOptionsOf: (name: string) => SendOptions;
  readonly queueOf: (name: string, options: SendOptions) => string | undefined;
  readonly whyPending: (result: object) => Promise<string | undefined>;
  readonly ignored: IgnoredResultsPort;
  readonly revoke: (ids: readonly string[], options: RevokeOptions) => Promise<void>;
}

export class AppCanvas implements CanvasPort {
  readonly config: () => Config;
  readonly results: ResultPorts;
  readonly #options: AppCanvasOptions;

  constructor(options: AppCanvasOptions) {
    const { config, backend, errors, revoke, whyPending, ignored } = options;
    this.#options = options;
    this.config = config;
    const results: ResultPorts = {
      backend,
      errors,
      revoke,
      whyPending,
      ignored,
      read: (tuple) => resultFromTuple(tuple, results),
    };
    this.results = results;
  }

  send(call: TaskCall): Promise<AsyncResult> {
    return this.#options.send(call.task, optionsOf(call));
  }

  applyEagerly(call: TaskCall): Promise<AsyncResult> {
    return this.#options.applyEagerly(call.task, optionsOf(call));
  }

  ownOptionsOf(task: string): WireOptions {
    return toWireOptions(this.#options.ownOptionsOf(task));
  }

  queueOf(call: TaskCall): string | undefined {
    return this.#options.queueOf(call.task, { ...this.#options.ownOptionsOf(call.task), ...optionsOf(call) });
  }

  addTrail(result: ResultTuple): void {
    findCurrentTask()?.addTrail(result);
  }
}

function optionsOf({ args, kwargs, options, argsAsList }: TaskCall): SendOptions {
  return { ...fromWireOptions(options), args, kwargs, ...(argsAsList ? { argsAsList } : {}) };
}
