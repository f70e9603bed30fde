/** Reads a whole task message from its text, in the same way as the worker's receiver. */
import { decodeEnvelope, type Envelope, type ReadBodyOptions } from './envelope.ts';
import {
  isProtocol1Body,
  isTaskMessage,
  liftProtocol1,
  readHeaders,
  readTaskBody,
  type TaskBody,
  type TaskHeaders,
} from './task-message.ts';
import { readTaskPayload } from './forwarding.ts';

export interface WholeMessage {
  readonly envelope: Envelope;
  readonly headers: TaskHeaders;
  readonly body: TaskBody;
}

/** Returns a promise only if decompression is asynchronous. */
export function readWholeMessage(raw: string, options: ReadBodyOptions): WholeMessage | Promise<WholeMessage> {
  const envelope = decodeEnvelope(raw);
  const decoded = readTaskPayload(envelope, options);
  return decoded instanceof Promise ? decoded.then((body) => messageOf(envelope, body)) : messageOf(envelope, decoded);
}

function messageOf(envelope: Envelope, decoded: unknown): WholeMessage {
  if (!isTaskMessage(envelope)) return { envelope, ...liftProtocol1(envelope, decoded) };
  const headers = readHeaders(envelope);
  const body = isProtocol1Body(decoded, envelope) ? liftProtocol1(envelope, decoded).body : readTaskBody(decoded);
  return { envelope, headers, body };
}
