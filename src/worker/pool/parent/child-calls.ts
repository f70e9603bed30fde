/**
 * Handles RPC calls from tasks in pool children, and writes the children's log lines. A child may send malformed data,
 * which must not crash the worker.
 */
import { callKeyValue, KEY_VALUE_METHODS } from '../../../backend/key-value.ts';
import { IllegalStateError } from '../../../errors.ts';
import { PROCESS, type LogFields, type Logger } from '../../../log.ts';
import { rebuiltError } from '../../../log/normalize-args.ts';
import { SEVERITY } from '../../../log/levels.ts';
import { EncodedJson, loads } from '../../../protocol/serializers/json.ts';
import type { TaskRuntime } from '../../../tasks/context/context.ts';
import type { Request } from '../../request/request.ts';
import { callErrorOf } from '../child/child-runtime.ts';
import type { Child } from './child.ts';
import type { ChildLine } from '../child/child-logger.ts';
import { FRAME, type Frame } from '../wire/frames.ts';
import type { Call, CallReply } from '../wire/messages.ts';

export interface ChildCallsOptions {
  readonly runtime: TaskRuntime;
  readonly logger: Logger;
  /** Returns the request for a run's sequence number, or undefined if the run can no longer store a state. */
  readonly requestOf: (run: number) => Request | undefined;
}

export class ChildCalls {
  readonly #options: ChildCallsOptions;
  readonly #loggers = new WeakMap<Child, Logger>();

  constructor(options: ChildCallsOptions) {
    this.#options = options;
  }

  /** Executes a call from a child and sends back the result or error. Never rejects. */
  async handleCall(child: Child, { seq, head, body }: Frame): Promise<void> {
    let reply: CallReply = { ok: true };
    let text = '';
    try {
      text = JSON.stringify((await this.#execute(loads(head) as Call, body)) ?? null);
    } catch (error) {
      reply = { ok: false, error: callErrorOf(error) };
    }
    child.send({ kind: FRAME.reply, seq, head: JSON.stringify(reply), body: text });
  }

  log(child: Child, { head, body }: Frame): void {
    const [level, message, isTask] = JSON.parse(head) as ChildLine;
    if (!Object.hasOwn(SEVERITY, level)) return;
    const { error, ...rest } = JSON.parse(body) as LogFields;
    const thrown = Array.isArray(error) ? { error: rebuiltError(...(error as Parameters<typeof rebuiltError>)) } : {};
    const logger = this.#loggerOf(child);
    if (isTask) logger.child(rest)[level](message, thrown);
    else logger[level](message, { ...rest, ...thrown });
  }

  #loggerOf(child: Child): Logger {
    return this.#loggers.getOrInsertComputed(child, () =>
      this.#options.logger.child({ [PROCESS]: { name: child.name, pid: child.pid } }),
    );
  }

  async #execute(call: Call, body: string): Promise<unknown> {
    const { runtime, requestOf } = this.#options;
    const request = 'run' in call ? requestOf(call.run) : undefined;
    switch (call.verb) {
      case 'state': {
        if (request === undefined) throw new IllegalStateError('the run has finished and can no longer store state');
        const { taskId, state, children } = call;
        const taskRequest = { ...request.toTaskRequest(), children: [...children] };
        await runtime.updateState(taskRequest, taskId, state, new EncodedJson(body), request);
        return null;
      }
      case 'event':
        await runtime.sendEvent(call.type, loads(body) as Readonly<Record<string, unknown>>);
        return null;
      case 'wait':
        if (request !== undefined) runtime.countResultWait?.(request, call.change);
        return null;
      case 'room':
        return request !== undefined && runtime.hasRoom?.(request, call.retry);
      case 'hand over':
        return request !== undefined && runtime.mayHandOver?.(request);
      case 'replace':
        if (request === undefined || (await runtime.mayReplace?.(request)) === false) return false;
        // A child with other runs outlives this one's hard time limit, which may have passed meanwhile.
        return requestOf(call.run) !== undefined;
      case 'value':
        if (!KEY_VALUE_METHODS.includes(call.method)) throw new IllegalStateError(`there is no ${call.method}`);
        return callKeyValue(await runtime.values(request), call.method, call.args);
    }
  }
}
