/**
 * A TCP proxy in front of Redis that pauses a connection at a chosen command: either before the command reaches Redis,
 * or after Redis has run it and before the reply is delivered. The test then resumes or cuts the connection. This
 * simulates a lost command or a lost reply, and lets a test kill a process just before or just after a command.
 */
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { PUSH } from '../../src/broker/routing/message-writer.ts';
import type { Script } from '../../src/redis/base/port.ts';
import { autoClose } from './cleanup.ts';

export type Instant = 'command' | 'reply';
/** Selects commands. `reply` is the raw RESP reply, and is only passed at the `reply` instant. */
export type Matcher = (command: readonly string[], reply?: Buffer) => boolean;
type FindTrap = (instant: Instant, command: readonly string[], reply?: Buffer) => Trap | undefined;

/** A paused command or reply. Its connection is blocked until `pass()` or `cut()` is called. */
export interface Held {
  readonly command: readonly string[];
  pass(): void;
  /** Closes the connection and discards the paused command or reply. */
  cut(): void;
}

interface Trap {
  readonly instant: Instant;
  readonly matches: Matcher;
  readonly spring: (held: Held) => void;
}

/** An inline command that Redis answers with an error. */
const REFUSED = `EVAL "return redis.error_reply('MISCONF refused by the test')" 0\r\n`;

export class Proxy {
  readonly #server: Server;
  readonly #target: URL;
  readonly #links = new Set<Link>();
  readonly #traps: Trap[] = [];
  #interceptor: Trap | undefined;
  #stall: Trap | undefined;
  #isRefusing = false;
  #failing: Matcher | null = null;

  private constructor(server: Server, target: URL) {
    this.#server = server;
    this.#target = target;
  }

  static async start(url: string): Promise<Proxy> {
    const server = createServer();
    const proxy = new Proxy(server, new URL(url));
    server.on('connection', (client) => proxy.#connected(client));
    server.listen(0, '127.0.0.1');
    await once(server, 'listening');
    return autoClose(proxy);
  }

  /** The URL that was passed to `start()`, routed through this proxy. */
  get url(): string {
    const url = new URL(this.#target);
    url.port = String((this.#server.address() as AddressInfo).port);
    return url.href;
  }

  /**
   * Pauses the next matching command or reply, and resolves when that happens. Error replies, such as NOSCRIPT, never
   * match.
   */
  hold(instant: Instant, matches: Matcher): Promise<Held> {
    return new Promise((spring) => this.#traps.push({ instant, matches, spring }));
  }

  /** Hands each further reply that no `hold()` matches to `decide`, which must pass or cut it. */
  interceptReplies(decide: (held: Held) => void): void {
    this.#interceptor = { instant: 'reply', matches: () => true, spring: decide };
  }

  /** Pauses every connection at its next command, until the returned function is called. */
  stall(): () => void {
    const stalled: Held[] = [];
    this.#stall = { instant: 'command', matches: () => true, spring: (held) => stalled.push(held) };
    return () => {
      this.#stall = undefined;
      for (const held of stalled) held.pass();
    };
  }

  /** Drops the next matching command or reply, and closes its connection. */
  async lose(instant: Instant, matches: Matcher): Promise<void> {
    (await this.hold(instant, matches)).cut();
  }

  /** Simulates an outage: `true` closes all connections and rejects new ones, `false` accepts connections again. */
  refuse(isRefusing: boolean): void {
    this.#isRefusing = isRefusing;
    if (isRefusing) this.cutAll();
  }

  /** Starts or stops rejecting new connections. Existing connections stay open. */
  refuseNew(isRefusing: boolean): void {
    this.#isRefusing = isRefusing;
  }

  /** Leads new connections to another server, like the address of a managed service. Existing connections stay open. */
  redirect(port: number): void {
    this.#target.port = String(port);
  }

  /** Makes matching commands fail with a Redis error on all connections. Pass null to stop. */
  fail(matches: Matcher | null): void {
    this.#failing = matches;
  }

  /** Cancels the pending `hold()` and `lose()` calls. Their promises never settle. */
  disarm(): void {
    this.#traps.length = 0;
  }

  cutAll(): void {
    for (const link of this.#links) link.cut();
  }

  async close(): Promise<void> {
    this.cutAll();
    this.#server.close();
    await once(this.#server, 'close');
  }

  #connected(client: Socket): void {
    if (this.#isRefusing) {
      client.destroy();
      return;
    }
    const redis = connect(Number(this.#target.port), this.#target.hostname);
    for (const socket of [client, redis]) socket.setNoDelay(true);
    const link = new Link(client, redis, this.#findTrap, (command) => this.#failing?.(command) === true);
    this.#links.add(link);
    client.on('close', () => this.#links.delete(link));
  }

  readonly #findTrap: FindTrap = (instant, command, reply) => {
    const index = this.#traps.findIndex((trap) => trap.instant === instant && trap.matches(command, reply));
    if (index !== -1) return this.#traps.splice(index, 1)[0];
    return instant === 'reply' ? this.#interceptor : this.#stall;
  };
}

/** One client's connection. Replies are paired with commands by order, until the client subscribes. */
class Link {
  readonly #client: Socket;
  readonly #redis: Socket;
  readonly #findTrap: FindTrap;
  readonly #fails: Matcher;
  readonly #unanswered: (readonly string[])[] = [];
  #commands = Buffer.alloc(0);
  #replies = Buffer.alloc(0);
  #isHeld = false;
  #isSubscriber = false;

  constructor(client: Socket, redis: Socket, findTrap: FindTrap, fails: Matcher) {
    this.#client = client;
    this.#redis = redis;
    this.#findTrap = findTrap;
    this.#fails = fails;
    client.on('data', (chunk: Buffer) => {
      this.#commands = Buffer.concat([this.#commands, chunk]);
      this.#forward();
    });
    redis.on('data', (chunk: Buffer) => {
      this.#replies = Buffer.concat([this.#replies, chunk]);
      this.#forward();
    });
    for (const socket of [client, redis]) {
      socket.on('error', () => this.cut());
      socket.on('close', () => this.cut());
    }
  }

  cut(): void {
    this.#client.destroy();
    this.#redis.destroy();
  }

  #forward(): void {
    while (!this.#isHeld && (this.#forwardReply() || this.#forwardCommand()));
  }

  #forwardCommand(): boolean {
    const end = frameEnd(this.#commands, 0);
    if (end === -1) return false;
    const frame = this.#commands.subarray(0, end);
    const command = wordsOf(frame);
    this.#commands = this.#commands.subarray(end);
    this.#isSubscriber ||= /^P?SUBSCRIBE$/i.test(command[0] ?? '');
    const send = (): void => {
      this.#unanswered.push(command);
      this.#redis.write(this.#fails(command) ? REFUSED : frame);
    };
    this.#holdOr(this.#findTrap('command', command), command, send);
    return true;
  }

  #forwardReply(): boolean {
    const end = frameEnd(this.#replies, 0);
    if (end === -1) return false;
    const frame = this.#replies.subarray(0, end);
    this.#replies = this.#replies.subarray(end);
    const send = (): void => void this.#client.write(frame);
    const command = this.#isSubscriber ? undefined : this.#unanswered.shift();
    if (command === undefined || frame[0] === 0x2d) send();
    else this.#holdOr(this.#findTrap('reply', command, frame), command, send);
    return true;
  }

  #holdOr(trap: Trap | undefined, command: readonly string[], go: () => void): void {
    if (trap === undefined) {
      go();
      return;
    }
    this.#isHeld = true;
    const pass = (): void => {
      this.#isHeld = false;
      go();
      this.#forward();
    };
    trap.spring({ command, pass, cut: () => this.cut() });
  }
}

/** Matches calls of a script, by its digest. */
export function calls(script: Script): Matcher {
  const digest = createHash('sha1').update(script.lua).digest('hex');
  return ([name, first]) => name?.toUpperCase() === 'EVALSHA' && first === digest;
}

/** Matches a push of messages by celeriac, if one of them contains `text`. Unique and debounced calls have their own scripts. */
export function pushes(text = ''): Matcher {
  const isPush = calls(PUSH);
  return (command) => isPush(command) && command.some((word) => word.includes(text));
}

/** Matches a blocking pop from `list`. At the `reply` instant, matches only if the pop moved a message. */
export function popsFrom(list: string): Matcher {
  return (command, reply) =>
    named('BLMOVE')(command) && command[1] === list && (reply === undefined || !reply.includes('-1\r\n'));
}

/** Matches commands by name. */
export function named(name: string): Matcher {
  return (command) => command[0]?.toUpperCase() === name;
}

/** Returns the end offset of the RESP value at `at`, or -1 if it is incomplete. Commands are RESP values too. */
export function frameEnd(buffer: Buffer, at: number): number {
  const lineEnd = buffer.indexOf('\r\n', at);
  if (lineEnd === -1) return -1;
  const after = lineEnd + 2;
  const type = String.fromCharCode(buffer[at] as number);
  if (type !== '$' && type !== '*') return after;
  const size = Number(buffer.toString('latin1', at + 1, lineEnd));
  if (type === '$') {
    if (size < 0) return after;
    return after + size + 2 <= buffer.length ? after + size + 2 : -1;
  }
  let end = after;
  for (let i = 0; i < size && end !== -1; i += 1) end = frameEnd(buffer, end);
  return end;
}

/** Returns the name and arguments of a complete command frame. */
export function wordsOf(frame: Buffer): string[] {
  const words: string[] = [];
  for (let at = frame.indexOf('\r\n') + 2; at < frame.length;) {
    const start = frame.indexOf('\r\n', at) + 2;
    const size = Number(frame.toString('latin1', at + 1, start - 2));
    words.push(frame.toString('utf8', start, start + size));
    at = start + size + 2;
  }
  return words;
}
