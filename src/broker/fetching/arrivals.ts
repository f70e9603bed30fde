/** Delivers the messages that blocking pops moved into inboxes, and claims them meanwhile: see holding/claim.ts. */
import type { Envelope } from '../../protocol/envelope.ts';
import type { Sources } from '../base/sources.ts';
import { Claim } from '../holding/claim.ts';
import { Delivery } from '../holding/delivery.ts';
import type { InHand } from '../holding/in-flight.ts';
import type { Unacked } from '../holding/unacked.ts';
import type { FilledInboxes } from './blocking-waits.ts';
import type { Inboxes } from './inboxes.ts';
import { readPlain } from './quick-look.ts';

export interface ArrivalsOptions {
  readonly filled: FilledInboxes;
  readonly inboxes: Inboxes;
  readonly sources: Sources;
  readonly inHand: InHand;
  readonly maxMessageBytes: number;
  readonly deliver: (deliveries: Delivery[]) => void;
  /** False for a task that may have to wait for a limit, or that is left to other workers. */
  readonly mayStartAtOnce: (envelope: Envelope, queue: string) => boolean;
  /** Another member gave these messages back before they were claimed. Tasks that acknowledge late are running already. */
  readonly onLost: (fields: readonly string[]) => void;
}

interface Arrival {
  readonly inbox: string;
  readonly claim: Claim;
  readonly delivery: Delivery;
}

export class Arrivals {
  readonly #options: ArrivalsOptions;
  #claiming: Promise<boolean> = Promise.resolve(false);

  constructor(options: ArrivalsOptions) {
    this.#options = options;
  }

  /** Resolves when Redis has answered the last claim, to whether more messages wait in the queues. */
  get claiming(): Promise<boolean> {
    return this.#claiming;
  }

  /**
   * Delivers every message in the inboxes, or none if slots are missing or one message needs the ordinary take.
   *
   * @returns how many were delivered
   */
  receive(unacked: Unacked, free: number): number {
    const { filled, inboxes, sources, inHand, deliver, mayStartAtOnce, maxMessageBytes } = this.#options;
    if (filled.size === 0 || filled.size > free) return 0;
    const arrivals: Arrival[] = [];
    for (const [inbox, { list, message }] of filled) {
      // The inbox of this process's former instance is given back, not claimed.
      if (message === undefined || inbox !== inboxes.of(list) || Buffer.byteLength(message) > maxMessageBytes) return 0;
      const envelope = readPlain(message);
      const queue = sources.queueOf(list);
      if (envelope === undefined || !mayStartAtOnce(envelope, queue)) return 0;
      const claim = new Claim(unacked, envelope);
      // The message was restored while its task runs here. That run's acknowledgement could end the new hold.
      if (inHand.has(claim.field)) return 0;
      arrivals.push({ inbox, claim, delivery: new Delivery(claim, claim.field, queue, message) });
    }
    deliver(arrivals.map(({ delivery }) => delivery));
    this.#claiming = this.#claim(unacked, arrivals);
    return arrivals.length;
  }

  async #claim(unacked: Unacked, arrivals: readonly Arrival[]): Promise<boolean> {
    const { inboxes, sources, inHand, onLost } = this.#options;
    const messages = arrivals.map(({ inbox, claim, delivery: { queue, raw } }) => {
      claim.markSent();
      return { inbox, queue, raw, tag: claim.field, isAcknowledged: claim.isAcknowledged };
    });
    try {
      const { fields, isMore } = await inboxes.emptying(inboxes.filled(), () => unacked.claim(messages, sources.lists));
      const lost: string[] = [];
      arrivals.forEach(({ claim, delivery }, i) => {
        const field = fields[i] ?? null;
        claim.markAnswered(field);
        if (claim.isAcknowledged) return;
        if (field === null) lost.push(claim.field);
        else inHand.keep(delivery);
      });
      if (lost.length > 0) onLost(lost);
      return isMore;
    } catch (error) {
      for (const { claim } of arrivals) claim.markAnswered(null);
      throw error;
    }
  }
}
