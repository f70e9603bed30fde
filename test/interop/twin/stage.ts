/**
 * The environment in which a program runs: a dedicated database with one worker. It observes in Redis all that is sent,
 * stored and published.
 */
import { connect, type Socket } from 'node:net';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { testPort } from '../../support/channel.ts';
import { until } from '../../support/until.ts';
import { sleep } from '../../../src/util/async/sleep.ts';

type Json = Record<string, unknown>;

export interface Seen {
  /** The producer's return value from sending. `read` is the result that it read at the end. */
  readonly sent: unknown;
  readonly read: unknown;
  readonly messages: readonly Json[];
  readonly states: Readonly<Record<string, readonly unknown[]>>;
  readonly events: Readonly<Record<string, readonly unknown[]>>;
  readonly left: Readonly<Record<string, unknown>>;
}

/** Observes a Redis server's commands in order, through MONITOR. */
export class Monitor {
  readonly #socket: Socket;
  readonly #listeners = new Map<string, (words: readonly string[]) => void>();
  #previous = '';

  constructor(port: number) {
    let rest = Buffer.alloc(0);
    this.#socket = connect(port, '127.0.0.1');
    this.#socket.write('MONITOR\r\n');
    this.#socket.on('data', (data: Buffer) => {
      rest = Buffer.concat([rest, data]);
      for (let end = rest.indexOf('\r\n'); end !== -1; end = rest.indexOf('\r\n')) {
        this.#hear(rest.subarray(0, end).toString('latin1'));
        rest = rest.subarray(end + 2);
      }
    });
  }

  on(database: string, listener: (words: readonly string[]) => void): void {
    this.#listeners.set(database, listener);
  }

  close(): void {
    this.#socket.destroy();
  }

  #hear(line: string): void {
    const [, database = '', command = ''] = /^\+[\d.]+ \[(\d+) [^\]]+\] (.*)$/u.exec(line) ?? [];
    const listener = this.#listeners.get(database);
    // celeriac reads and publishes an unreceived result once more, which is no further state of the task.
    const previous = this.#previous;
    this.#previous = command;
    if (previous.startsWith('"GET" "celery-task') && command.startsWith(previous.replace('GET', 'PUBLISH'))) return;
    // Parse only the relevant commands, because workers poll constantly.
    if (listener === undefined || !/^"(?:lpush|rpush|publish)"/iu.test(command)) return;
    listener([...command.matchAll(/"((?:[^"\\]|\\.)*)"/gu)].map(([, word = '']) => unquoted(word)));
  }
}

const ESCAPES: Readonly<Record<string, string>> = { n: '\n', r: '\r', t: '\t', a: '\x07', b: '\b' };

function unquoted(word: string): string {
  const bytes = word.replace(/\\(?:x([0-9a-f]{2})|(.))/gu, (_all, hex: string | undefined, one: string) =>
    hex === undefined ? (ESCAPES[one] ?? one) : String.fromCharCode(Number.parseInt(hex, 16)),
  );
  return Buffer.from(bytes, 'latin1').toString();
}

const STEPS = ['', '\x06\x163', '\x06\x166', '\x06\x169'];
const SENTINEL = 'sentinel';

export class Stage {
  readonly redis: RedisPort;
  #messages = new Map<string, Json>();
  #states: Record<string, unknown[]> = {};
  #events: Record<string, Json[]> = {};
  #sentinels = 0;
  #heard = 0;

  readonly url: string;

  constructor(url: string, monitor: Monitor) {
    this.url = url;
    this.redis = testPort(url);
    monitor.on(new URL(url).pathname.slice(1), (words) => this.#hear(words));
  }

  /** Resolves when the worker has finished all tasks, including follow-up tasks. */
  async settled(): Promise<void> {
    for (;;) {
      const before = this.#heard;
      await this.#passThrough();
      if (!(await this.#isEmpty())) {
        await sleep(10);
        continue;
      }
      await sleep(15);
      if (before === this.#heard && (await this.#isEmpty())) return;
    }
  }

  async seen(sent: unknown, read: unknown): Promise<Seen> {
    return {
      sent,
      read,
      messages: [...this.#messages.values()],
      states: this.#states,
      events: this.#events,
      left: await this.#left(),
    };
  }

  async clear(): Promise<void> {
    const keys = await this.#keys();
    if (keys.length > 0) await this.redis.command('DEL', ...keys);
    this.#messages = new Map();
    this.#states = {};
    this.#events = {};
  }

  /** Sends a sentinel task and waits for it. Once it has finished, all earlier tasks have too. */
  async #passThrough(): Promise<void> {
    const id = `${SENTINEL}-${(this.#sentinels += 1)}`;
    const embed = { callbacks: null, errbacks: null, chain: null, chord: null };
    const message = {
      body: Buffer.from(JSON.stringify([[], {}, embed])).toString('base64'),
      'content-encoding': 'utf-8',
      'content-type': 'application/json',
      headers: { lang: 'py', task: 't.sentinel', id, root_id: id, parent_id: null, argsrepr: '()', kwargsrepr: '{}' },
      properties: {
        correlation_id: id,
        delivery_mode: 2,
        delivery_info: { exchange: '', routing_key: 'celery' },
        priority: 9,
        body_encoding: 'base64',
        delivery_tag: id,
      },
    };
    await this.redis.command('LPUSH', `celery${STEPS.at(-1) ?? ''}`, JSON.stringify(message));
    await until(
      `the end of ${id}`,
      () => this.#events[id]?.some(({ type }) => type === 'task-succeeded') === true,
      60_000,
    );
  }

  async #isEmpty(): Promise<boolean> {
    const lengths = await Promise.all([
      ...STEPS.map((step) => this.redis.command('LLEN', `celery${step}`)),
      this.redis.command('HLEN', 'unacked'),
    ]);
    return lengths.every((length) => length === 0);
  }

  #hear([name = '', key = '', ...values]: readonly string[]): void {
    if (name.toLowerCase() !== 'publish') {
      if (!STEPS.some((step) => key === `celery${step}`)) return;
      for (const value of values) this.#hearMessage(key, JSON.parse(value) as Json);
    } else if (key.startsWith('celery-task')) {
      this.#heard += 1;
      (this.#states[key] ??= []).push(JSON.parse(values[0] ?? ''));
    } else if (/\.celeryev\//u.test(key)) {
      const { body } = JSON.parse(values[0] ?? '') as { body: string };
      const events = JSON.parse(Buffer.from(body, 'base64').toString()) as Json | Json[];
      for (const event of [events].flat()) {
        const { uuid } = event;
        if (typeof uuid !== 'string') continue;
        if (!uuid.startsWith(SENTINEL)) this.#heard += 1;
        (this.#events[uuid] ??= []).push(event);
      }
    }
  }

  #hearMessage(list: string, { body, headers, properties }: Json): void {
    const { delivery_tag: tag } = properties as { delivery_tag: string };
    if (tag.startsWith(SENTINEL)) return;
    this.#heard += 1;
    const decoded: unknown = JSON.parse(Buffer.from(String(body), 'base64').toString());
    const { redelivered } = headers as Json;
    this.#messages.set(`${tag} ${String(redelivered)}`, { list, headers, properties, body: decoded });
  }

  /** Returns the keys that the program created, without the workers' internal keys. */
  async #keys(): Promise<string[]> {
    const keys = (await this.redis.command('KEYS', '*')) as string[];
    return keys.filter((key) => !/^(?:_kombu|celeriac:|unacked|held:|inbox:|answers:)/u.test(key));
  }

  async #left(): Promise<Record<string, unknown>> {
    const left: Record<string, unknown> = {};
    for (const key of await this.#keys()) {
      const type = String(await this.redis.command('TYPE', key));
      const ttl = Number(await this.redis.command('TTL', key));
      // Round to minutes, because a key that was written later has a few more seconds left.
      left[key] = [type, ttl < 0 ? ttl : Math.round(ttl / 60), await this.#valueOf(key, type)];
    }
    return left;
  }

  async #valueOf(key: string, type: string): Promise<unknown> {
    const parsed = (text: unknown): unknown => {
      try {
        return JSON.parse(String(text)) as unknown;
      } catch {
        return text;
      }
    };
    if (type === 'string') return parsed(await this.redis.command('GET', key));
    if (type === 'list') return ((await this.redis.command('LRANGE', key, 0, -1)) as string[]).map(parsed);
    if (type === 'zset')
      return ((await this.redis.command('ZRANGE', key, 0, -1, 'WITHSCORES')) as string[]).map(parsed);
    if (type === 'set') return ((await this.redis.command('SMEMBERS', key)) as string[]).toSorted();
    return type;
  }
}
