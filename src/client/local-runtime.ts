/**
 * The task runtime for tasks that run without a worker: direct calls (`task.run()`) and eager calls. It writes nothing
 * to Redis, unless `task_store_eager_result` is set.
 */
import type { Backend } from '../backend/backend.ts';
import { MemoryKeyValue } from '../backend/key-value.ts';
import type { CanvasApp } from '../canvas/canvas-app.ts';
import { taskCanvas, type RunningTaskPorts } from '../canvas/running-task.ts';
import type { Config } from '../config/config.ts';
import type { Logger } from '../log.ts';
import { encodePayload } from '../protocol/serializers/serializers.ts';
import type { TaskRuntime } from '../tasks/context/context.ts';
import type { TaskRegistry } from '../tasks/registry.ts';
import type { TaskRequest } from '../tasks/outcome/request.ts';
import type { Feature } from './feature.ts';

/** The parts of the app that the local runtime uses. */
export interface RuntimeApp extends CanvasApp {
  readonly config: Config;
  readonly registry: TaskRegistry;
  readonly logger: Logger;
  backend(): Promise<Backend>;
}

/**
 * Returns what the runtimes of workers, pool children and local runs have in common.
 * @param config - undefined for runs without a worker, whose runtime is created before the settings may be read.
 */
export function baseRuntime<App extends RuntimeApp>(
  app: App,
  features: readonly Feature[],
  config?: Config,
  backend: RunningTaskPorts['backend'] = () => app.backend(),
): Omit<TaskRuntime<App>, 'values' | 'updateState' | 'sendEvent'> {
  const added: Partial<TaskRuntime> = {};
  for (const feature of features) Object.assign(added, feature.runtime?.(config));
  return {
    ...added,
    app,
    canvas: taskCanvas({ app, backend, features }),
    loggerWith: (fields) => app.logger.child(fields),
    assertStorable: (request, value) => assertStorable(app, request, value),
  };
}

export function localRuntime<App extends RuntimeApp>(app: App, features: readonly Feature[]): TaskRuntime<App> {
  const values = new MemoryKeyValue();
  const stores = (): boolean => app.config.taskStoreEagerResult;
  return {
    ...baseRuntime(app, features),
    values: () => (stores() ? app.backend().then((backend) => backend.values) : values),
    updateState: async (request, taskId, state, meta) => {
      if (!request.isEager || !stores()) return;
      const { group, parentId } = request;
      const record = { taskId, groupId: group, parentId, state, result: meta, traceback: null, children: [] };
      await (await app.backend()).store(record);
    },
    // `task.sendEvent()` does nothing here. Monitors attribute events to a worker, and this task runs without one.
    sendEvent: () => Promise.resolve(),
  };
}

/** Checks that a task's result can be serialized, unless the result is ignored. @throws EncodeError */
function assertStorable({ config, registry }: RuntimeApp, request: TaskRequest, value: unknown): void {
  const isIgnored =
    request.ignoreResult ?? registry.find(request.task)?.options.ignoreResult ?? config.taskIgnoreResult;
  if (!isIgnored)
    encodePayload(value, registry.find(request.task)?.options.resultSerializer ?? config.resultSerializer);
}
