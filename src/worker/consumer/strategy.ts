/**
 * A strategy creates a request from a message of a registered task and starts its admission checks. There is one
 * strategy per task type. Counterpart: celery/worker/strategy.py default, 5.6.3.
 */
import type { Delivery } from '../../broker/holding/delivery.ts';
import { InvalidTaskError } from '../../errors.ts';
import { decodeEnvelope, type Envelope } from '../../protocol/envelope.ts';
import { readHeaders, readTaskBody, type TaskBody, type TaskHeaders } from '../../protocol/task-message.ts';
import { parseIso8601 } from '../../protocol/values/iso8601.ts';
import { instantOf } from '../../protocol/values/wall-clock.ts';
import { Request } from '../request/request.ts';
import type { TaskType } from '../request/task-type.ts';
import type { Gates } from './gates.ts';
import { SERVICES } from './served-tasks.ts';
import type { MemoryBudget } from './memory-budget.ts';

/** A message with parsed headers. `body` is already set for protocol 1, which stores the headers in the body. */
export interface TaskMessage {
  readonly envelope: Envelope;
  readonly headers: TaskHeaders;
  readonly body: TaskBody | undefined;
  /**
   * True if timestamps without an offset are in UTC, which is always the case in protocol 2. Otherwise they are in the
   * worker's time zone.
   * @defaultValue true
   */
  readonly utc?: boolean;
}

/** Handles a task message. Returns a promise only if a step is asynchronous. Throws if the message is invalid. */
export type Strategy = (delivery: Delivery, message: TaskMessage) => Promise<void> | undefined;

export interface StrategyPorts {
  readonly gates: Pick<Gates, 'admit'>;
  readonly memory: Pick<MemoryBudget, 'load' | 'left'>;
  readonly hostname: string;
  /** The `timezone` setting. It applies to timestamps without an offset in non-UTC protocol 1 messages. */
  readonly timezone: string;
  readonly readBody: (envelope: Envelope) => TaskBody | Promise<TaskBody>;
  readonly isRegistered: (task: string) => boolean;
  /** Requeues a message for another worker that has this task. Resolves to false if it is not left to one. */
  readonly leave: (delivery: Delivery, task: string, onlyToPython: boolean) => Promise<boolean>;
}

/** The body of a request until its own is decoded. */
const NO_BODY = readTaskBody([[], {}, null]);

export function createStrategy(type: TaskType, ports: StrategyPorts): Strategy {
  const { gates, memory, hostname, timezone, readBody, isRegistered, leave } = ports;
  const service = SERVICES.get(type.definition.name);
  const admit = (request: Request): Promise<void> | undefined => {
    try {
      const foreign = service?.tasksOf(request.body).find((task) => !isRegistered(task));
      if (service === undefined || foreign === undefined) return gates.admit(request);
      // If no other worker is to run it, it runs here. A map then fails as in Celery.
      return leave(request.delivery, foreign, service.onlySends)
        .then((isLeft) => (isLeft ? memory.left(request) : gates.admit(request)))
        .catch((error: unknown) => fail(request, error));
    } catch (error) {
      return fail(request, error);
    }
  };
  const fail = (request: Request, error: unknown): never => {
    memory.left(request);
    throw error;
  };
  return (delivery, message) => {
    const { envelope, headers } = message;
    const zone = message.utc === false ? timezone : null;
    const expiresAtMs = parseTimeHeader('expires', headers.expires, zone);
    const etaMs = parseTimeHeader('eta', headers.eta, zone);
    const request = new Request({ type, delivery, envelope, headers, body: NO_BODY, etaMs, expiresAtMs, hostname });
    const loaded = memory.load(request, () => message.body ?? readBody(envelope));
    if (loaded instanceof Promise) return loaded.then((fits) => (fits ? admit(request) : undefined));
    return loaded ? admit(request) : undefined;
  };
}

/** Gives a request and its delivery another message of protocol 2. Changes nothing if that message is invalid. */
export async function replaceMessage(
  request: Request,
  raw: string,
  reader: Pick<StrategyPorts, 'readBody'>,
): Promise<void> {
  const envelope = decodeEnvelope(raw);
  const headers = readHeaders(envelope);
  const expiresAtMs = parseTimeHeader('expires', headers.expires, null);
  request.replaceMessage({ envelope, headers, expiresAtMs, body: await reader.readBody(envelope) });
  request.delivery.replaceMessage(raw, envelope);
}

/**
 * Parses a time header into Unix milliseconds.
 *
 * @param zone - time zone for a string without an offset, or null for UTC.
 */
function parseTimeHeader(name: string, value: string | number | null, zone: string | null): number | null {
  if (value === null || value === '') return null;
  if (typeof value === 'number') return value * 1000;
  const instant = parseIso8601(value);
  if (instant === null)
    throw new InvalidTaskError(`invalid ${name} value ${JSON.stringify(value)}: not an ISO 8601 time`);
  return zone === null || instant.hasOffset ? instant.epochMs : instantOf(instant.epochMs, zone);
}
