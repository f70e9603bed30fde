/** Sends a canvas from Python and from TypeScript, and normalizes the outcomes so that they can be compared. */
import { spawn } from 'node:child_process';
import { join } from 'node:path';
import type { Celeriac } from '../../src/index.ts';
import { dumps } from '../../src/protocol/serializers/json.ts';
import type { RedisPort } from '../../src/redis/base/port.ts';
import { build, send, type CanvasCase } from './canvas-specs.ts';

export interface Answer {
  readonly composed?: unknown;
  readonly tuple?: unknown;
  readonly frozen?: unknown;
  readonly result?: unknown;
  readonly messages?: readonly Message[];
  readonly kept?: Readonly<Record<string, string>>;
  readonly error?: string;
}

export interface Message {
  readonly list: string;
  readonly headers: Record<string, unknown>;
  readonly properties: Record<string, unknown>;
  readonly body: unknown;
}

/**
 * Returns whether celeriac deliberately sends this canvas differently from Celery. There are two cases:
 * - Celery runs the step after a group once per task of the group. celeriac combines the two into a chord.
 * - Only Celery 5.7 reads the callbacks of a chord inside a message. celeriac attaches them to the chord's body.
 */
export function isSentOtherwise({ messages }: Answer): boolean {
  return hasSignature(messages, (kind, options) => {
    const names = kind === 'group' ? ['chain'] : kind === 'chord' ? ['link'] : [];
    return names.some((name) => ((options[name] ?? []) as readonly unknown[]).length > 0);
  });
}

type Matches = (kind: unknown, options: Readonly<Record<string, unknown>>) => boolean;

function hasSignature(value: unknown, matches: Matches): boolean {
  if (typeof value !== 'object' || value === null) return false;
  const { subtask_type: kind, options } = value as Record<string, unknown>;
  if (typeof options === 'object' && options !== null && matches(kind, options as Record<string, unknown>)) return true;
  return Object.values(value).some((part) => hasSignature(part, matches));
}

/** Builds and sends a canvas with celeriac. `redis` must point to the app's database, which is flushed first. */
export async function sentByUs(app: Celeriac, redis: RedisPort, each: CanvasCase): Promise<Answer> {
  await redis.command('FLUSHDB');
  const signature = build(app, each.spec);
  const composed = JSON.parse(dumps(signature)) as unknown;
  const frozen = each.freeze
    ? { tuple: signature.freeze().asTuple(), frozen: JSON.parse(dumps(signature)) as unknown }
    : {};
  const result = (await send(app, signature, each)).asTuple();
  return { composed, ...frozen, result, messages: await messages(redis), kept: await kept(redis) };
}

/** Builds and sends canvases with Celery's client, by running canvas_app.py. */
export async function sentByCelery(
  python: string,
  url: string,
  cases: readonly CanvasCase[],
  env: NodeJS.ProcessEnv = {},
): Promise<Answer[]> {
  const child = spawn(python, [join(import.meta.dirname, 'python', 'canvas_app.py')], {
    env: { ...process.env, INTEROP_BROKER: url, PYTHONWARNINGS: 'ignore', ...env },
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  child.stdin.end(cases.map((each) => `${JSON.stringify(each)}\n`).join(''));
  let output = '';
  for await (const chunk of child.stdout) output += String(chunk);
  return output
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line) as Answer);
}

async function messages(redis: RedisPort): Promise<Message[]> {
  const found: Message[] = [];
  for (const list of (await redis.command('KEYS', '*')) as string[]) {
    if ((await redis.command('TYPE', list)) !== 'list') continue;
    for (const raw of (await redis.command('LRANGE', list, 0, -1)) as string[]) {
      const envelope = JSON.parse(raw) as Message & { body: string };
      found.push({ ...envelope, list, body: JSON.parse(Buffer.from(envelope.body, 'base64').toString()) });
    }
  }
  return found;
}

async function kept(redis: RedisPort): Promise<Record<string, string>> {
  const values: Record<string, string> = {};
  for (const key of (await redis.command('KEYS', 'celery-taskset-meta-*')) as string[]) {
    values[key] = (await redis.command('GET', key)) as string;
  }
  return values;
}

const UUID = /[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}/g;
const TIME = /\d{4}-\d\d-\d\dT[\d:.]+\+00:00/g;

/**
 * Makes answers comparable: numbers the ids in order of appearance, sorts the messages by task and arguments, and
 * removes values that vary between runs.
 */
export function normalised(answer: Answer): unknown {
  const { messages = [], kept = {}, ...rest } = answer;
  const composed = 'frozen' in rest ? { ...rest, frozen: withoutChords(rest.frozen) } : rest;
  const sorted = messages
    .map(({ list, headers, properties, body }) => {
      const { lang: _lang, origin: _origin, ...restHeaders } = headers;
      const { delivery_tag: _tag, ...restProperties } = properties;
      return { list, headers: restHeaders, properties: restProperties, body };
    })
    .toSorted((one, other) => keyOf(one).localeCompare(keyOf(other)));
  const names = new Map<string, string>();
  const rename = (id: string): string => names.get(id) ?? (names.set(id, `id${names.size}`), `id${names.size - 1}`);
  const text = JSON.stringify(ordered([sorted, composed]))
    .replace(UUID, rename)
    .replace(TIME, 'time');
  const keptNow = Object.entries(kept).map((entry) =>
    entry.map((each) => each.replaceAll(' ', '').replace(UUID, rename)),
  );
  return [JSON.parse(text), keptNow.toSorted()];
}

/**
 * Removes the `chord` option, a frozen header's copy of its body. Python sometimes makes that copy too early, and it is
 * set again when the header is sent.
 */
function withoutChords(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withoutChords);
  if (typeof value !== 'object' || value === null) return value;
  const entries = Object.entries(value).filter(([name]) => name !== 'chord');
  return Object.fromEntries(entries.map(([name, item]) => [name, withoutChords(item)]));
}

/** Returns a message's sort key. It is unique because each task has a different argument. */
function keyOf({ headers }: Pick<Message, 'headers'>): string {
  return `${String(headers['task'])} ${String(headers['argsrepr'])} ${String(headers['kwargsrepr'])}`;
}

const SETS: ReadonlySet<string> = new Set([
  'stamped_headers',
  'tier',
  'customer',
  'who',
  'grp',
  'chn',
  'bdy',
  'cbk',
  'ebk',
]);

/** Sorts keys, so that both sides number their ids alike. Also sorts stamp names, which are a set in Python. */
function ordered(value: unknown, key = ''): unknown {
  if (Array.isArray(value)) {
    const items = value.map((item) => ordered(item));
    // In Python, all tasks share a list-valued stamp and each appends to it, so remove the duplicates.
    return SETS.has(key) ? [...new Set(items)].toSorted() : items;
  }
  if (typeof value !== 'object' || value === null) return key === 'reply_to' ? 'reply' : value;
  const stamps = { ...value, ...('stamps' in value ? (value.stamps as object) : {}) };
  return Object.fromEntries(
    Object.entries(value)
      // Python also shares the list of stamp names, so it can include stamps that only other tasks have.
      .map(
        ([name, item]) =>
          [
            name,
            name === 'stamped_headers' && Array.isArray(item) ? item.filter((each) => String(each) in stamps) : item,
          ] as const,
      )
      .toSorted(([one], [other]) => one.localeCompare(other))
      .map(([name, item]) => [name, ordered(item, name)]),
  );
}
