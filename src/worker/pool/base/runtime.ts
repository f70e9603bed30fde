/**
 * Builds the runtime for tasks that run in the worker's own process: access to the app, the result backend and the
 * logger. Counterpart: what Task in celery/app/task.py accesses through `self.app` and `self.backend`, 5.6.3.
 */
import type { Backend } from '../../../backend/backend.ts';
import type { CoreApp } from '../../../client/app.ts';
import { baseRuntime } from '../../../client/local-runtime.ts';
import type { EventDispatcher } from '../../../events/dispatcher.ts';
import { EncodeError } from '../../../errors.ts';
import { dumps } from '../../../protocol/serializers/json.ts';
import type { ExtendedMeta, ResultRecord } from '../../../protocol/result-meta.ts';
import type { TaskRuntime } from '../../../tasks/context/context.ts';
import { childrenToStore, type TaskRequest } from '../../../tasks/outcome/request.ts';
import { textOrNull } from '../../../util/values/text-or-null.ts';
import type { Feature } from '../../../client/feature.ts';
import type { Request } from '../../request/request.ts';
import type { RunFence } from './run-fence.ts';

export interface RuntimePorts {
  readonly app: CoreApp;
  readonly features: readonly Feature[];
  /** Returns the result backend. @throws IllegalStateError if the worker has not been started. */
  readonly backend: () => Backend;
  readonly events: () => EventDispatcher;
  readonly fence: RunFence;
}

export function workerRuntime({ app, features, backend, events, fence }: RuntimePorts): TaskRuntime<CoreApp> {
  return {
    ...baseRuntime(app, features, app.config, backend),
    // The pools' handle for a run is its request.
    updateState: async (request, taskId, state, meta, run) => {
      const mayUpdate = run === undefined || taskId !== request.id || fence.mayUpdate(run as Request);
      if (!(typeof mayUpdate === 'boolean' ? mayUpdate : await mayUpdate)) return;
      const record: ResultRecord = {
        taskId,
        groupId: request.group,
        parentId: request.parentId,
        state,
        result: meta,
        traceback: null,
        children: childrenToStore(request, state),
      };
      if (!app.config.resultExtended) return backend().store(record);
      try {
        await backend().store({ ...record, extended: extendedMetaOf(request) });
      } catch (error) {
        // The `result_extended` fields include the task's arguments, and the handler may have put a non-serializable
        // value into those objects. In that case, store the state without the extended fields.
        if (!(error instanceof EncodeError)) throw error;
        await backend().store(record);
      }
    },
    values: (run) => (run === undefined ? backend().values : fence.valuesOf(run as Request)),
    sendEvent: async (type, fields) => {
      // Serialize the fields only to validate them, so that a non-serializable value throws an error in the calling
      // task. The event publisher would just log the error and drop the event.
      dumps(fields);
      events().sendCustom(type, fields);
      await Promise.resolve();
    },
  };
}

/** Returns the extra result fields that are stored if `result_extended` is enabled. */
function extendedMetaOf(request: TaskRequest): ExtendedMeta {
  return {
    name: request.task,
    args: request.args,
    kwargs: request.kwargs,
    worker: request.hostname,
    retries: request.retries,
    queue: request.deliveryInfo.routingKey,
    argsrepr: request.argsrepr || null,
    kwargsrepr: request.kwargsrepr || null,
    periodicTaskName: textOrNull(request.headers['periodic_task_name']),
    stampedHeaders: request.stampedHeaders,
    stamps: request.stamps,
  };
}
