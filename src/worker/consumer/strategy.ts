/**
 * Makes a request from a message whose task is known, and sends it through the gates. Built once for each task type.
 * Counterpart: celery/worker/strategy.py default, 5.6.3.
 */
import type { Delivery } from '../../broker/holding/delivery.ts';
import { InvalidTaskError } from '../../errors.ts';
import type { Envelope } from '../../protocol/envelope.ts';
import type { TaskBody, TaskHeaders } from '../../protocol/task-message.ts';
import { parseIso8601 } from '../../protocol/values/iso8601.ts';
import { instantOf } from '../../protocol/values/wall-clock.ts';
import { Request } from '../request/request.ts';
import type { TaskType } from '../request/task-type.ts';
import type { Gates } from './gates.ts';

/** A message with its headers read. Protocol 1 keeps its headers in the body, so there the body is read too. */
export interface TaskMessage {
  readonly envelope: Envelope;
  readonly headers: TaskHeaders;
  readonly body: TaskBody | undefined;
  /**
   * Whether times without an offset are UTC, as always in protocol 2; otherwise they are in the worker's zone.
   * @defaultValue true
   */
  readonly utc?: boolean;
}

/** Takes over a message. Returns a promise if something must be waited for. Throws if the message is bad. */
export type Strategy = (delivery: Delivery, message: TaskMessage) => Promise<void> | undefined;

export interface StrategyPorts {
  readonly gates: Pick<Gates, 'admit'>;
  readonly hostname: string;
  /** The zone of times without an offset in messages of protocol 1 that are not in UTC: setting `timezone`. */
  readonly timezone: string;
  readonly readBody: (envelope: Envelope) => TaskBody | Promise<TaskBody>;
}

export function createStrategy(type: TaskType, { gates, hostname, timezone, readBody }: StrategyPorts): Strategy {
  return (delivery, message) => {
    const { envelope, headers } = message;
    const zone = message.utc === false ? timezone : null;
    const expiresAtMs = moment('expires', headers.expires, zone);
    const etaMs = moment('eta', headers.eta, zone);
    const admit = (body: TaskBody): Promise<void> | undefined =>
      gates.admit(new Request({ type, delivery, envelope, headers, body, etaMs, expiresAtMs, hostname }));
    const body = message.body ?? readBody(envelope);
    return body instanceof Promise ? body.then(admit) : admit(body);
  };
}

/** A header as Unix milliseconds. @param zone - of a text without an offset; null: UTC. */
function moment(name: string, value: string | number | null, zone: string | null): number | null {
  if (value === null || value === '') return null;
  if (typeof value === 'number') return value * 1000;
  const instant = parseIso8601(value);
  if (instant === null)
    throw new InvalidTaskError(`invalid ${name} value ${JSON.stringify(value)}: not an ISO 8601 time`);
  return zone === null || instant.hasOffset ? instant.epochMs : instantOf(instant.epochMs, zone);
}
