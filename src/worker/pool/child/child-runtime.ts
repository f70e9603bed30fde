/**
 * The runtime for tasks that run in a pool child. State updates, events and key-value operations are forwarded to the
 * worker, so that a single process writes results in order. Tasks that send other tasks or read results use the app's
 * own connections, which are opened on first use.
 */
import { keyValueOf } from '../../../backend/key-value.ts';
import { isBackendOutage, markOutage } from '../../../backend/retry.ts';
import type { CoreApp } from '../../../client/app.ts';
import { baseRuntime } from '../../../client/local-runtime.ts';
import { CeleriacError, ERROR_CLASSES } from '../../../errors.ts';
import type { Logger } from '../../../log.ts';
import { dumps } from '../../../protocol/serializers/json.ts';
import type { TaskRuntime } from '../../../tasks/context/context.ts';
import { childrenToStore, type TaskRequest } from '../../../tasks/outcome/request.ts';
import { FRAME, type Frame } from '../wire/frames.ts';
import type { Call, CallError, CallReply } from '../wire/messages.ts';
import type { Feature } from '../../../client/feature.ts';

/** Sends RPC calls from the child to the worker and matches the replies to them. */
export class Calls {
  readonly #send: (frame: Frame) => void;
  readonly #waiting = new Map<number, PromiseWithResolvers<unknown>>();
  #last = 0;

  constructor(send: (frame: Frame) => void) {
    this.#send = send;
  }

  make(call: Call, body = ''): Promise<unknown> {
    const seq = (this.#last = (this.#last + 1) >>> 0);
    const waiting = Promise.withResolvers<unknown>();
    this.#waiting.set(seq, waiting);
    this.#send({ kind: FRAME.call, seq, head: dumps(call), body });
    return waiting.promise;
  }

  handleReply({ seq, head, body }: Frame): void {
    const waiting = this.#waiting.get(seq);
    this.#waiting.delete(seq);
    const reply = JSON.parse(head) as CallReply;
    if (reply.ok) waiting?.resolve(JSON.parse(body));
    else waiting?.reject(errorOf(reply.error));
  }
}

export interface ChildRuntimePorts {
  readonly app: CoreApp;
  readonly features: readonly Feature[];
  readonly logger: Logger;
  readonly calls: Calls;
  /** Returns the number that identifies this task's run in messages between the child and the worker. */
  readonly runOf: (request: TaskRequest) => number;
}

export function childRuntime({ app, features, logger, calls, runOf }: ChildRuntimePorts): TaskRuntime<CoreApp> {
  return {
    ...baseRuntime(app, features, app.config),
    sharesEventLoop: false,
    loggerWith: (fields) => logger.child(fields),
    values: (run) => keyValueOf((method, args) => calls.make({ verb: 'value', method, args, run: Number(run ?? 0) })),
    updateState: async (request, taskId, state, meta) => {
      const call: Call = {
        verb: 'state',
        run: runOf(request),
        taskId,
        state,
        children: childrenToStore(request, state),
      };
      await calls.make(call, dumps(meta));
    },
    countResultWait: (run, change) =>
      void calls.make({ verb: 'wait', run: Number(run), change }).catch(() => undefined),
    hasRoom: async (run, retry) =>
      (await calls.make({ verb: 'room', run: Number(run), ...(retry && { retry }) })) === true,
    mayReplace: async (run) => (await calls.make({ verb: 'replace', run: Number(run) })) === true,
    mayHandOver: async (run) => (await calls.make({ verb: 'hand over', run: Number(run) })) === true,
    sendEvent: async (type, fields) => {
      await calls.make({ verb: 'event', type }, dumps(fields));
    },
  };
}

/** Converts an error to the serializable form that is sent to the child. */
export function callErrorOf(error: unknown): CallError {
  const { name, message } = error instanceof Error ? error : new Error(String(error));
  return { code: error instanceof CeleriacError ? error.code : null, name, message, isOutage: isBackendOutage(error) };
}

/** Restores the error's class too, so that `instanceof` gives the same answer in every pool. */
function errorOf({ code, name, message, isOutage }: CallError): Error {
  const error = code === null ? new Error(message) : new CeleriacError(code, message);
  if (code !== null) Object.setPrototypeOf(error, (ERROR_CLASSES[name] ?? CeleriacError).prototype);
  return Object.assign(isOutage ? markOutage(error) : error, { name });
}
