/** The parts of the app that the task history uses. */
import type { Backend } from '../../backend/backend.ts';
import type { DeadLetters } from '../../broker/admin/dead-letters.ts';
import type { BrokerKeys } from '../../broker/base/keys.ts';
import type { Bindings } from '../../broker/routing/bindings.ts';
import type { Push } from '../../broker/routing/producer.ts';
import type { CanvasApp } from '../../canvas/canvas-app.ts';
import type { Config } from '../../config/config.ts';
import type { TaskMeta } from '../../protocol/result-meta.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import type { SendOptions } from '../../tasks/options/send-options.ts';
import type { OperationsPorts } from '../base/ports.ts';

export interface HistoryPorts {
  readonly config: Config;
  readonly redis: RedisPort;
  readonly keys: BrokerKeys;
  readonly prioritySteps: readonly number[];
  readonly deadLetters: DeadLetters;
  readonly backend: () => Promise<Backend>;
  readonly operations: () => OperationsPorts;
  readonly bindings: Bindings;
  readonly app: CanvasApp;
  /** Tells the recorder that this task is about to be sent. */
  readonly announceSend: (taskId: string, queue?: string) => Promise<void>;
  /** Builds a task message as `sendTask` does, and lets `push` write it to Redis. */
  readonly send: (name: string, options: SendOptions, push: Push) => Promise<void>;
}

/** Returns the task's stored result meta, or null if there is no result backend. */
export async function storedResult(ports: Pick<HistoryPorts, 'backend'>, taskId: string): Promise<TaskMeta | null> {
  const backend = await ports.backend();
  return backend.isEnabled ? backend.fetch(taskId) : null;
}
