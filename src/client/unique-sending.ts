/**
 * Sends tasks with the option `unique`. A call has its key from then on, and its message tells when it was sent, by Redis'
 * clock. A retry keeps the time of the first attempt, and takes over its key if the arguments give the same one.
 */
import type { Push } from '../broker/routing/producer.ts';
import type { UniqueSends } from '../limits/unique/sends.ts';
import { encodeEnvelope, readBody, type Envelope } from '../protocol/envelope.ts';
import { parseIso8601 } from '../protocol/values/iso8601.ts';
import { SENT_AT } from '../protocol/sent-at.ts';
import { readTaskBody } from '../protocol/task-message.ts';
import type { TaskMessage } from '../protocol/task-publish.ts';
import type { RedisPort } from '../redis/base/port.ts';
import type { KeyReader } from '../tasks/arguments/argument-key.ts';
import type { TaskRegistry } from '../tasks/registry.ts';
import type { TaskDefinition } from '../tasks/task.ts';
import { uniqueReader } from '../tasks/unique-key.ts';

type Headers = TaskMessage['headers'];

export interface UniqueSendingPorts {
  readonly registry: TaskRegistry;
  /** Gives a task as the settings want it. */
  readonly annotate: (definition: TaskDefinition) => TaskDefinition;
  readonly redis: () => RedisPort;
  readonly sends: () => UniqueSends;
}

export interface UniqueSending {
  readonly push: Push;
  /** Writes only the time, for a message that is not pushed to one list. It takes its key when a worker receives it. */
  readonly stamp: (headers: Headers) => Promise<void>;
}

/** Undefined for tasks that are not unique. */
export type FindUnique = (headers: Headers) => UniqueSending | undefined;

/** The first match in a message is the real one: only the body comes before it, in base64. */
const HEADERS = '"headers": {';

/** As much as Redis keeps in one string. */
const LONGEST_STRING = 512 * 1024 * 1024;

export function uniqueSending({ registry, annotate, redis, sends }: UniqueSendingPorts): FindUnique {
  const known = new WeakMap<TaskDefinition, UniqueSending>();
  const stamp = async (headers: Headers): Promise<void> => {
    if (isRetry(headers)) return;
    const [seconds, microseconds] = (await redis().command('TIME')) as [string, string];
    headers[SENT_AT] = `${seconds}.${microseconds.padStart(6, '0')}`;
  };
  const pushWith =
    (read: KeyReader): Push =>
    async (envelope, [place, ...others]) => {
      const { headers, properties } = envelope;
      const key = await keyOf(envelope, read);
      if (key === null || place === undefined || others.length > 0) {
        await stamp(headers);
        return false;
      }
      const [id, tag] = [String(headers['id']), String(properties['delivery_tag'])];
      await sends().add({ key, id, tag, ...place, text: textOf(envelope), expiresAtMs: momentOf(headers['expires']) });
      return true;
    };
  return (headers) => {
    const definition = registry.find(String(headers['task']));
    if (definition === undefined) return undefined;
    const wanted = annotate(definition);
    if (wanted.options.unique === undefined) return undefined;
    let sending = known.get(wanted);
    if (sending === undefined) {
      sending = { push: pushWith(uniqueReader(wanted)), stamp };
      known.set(wanted, sending);
    }
    return sending;
  };
}

function isRetry(headers: Headers): boolean {
  return Number(headers['retries'] ?? 0) > 0;
}

/** The message; of a first attempt, cut where Redis inserts the time. */
function textOf(envelope: Envelope): readonly [head: string, tail?: string] {
  if (isRetry(envelope.headers)) return [encodeEnvelope(envelope)];
  // A resumed job has the header of its first message.
  delete envelope.headers[SENT_AT];
  const text = encodeEnvelope(envelope);
  const at = text.indexOf(HEADERS) + HEADERS.length;
  return [`${text.slice(0, at)}"${SENT_AT}": "`, `", ${text.slice(at)}`];
}

/** Reads the key from the encoded message, as a worker will: a date, say, may be another text there. Null: it has none. */
async function keyOf(envelope: Envelope, read: KeyReader): Promise<string | null> {
  const accept = new Set([String(envelope.contentType)]);
  try {
    const { args, kwargs } = readTaskBody(await readBody(envelope, { accept, maxBytes: LONGEST_STRING }));
    const key = read(args, kwargs);
    return typeof key === 'string' ? key : null;
  } catch {
    return null;
  }
}

function momentOf(expires: unknown): number | null {
  return typeof expires === 'string' ? (parseIso8601(expires)?.epochMs ?? null) : null;
}
