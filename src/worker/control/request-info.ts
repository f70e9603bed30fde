/** Describes tasks in remote control replies. Counterpart: Request.info, celery/worker/request.py, 5.6.3. */
import type { TaskHeaders } from '../../protocol/task-message.ts';
import { pyRepr } from '../../protocol/values/python-repr.ts';
import { idToWrite } from '../../protocol/typed-ids.ts';
import { deliveryInfoOf, type OpenedEnvelope } from '../request/task-request.ts';
import type { Request } from '../request/request.ts';

/** @param safe - if true, the arguments are returned as repr strings, for monitoring tools. */
export function requestInfo(request: Request, safe = false): Record<string, unknown> {
  const { headers, args, kwargs } = request;
  return {
    id: idToWrite(request.id),
    name: request.name,
    args: safe ? (headers.argsrepr ?? pyRepr(args)) : args,
    kwargs: safe ? (headers.kwargsrepr ?? pyRepr(kwargs)) : kwargs,
    type: headers.task,
    hostname: request.hostname,
    time_start: request.startedAt,
    acknowledged: request.isAcknowledged,
    delivery_info: deliveryInfo(request.envelope, request.delivery.queue),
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
  return {
    id: idToWrite(headers.id),
    name: headers.shadow ?? headers.task,
    args,
    kwargs,
    type: headers.task,
    hostname,
    time_start: null,
    acknowledged: false,
    delivery_info: deliveryInfo(envelope, queue),
    worker_pid: null,
  };
}

/** Builds `delivery_info`. The priority is reported exactly as it was sent, so it may be a string. */
function deliveryInfo(envelope: OpenedEnvelope, queue: string): Record<string, unknown> {
  const { exchange, routingKey, redelivered } = deliveryInfoOf(envelope, queue);
  return { exchange, routing_key: routingKey, priority: envelope.properties['priority'] ?? null, redelivered };
}
