/** Creates requests without Redis, using a fake delivery that records how it was settled. */
import type { Holder } from '../../../src/broker/base/holder.ts';
import { Delivery } from '../../../src/broker/holding/delivery.ts';
import { resolveConfig, type Settings } from '../../../src/config/config.ts';
import type { Crashes } from '../../../src/protocol/crashes.ts';
import { encodeEnvelope, type Envelope } from '../../../src/protocol/envelope.ts';
import { dumps } from '../../../src/protocol/serializers/json.ts';
import { readHeaders, readTaskBody } from '../../../src/protocol/task-message.ts';
import { buildTaskMessage, type TaskMessageInput } from '../../../src/protocol/task-publish.ts';
import { defineTask } from '../../support/define-task.ts';
import { Request } from '../../../src/worker/request/request.ts';
import { compileTaskType } from '../../../src/worker/request/task-type.ts';

export interface Made {
  readonly request: Request;
  /** The calls that settled the delivery, such as `ack` or `requeue`. */
  readonly ends: string[];
}

export function makeRequest(
  given: {
    readonly handler?: (...args: never[]) => unknown;
    readonly options?: object;
    readonly settings?: Settings;
    readonly message?: Partial<TaskMessageInput>;
    readonly ends?: string[];
    readonly crashes?: Crashes;
  } = {},
): Made {
  const { handler = () => 1, options = {}, settings = {}, message = {}, ends = [], crashes } = given;
  const end = (verb: string) => async (_field: unknown, told?: unknown) => {
    ends.push(verb);
    if (verb === 'requeue' && told !== undefined) ends.push(JSON.stringify(told));
    return true;
  };
  const holder: Holder = {
    instance: 'i',
    ack: end('ack'),
    requeue: end('requeue'),
    park: end('park'),
    deadLetter: end('quarantine'),
    deadLetterFailed: end('deadLetterFailed'),
  };
  const built = buildTaskMessage({ id: 'id-1', task: 't.t', origin: 'gen1@h', ...message });
  // Every Celery 5.6 producer sets this header. Omit it, so that the task's option applies.
  if (message.ignoreResult === undefined) delete built.headers['ignore_result'];
  const envelope: Envelope = {
    body: dumps(built.body),
    contentType: 'application/json',
    contentEncoding: 'utf-8',
    headers: built.headers,
    properties: {
      ...built.properties,
      delivery_info: { exchange: '', routing_key: 'celery', ...(crashes && { celeriac_crashes: crashes }) },
      priority: 0,
      delivery_tag: 'tag',
    },
  };
  const type = compileTaskType(defineTask('t.t', options, handler), resolveConfig({ explicit: settings }));
  const request = new Request({
    type,
    delivery: new Delivery(holder, 'tag', 'celery', encodeEnvelope(envelope)),
    envelope,
    headers: readHeaders(envelope),
    body: readTaskBody(built.body),
    etaMs: null,
    expiresAtMs: null,
    hostname: 'node@h',
  });
  // Accept the request, as the worker does when it assigns a slot.
  request.advance('accept');
  if (!type.acksLate) request.takeAck();
  return { request, ends };
}
