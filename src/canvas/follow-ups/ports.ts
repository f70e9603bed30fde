/** Dependencies and shared types of the code that continues a canvas after a task finishes. */
import type { Backend } from '../../backend/backend.ts';
import type { CanvasApp } from '../canvas-app.ts';
import type { SignatureLike } from '../signature.ts';
import type { Config } from '../../config/config.ts';
import type { Logger } from '../../log.ts';
import type { ErrorRegistry, WireException } from '../../protocol/exceptions.ts';
import type { TaskRuntime } from '../../tasks/context/context.ts';
import type { TaskRegistry } from '../../tasks/registry.ts';

/** An app with its registries of tasks and error classes. */
export interface FollowUpApp extends CanvasApp {
  readonly registry: TaskRegistry;
  readonly errors: ErrorRegistry;
  readonly config: Pick<Config, 'resultChordJoinTimeout'>;
}

export interface FollowUpPorts {
  readonly app: FollowUpApp;
  readonly backend: Backend;
  /** The runtime for errbacks that are called directly in this process. */
  readonly runtime: TaskRuntime;
  readonly logger: Logger;
}

/** The exception and traceback of a failed task. */
export interface Failed {
  readonly exception: WireException;
  readonly traceback: string | null;
}

/** A task in a chord's header: either a real request, or a placeholder for a task that will never run. */
export interface HeaderTask {
  readonly id: string;
  readonly groupId: string | null;
  readonly groupIndex: number | null;
  /** @defaultValue false */
  readonly isRedelivered?: boolean;
  /** The body of the chord that this task belongs to. */
  readonly chord: SignatureLike;
}
