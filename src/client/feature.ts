/**
 * The interface through which a feature attaches to sending and to the runs of tasks. Every program loads this half of a
 * feature. Only workers load the other half, `WorkerFeature`.
 */
import type { Backend } from '../backend/backend.ts';
import type { ReplacementHooks } from '../canvas/running-task.ts';
import type { Config } from '../config/config.ts';
import type { Logger } from '../log.ts';
import type { RedisPort } from '../redis/base/port.ts';
import type { TaskRuntime } from '../tasks/context/context.ts';
import type { OptionRows } from '../tasks/options/row.ts';
import type { TaskRegistry } from '../tasks/registry.ts';
import type { ConfiguredTasks } from './configured-tasks.ts';
import type { Connection } from './connection.ts';
import type { CoreControl } from './control/control.ts';
import type { Revoked } from './control/revoked.ts';
import type { Sender, SendHooks } from './send.ts';

export interface Feature extends ReplacementHooks {
  /** The feature's task options. */
  readonly options?: OptionRows;
  /** Returns built-in tasks, which every app registers. */
  tasks?(app: FeatureApp): readonly BuiltinTask[];
  /** Returns the hooks for the calls that an app sends. */
  sending?(app: FeatureApp, parts: SendingParts): SendHooks;
  /** Returns additions to a task runtime. `config` is undefined for runs without a worker. */
  runtime?(config: Config | undefined): Partial<TaskRuntime>;
}

/** The app as a feature sees it. `tasks` and `sending` are called by its constructor, and may read it only later. */
export interface FeatureApp {
  readonly config: Config;
  readonly logger: Logger;
  readonly registry: TaskRegistry;
  readonly control: CoreControl;
  readonly sender: Sender;
  readonly broker: RedisPort;
  backend(): Promise<Backend>;
}

export interface SendingParts {
  /** Returns the current broker connection. The app opens another one after it was closed. */
  readonly broker: () => Connection;
  readonly configured: ConfiguredTasks;
  readonly revoked: Revoked;
}

interface BuiltinTask {
  readonly name: string;
  readonly params: readonly string[];
  readonly options?: object;
  readonly run: (...args: unknown[]) => unknown;
}
