/**
 * A proxy between Redis and the workers and clients that delays and drops replies, chosen by a seed. The order of
 * replies across connections is not deterministic, so a seed often reproduces a failure, but not always.
 */
import { Proxy, type Held } from '../../support/proxy.ts';
import { seededRandom, type Random } from '../../support/random.ts';
import type { Setup } from './model.ts';

const DELAYED_SHARE = 0.2;
const MAX_DELAY_MS = 40;
/** The keys of a worker's calls on its own messages and permits. */
const DROPPABLE = /^celeriac:(answers|held|slots):/u;
/** Each send has such a key. The model allows no further run for a send that is repeated. */
const SEND_MARK = /^celeriac:sent:/u;

export class Relay {
  readonly #proxy: Proxy;
  readonly #random: Random;
  readonly #drops: boolean;
  /** The number of droppable replies until one is dropped. */
  #countdown = Infinity;
  #dropsSend = false;

  private constructor(proxy: Proxy, { replies, seed }: Setup) {
    this.#proxy = proxy;
    this.#random = seededRandom(seed);
    this.#drops = replies === 'dropped';
    if (replies !== 'prompt') proxy.interceptReplies((held) => this.#disturb(held));
  }

  static async start(url: string, setup: Setup): Promise<Relay> {
    return new Relay(await Proxy.start(url), setup);
  }

  get url(): string {
    return this.#proxy.url;
  }

  /**
   * Called before each action. For every third one, one of the next replies is lost with its connection. So is the reply
   * to the next send, for every fourth one.
   */
  arm(): void {
    if (this.#drops && this.#random.below(3) === 0) this.#countdown = this.#random.below(4);
    if (this.#drops && this.#random.below(4) === 0) this.#dropsSend = true;
  }

  /** Holds all commands, until the returned function is called. */
  stall(): () => void {
    return this.#proxy.stall();
  }

  refuse(isRefusing: boolean): void {
    this.#proxy.refuse(isRefusing);
  }

  /** Holds the reply to the next command that contains `text`. */
  holdReplyTo(text: string): Promise<Held> {
    return this.#proxy.hold('reply', (command) => command.some((word) => word.includes(text)));
  }

  close(): Promise<void> {
    return this.#proxy.close();
  }

  #disturb(held: Held): void {
    if (this.#dropsSend && held.command.some((word) => SEND_MARK.test(word))) {
      this.#dropsSend = false;
      held.cut();
    } else if (held.command.some((word) => DROPPABLE.test(word)) && (this.#countdown -= 1) === -1) held.cut();
    else if (this.#random.next() < DELAYED_SHARE) setTimeout(() => held.pass(), this.#random.below(MAX_DELAY_MS));
    else queueMicrotask(() => held.pass());
  }
}
