/**
 * Sends tasks that have the `unique` option. Each call has a unique key, computed from its arguments, and locks that
 * key in Redis when it is sent. Its message records the send time from the Redis clock. A retry or a replacement
 * inherits the lock if its arguments produce the same key.
 */
import type { Push } from '../../../broker/routing/producer.ts';
import { SEND_UNIQUE, type OutgoingMessage } from './scripts.ts';
import { encodeEnvelope, type Envelope } from '../../../protocol/envelope.ts';
import { parseIso8601 } from '../../../protocol/values/iso8601.ts';
import { inheritsKey, SAME_KEY_HEADER } from '../../../protocol/origin.ts';
import { isIntermediatePart } from '../../../protocol/replaced-keys.ts';
import { SENT_AT } from '../../../protocol/sent-at.ts';
import { readTaskBody } from '../../../protocol/task-message.ts';
import type { TaskMessage } from '../../../protocol/task-publish.ts';
import { readTaskPayload } from '../../../protocol/forwarding.ts';
import type { KeyReader } from '../../../tasks/arguments/argument-key.ts';
import { findCurrentTask } from '../../../tasks/context/context.ts';
import type { TaskDefinition } from '../../../tasks/task.ts';
import { uniqueReader } from './key.ts';
import type { FeatureApp, SendingParts } from '../../../client/feature.ts';
import { Chunker } from '../../../util/async/chunker.ts';
import type { BrokerKeys } from '../../../broker/base/keys.ts';
import { markOf, sendInParts, type SendMark, type SendMarks } from '../../../broker/routing/send-marks.ts';
import type { Config } from '../../../config/config.ts';

type Headers = TaskMessage['headers'];

export type UniqueSends = Chunker<OutgoingMessage & { readonly mark?: SendMark | undefined }, unknown>;

export interface UniqueSending {
  readonly push: Push;
  /**
   * Sets the header with the send time, without locking the task's unique key. Used for a message that is not pushed to
   * exactly one Redis list; the worker that receives it locks the key instead.
   */
  readonly stamp: (headers: Headers) => Promise<void>;
}

/**
 * Looks up the task named in a message's headers. If it has the `unique` option, returns the functions that send such a
 * message; otherwise undefined.
 */
export type FindUnique = (headers: Headers) => UniqueSending | undefined;

/**
 * Marks the start of the headers in an encoded message. The first match is always the right one, because only the
 * base64 body precedes it.
 */
const HEADERS = '"headers": {';

/** Redis's maximum string size. */
const MAX_STRING_BYTES = 512 * 1024 * 1024;

/**
 * Creates a connection's writer of unique tasks. One script atomically pushes a message to its queue and acquires its
 * unique key, if the key is free. The message is sent even if the key is taken; the worker that receives it decides
 * whether it is a duplicate.
 */
export function uniqueSends(marks: SendMarks, keys: BrokerKeys): UniqueSends {
  return new Chunker({
    maxItems: 200,
    maxBytes: 4_194_304,
    weigh: ({ text: [head, tail = ''] }) => head.length + tail.length,
    maxInFlight: 4,
    run: (messages) =>
      sendInParts(messages, (part, mark) => marks.send({ run: (redis) => SEND_UNIQUE.run(redis, keys, part), mark })),
  });
}

export function uniqueSending(
  app: FeatureApp,
  { broker, configured }: SendingParts,
  sends: () => UniqueSends,
): FindUnique {
  const known = new WeakMap<TaskDefinition, UniqueSending & { readonly config: Config }>();
  const stamp = async (headers: Headers): Promise<void> => {
    if (inheritsKey(headers)) return;
    const [seconds, microseconds] = (await broker().redis.command('TIME')) as [string, string];
    headers[SENT_AT] = `${seconds}.${microseconds.padStart(6, '0')}`;
  };
  const pushWith =
    (read: KeyReader): Push =>
    async (envelope, [destination, ...others]) => {
      const { headers, properties } = envelope;
      const key = await keyOf(envelope, read);
      if (key !== null && replacesSameKey(headers, key, read)) headers[SAME_KEY_HEADER] = true;
      if (key === null || destination === undefined || others.length > 0) {
        await stamp(headers);
        return false;
      }
      const [id, tag] = [String(headers['id']), String(properties['delivery_tag'])];
      await sends().add({
        key,
        id,
        tag,
        mark: markOf(headers),
        isIntermediate: isIntermediatePart(headers, id, key),
        ...destination,
        text: textOf(envelope),
        expiresAtMs: epochMsOf(headers['expires']),
      });
      return true;
    };
  return (headers) => {
    const definition = app.registry.find(String(headers['task']));
    if (definition === undefined) return undefined;
    const annotated = configured.annotate(definition);
    if (annotated.options.unique === undefined) return undefined;
    let sending = known.get(annotated);
    const { config } = app;
    if (sending?.config !== config) {
      sending = { push: pushWith(uniqueReader(annotated, config)), stamp, config };
      known.set(annotated, sending);
    }
    return sending;
  };
}

/** Returns true if the message replaces the running task, and that task has the same key. */
function replacesSameKey(headers: Headers, key: string, read: KeyReader): boolean {
  const request = findCurrentTask()?.request;
  if (request === undefined || request.id !== headers['id'] || request.task !== headers['task']) return false;
  return (
    Number(headers['replaced_task_nesting']) > request.replacedTaskNesting &&
    read(request.args, request.kwargs, request.headers) === key
  );
}

/**
 * Encodes the message. For a new call, returns the text in two pieces, between which the Lua script inserts
 * Redis's current time as the send time. A message that inherits its key also inherits the send time.
 */
function textOf(envelope: Envelope): readonly [head: string, tail?: string] {
  if (inheritsKey(envelope.headers)) return [encodeEnvelope(envelope)];
  // The lines below insert a new send-time header, so remove any existing one, or the JSON would have it twice. One can
  // exist when a paused job is resumed, because the new message copies the original's headers.
  delete envelope.headers[SENT_AT];
  const text = encodeEnvelope(envelope);
  const at = text.indexOf(HEADERS) + HEADERS.length;
  return [`${text.slice(0, at)}"${SENT_AT}": "`, `", ${text.slice(at)}`];
}

/**
 * Computes the unique key from the encoded message, as a worker will, because serialization can change values such as
 * dates. Returns null if there is no key.
 */
async function keyOf(envelope: Envelope, read: KeyReader): Promise<string | null> {
  const accept = new Set([String(envelope.contentType)]);
  try {
    const { args, kwargs } = readTaskBody(await readTaskPayload(envelope, { accept, maxBytes: MAX_STRING_BYTES }));
    const key = read(args, kwargs, envelope.headers);
    return typeof key === 'string' ? key : null;
  } catch {
    return null;
  }
}

function epochMsOf(expires: unknown): number | null {
  return typeof expires === 'string' ? (parseIso8601(expires)?.epochMs ?? null) : null;
}
