/**
 * Receives remote control commands in a worker or in beat. Commands arrive on a fanout channel, and each reply goes to
 * the requester's reply queue. The caller supplies the command handlers.
 * Counterparts: kombu/pidbox.py Node, 5.6, and celery/worker/pidbox.py, 5.6.3.
 */
import type { Logger } from '../../log.ts';
import { decodeEnvelope, envelopeOf, readBody, type Envelope } from '../../protocol/envelope.ts';
import { exceptionRepr, toWireException } from '../../protocol/exceptions.ts';
import { pyRepr } from '../../protocol/values/python-repr.ts';
import { encodePayload, type EncodedPayload } from '../../protocol/serializers/serializers.ts';
import type { SubscriberPort } from '../../redis/base/port.ts';
import type { Kwargs } from '../../tasks/arguments/binding.ts';
import { errorMessage } from '../../util/values/error-message.ts';
import { globToRegExp } from '../../util/values/glob.ts';
import type { LamportClock } from '../../util/values/lamport-clock.ts';
import { isObjectNotArray } from '../../util/values/objects.ts';

/**
 * A command handler. It returns the reply or a promise of it; undefined and null become Python's None. A thrown error
 * is sent as an error reply.
 */
export type Command = (args: Kwargs) => unknown;

export type CommandTable = Readonly<Record<string, Command>>;

/** A command handler returns this to send no reply. */
export const NO_REPLY = Symbol('no reply');

/** Address of the requester's reply queue. */
export interface ReplyTo {
  readonly exchange: string;
  readonly routingKey: string;
}

export interface PidboxOptions {
  readonly nodename: string;
  readonly clock: LamportClock;
  readonly subscriber: SubscriberPort;
  /** The pub/sub channel of the control exchange. */
  readonly channel: string;
  readonly accept: ReadonlySet<string>;
  /** Serializer for replies, from the `task_serializer` setting. */
  readonly serializer: string;
  readonly maxBodyBytes: number;
  readonly logger: Logger;
  /** Called after the subscriber connects, since commands may have been missed. Must not reject. */
  readonly onConnected?: (isReconnect: boolean) => Promise<void>;
  /** Called for every command, even if it is addressed to other nodes. */
  readonly onCommand?: (message: ControlMessage) => void;
  readonly commands: CommandTable;
  /**
   * Ignores unknown commands instead of replying with an error, leaving them to other recipients.
   * @defaultValue false
   */
  readonly ignoresUnknown?: boolean;
  /** The prefix of the tickets of this node's own requests, to which it replies with None. */
  readonly ticketPrefix?: string;
  readonly reply: (to: ReplyTo, envelope: Envelope) => Promise<boolean>;
  /**
   * Called for every command that expects replies, even if it is addressed to other nodes, with its reply address and
   * `expires` header.
   */
  readonly onRequest?: (to: ReplyTo, expires: unknown) => void;
  /** Removes this node's pidbox binding from Redis. The binding was created at startup. Called on stop. */
  readonly remove?: () => Promise<unknown>;
}

export interface ControlMessage {
  readonly method: string;
  /** The keyword arguments. Not yet validated to be an object. */
  readonly args: unknown;
  /** The addressed node names, or null for all nodes. A string matches by substring, like Python's `in`. */
  readonly destination: readonly unknown[] | string | null;
  readonly pattern: string | null;
  readonly matcher: string | null;
  readonly ticket: string | null;
  readonly replyTo: ReplyTo | null;
}

export type Address = Pick<ControlMessage, 'destination' | 'pattern' | 'matcher'>;

export class Pidbox {
  readonly #options: PidboxOptions;

  constructor(options: PidboxOptions) {
    this.#options = options;
  }

  async start(): Promise<void> {
    const { subscriber, channel, onConnected } = this.#options;
    subscriber.onMessage((from, payload) => {
      if (from === channel) this.#receive(payload);
    });
    // Subscribe to the exact channel name, whereas kombu uses PSUBSCRIBE. Redis ACLs allow PSUBSCRIBE only if a rule
    // has literally the same pattern, so a user with a broader channel rule would be refused.
    await subscriber.subscribe(channel);
    subscriber.on('ready', () => void onConnected?.(true));
    void onConnected?.(false);
  }

  async stop(): Promise<void> {
    const { subscriber, channel, remove } = this.#options;
    await subscriber.unsubscribe(channel);
    await remove?.();
  }

  #receive(payload: Buffer): void {
    // Run the command in the background. Nothing waits for it, not even `stop()`, because a user-defined command that
    // never finishes would then block the shutdown.
    this.#handle(payload).catch((error: unknown) => {
      this.#options.logger.error(`Control message could not be handled: ${errorMessage(error)}`);
    });
  }

  async #handle(payload: Buffer): Promise<void> {
    const { accept, maxBodyBytes, nodename, logger, clock, onRequest, onCommand } = this.#options;
    const envelope = decodeEnvelope(payload.toString());
    clock.adjust(envelope.headers['clock']);
    const message = readControlMessage(await readBody(envelope, { accept, maxBytes: maxBodyBytes }));
    if (message.replyTo !== null) onRequest?.(message.replyTo, envelope.headers['expires']);
    onCommand?.(message);
    if (!isAddressed(message, nodename)) return;
    logger.debug(`pidbox received method ${message.method}(${pyRepr(message.args)})`);
    const reply = await this.#execute(message);
    const { ticket, replyTo } = message;
    if (reply === NO_REPLY || replyTo === null) return;
    await this.#options.reply(replyTo, envelopeOf(this.#encode(reply), { ticket, clock: clock.forward() }, replyTo, 1));
  }

  async #execute({ method, args, ticket }: ControlMessage): Promise<unknown> {
    const { commands, logger, ticketPrefix, ignoresUnknown = false } = this.#options;
    if (ticketPrefix !== undefined && ticket?.startsWith(ticketPrefix) === true) return null;
    const isKnown = Object.hasOwn(commands, method);
    if (!isKnown && ignoresUnknown) return NO_REPLY;
    if (!isObjectNotArray(args))
      return {
        error: `TypeError('argument after ** must be a mapping, not ${Array.isArray(args) ? 'list' : typeof args}')`,
      };
    // For an unknown command, a Python worker replies with the repr of its KeyError. Send the same text.
    if (!isKnown) return { error: `KeyError(${pyRepr(method)})` };
    try {
      return (await (commands[method] as Command)(args)) ?? null;
    } catch (error) {
      const text = exceptionRepr(toWireException(error));
      logger.error(`pidbox command error: ${method}: ${text}`);
      return { error: text };
    }
  }

  #encode(reply: unknown): EncodedPayload {
    const { nodename, serializer, logger } = this.#options;
    try {
      return encodePayload({ [nodename]: reply }, serializer);
    } catch (error) {
      // A user-defined command returned a value that cannot be serialized. Reply with that error instead, so that the
      // client does not take this node for unresponsive.
      const text = exceptionRepr(toWireException(error));
      logger.error(`A reply to a control command cannot be serialized: ${text}`);
      return encodePayload({ [nodename]: { error: text } }, serializer);
    }
  }
}

function readControlMessage(body: unknown): ControlMessage {
  if (!isObjectNotArray(body)) throw new Error('a control message must be an object');
  const { method, arguments: args, destination, pattern, matcher, ticket, reply_to: replyTo } = body;
  if (typeof method !== 'string') throw new Error('a control message must have a method name');
  const to = isObjectNotArray(replyTo) ? replyTo : null;
  const isReplyable = to !== null && typeof to['exchange'] === 'string' && typeof to['routing_key'] === 'string';
  return {
    method,
    args: args ?? {},
    destination:
      (Array.isArray(destination) || typeof destination === 'string') && destination.length > 0 ? destination : null,
    pattern: typeof pattern === 'string' ? pattern : null,
    matcher: typeof matcher === 'string' ? matcher : null,
    ticket: typeof ticket === 'string' ? ticket : null,
    replyTo: isReplyable ? { exchange: to['exchange'] as string, routingKey: to['routing_key'] as string } : null,
  };
}

/** True if the message is addressed to this node. Kombu: Node.should_handle, pidbox.py handle_message. */
export function isAddressed({ destination, pattern, matcher }: Address, nodename: string): boolean {
  if (destination !== null) return destination.includes(nodename);
  if (pattern === null || matcher === null) return true;
  if (matcher === 'glob') return globToRegExp(pattern).test(nodename);
  if (matcher === 'pcre') return new RegExp(`^(?:${pattern})`).test(nodename);
  return false;
}
