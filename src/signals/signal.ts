/**
 * A Celery-style signal: a list of receivers that are called when an event occurs. Counterpart:
 * celery/utils/dispatch/signal.py Signal, 5.6.3.
 *
 * Receivers only observe; the worker's own logic does not depend on them. Emitters check `isListened` first, so a
 * signal without receivers allocates no payload and no promise.
 *
 * Differs from Celery: receivers may be async. They are also strongly referenced and there is no `weak` option, because
 * an inline function would be garbage-collected immediately.
 */
import { inspect } from 'node:util';
import { globalSingleton } from '../util/values/global-singleton.ts';
import { isThenable } from '../util/values/objects.ts';

/** Fields common to all signal payloads. */
export interface SignalPayload {
  /** The task name or the worker's node name. Null for signals where Celery's sender is None. */
  readonly sender: string | null;
}

/** A function that is called with the payload each time a signal is sent. */
export type Receiver<Payload extends SignalPayload> = (payload: Payload) => unknown;

/** Options of `Signal.connect()`. */
export interface ConnectOptions {
  /**
   * Receive the signal only from this sender: a task, a task name, or a worker's node name.
   * @defaultValue all senders
   */
  readonly sender?: string | { readonly name: string };
  /**
   * Unique ID that prevents duplicate connections, for example if a module is loaded twice.
   * @defaultValue the receiver function
   */
  readonly dispatchUid?: string;
}

/** The logger to which errors thrown by receivers are reported. */
export interface SignalLogger {
  /** Called once for each receiver that has thrown. */
  error(message: string, fields?: Readonly<Record<string, unknown>>): void;
}

interface Link {
  readonly receiver: Receiver<never>;
  readonly sender: string | null;
  readonly uid: unknown;
  readonly once: boolean;
}

const linksByName = globalSingleton('signals', () => new Map<string, Link[]>());

/** Disconnects the receivers of all signals, for a command that loads the app but must not run its code. @internal */
export function disconnectAllReceivers(): void {
  for (const links of linksByName.values()) links.length = 0;
}

/** A point in the life of a task, a worker or beat at which your functions are called. `signals` has all of them. */
export class Signal<Payload extends SignalPayload> {
  /** The signal's property name in `signals`, such as `taskPrerun`. */
  readonly name: string;
  readonly #links: Link[];

  constructor(name: string) {
    this.name = name;
    this.#links = linksByName.getOrInsert(name, []);
  }

  /** True if at least one receiver is connected, for any sender. */
  get isListened(): boolean {
    return this.#links.length > 0;
  }

  /**
   * Connects a receiver. Connecting the same function (or `dispatchUid`) again for the same sender has no effect.
   *
   * @returns a function that disconnects the receiver.
   * @throws TypeError if `receiver` is not a function.
   */
  connect(receiver: Receiver<Payload>, options: ConnectOptions = {}): () => boolean {
    return this.#connect(receiver, options, false);
  }

  /** Connects a receiver that is called at most once. */
  once(receiver: Receiver<Payload>, options: ConnectOptions = {}): () => boolean {
    return this.#connect(receiver, options, true);
  }

  /** Disconnects a receiver. Pass the same options as to `connect`. Returns false if the receiver was not connected. */
  disconnect(receiver: Receiver<Payload>, options: ConnectOptions = {}): boolean {
    const uid = options.dispatchUid ?? receiver;
    return this.#remove(this.#find(uid, senderName(options.sender)));
  }

  /** Returns true if a receiver is connected for this sender, or for any sender if none is given. */
  hasListeners(sender?: ConnectOptions['sender']): boolean {
    const wanted = senderName(sender);
    return this.#links.some((link) => link.sender === null || wanted === null || link.sender === wanted);
  }

  /**
   * Calls the receivers one after another, in the order in which they were connected. Receivers run synchronously until
   * one returns a promise. Never rejects: errors thrown by receivers are logged.
   *
   * @returns the return values of the receivers that did not throw.
   */
  async send(payload: Payload, logger: SignalLogger): Promise<readonly unknown[]> {
    const responses: unknown[] = [];
    for (const link of this.#links.slice()) {
      if (link.sender !== null && link.sender !== payload.sender) continue;
      // Disconnect a `once` receiver before calling it, so that it is not called again if it triggers the same signal.
      // If it is already disconnected, for example by a concurrent `send`, skip it.
      if (link.once && !this.#remove(link)) continue;
      try {
        const response = (link.receiver as Receiver<Payload>)(payload);
        responses.push(isThenable(response) ? await response : response);
      } catch (error) {
        const subject = link.receiver.name === '' ? 'A receiver' : `The receiver ${link.receiver.name}`;
        const [text, fields] = describeThrown(error);
        logger.error(`${subject} of the signal ${this.name} failed: ${text}`, fields);
      }
    }
    return responses;
  }

  #connect(receiver: Receiver<Payload>, { sender, dispatchUid }: ConnectOptions, once: boolean): () => boolean {
    if (typeof receiver !== 'function') {
      throw new TypeError(`signals.${this.name} needs a function to call, not ${inspect(receiver, { depth: 0 })}`);
    }
    const uid = dispatchUid ?? receiver;
    const from = senderName(sender);
    let link = this.#find(uid, from);
    if (link === undefined) {
      link = { receiver, sender: from, uid, once };
      this.#links.push(link);
    }
    return () => this.#remove(link);
  }

  #find(uid: unknown, sender: string | null): Link | undefined {
    return this.#links.find((link) => link.uid === uid && link.sender === sender);
  }

  #remove(link: Link | undefined): boolean {
    const index = link === undefined ? -1 : this.#links.indexOf(link);
    if (index === -1) return false;
    this.#links.splice(index, 1);
    return true;
  }
}

function senderName(sender: ConnectOptions['sender']): string | null {
  return sender === undefined ? null : typeof sender === 'string' ? sender : sender.name;
}

/** Formats a thrown value for the log. Handles values that throw when they are inspected. */
function describeThrown(thrown: unknown): [text: string, fields: { readonly error?: Error }] {
  try {
    if (thrown instanceof Error) return [`${thrown.name}: ${thrown.message}`, { error: thrown }];
    return [inspect(thrown, { depth: 1 }), {}];
  } catch {
    return ['it threw something that cannot be shown', {}];
  }
}
