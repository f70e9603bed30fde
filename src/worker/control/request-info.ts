/** Describes tasks in remote control replies. Counterpart: Request.info, celery/worker/request.py, 5.6.3. */
import type { TaskHeaders } from '../../protocol/task-message.ts';
import { pyRepr } from '../../protocol/values/python-repr.ts';
import { idToWrite } from '../../protocol/typed-ids.ts';
import { deliveryInfoOf, type OpenedEnvelope } from '../request/task-request.ts';
import type { Request } from '../request/request.ts';

/** @param safe - if true, the arguments are returned as repr strings, for monitoring tools. */
export function requestInfo(request: Request, safe = false): Record<string, unknown> {
  const { headers, args, kwargs, envelope, delivery, hostname } = request;
  const shown = safe
    ? { args: headers.argsrepr ?? pyRepr(args), kwargs: headers.kwargsrepr ?? pyRepr(kwargs) }
    : request;
  return {
    ...waitingInfo(headers, shown, { envelope, queue: delivery.queue }, hostname),
    time_start: request.startedAt,
    acknowledged: request.isAcknowledged,
    worker_pid: request.workerPid,
  };
}

/** Like `requestInfo`, but for a message that is still waiting and has not been given a slot. */
export function waitingInfo(
  headers: TaskHeaders,
  { args, kwargs }: { readonly args: unknown; readonly kwargs: unknown },
  { envelope, queue }: { readonly envelope: OpenedEnvelope; readonly queue: string },
  hostname: string,
): Record<string, unknown> {
  const { exchange, routingKey, redelivered } = deliveryInfoOf(envelope, queue);
  // The priority is reported exactly as it was sent, so it may be a string.
  const priority = envelope.properties['priority'] ?? null;
  return {
    id: idToWrite(headers.id),
    name: headers.shadow ?? headers.task,
    args,
    kwargs,
    type: headers.task,
    hostname,
    time_start: null,
    acknowledged: false,
    delivery_info: { exchange, routing_key: routingKey, priority, redelivered },
    worker_pid: null,
  };
}
