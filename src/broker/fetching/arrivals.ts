/**
 * Fast path for an idle worker. A blocking pop moves each message into an inbox, a Redis list private to this worker.
 * This class delivers such messages at once, and concurrently claims them: it moves them into `unacked` (see
 * holding/claim.ts).
 */
import { isCostlyToDecode } from '../../protocol/crashes.ts';
import type { Envelope } from '../../protocol/envelope.ts';
import type { Sources } from '../base/sources.ts';
import { Claim } from '../holding/claim.ts';
import { Delivery } from '../holding/delivery.ts';
import { needsOf } from '../holding/needs.ts';
import { splitPosition } from '../holding/position.ts';
import type { Unacked } from '../holding/unacked.ts';
import type { FilledInboxes } from './blocking-waits.ts';
import type { Inboxes } from './inboxes.ts';
import type { Intake } from './intake.ts';

export interface ArrivalsOptions {
  readonly filled: FilledInboxes;
  readonly inboxes: Inboxes;
  readonly sources: Sources;
  readonly intake: Intake;
  readonly deliver: (deliveries: Delivery[]) => void;
  /**
   * Returns false if the task may have to wait for a concurrency or rate limit, if it needs a position, or if only other
   * workers have the task registered.
   */
  readonly mayStartAtOnce: (envelope: Envelope, queue: string) => boolean;
  /**
   * Called when another worker requeued delivered messages before this worker could move them into `unacked`. Tasks
   * with `acks_late` have already started here.
   */
  readonly onLost: (fields: readonly string[]) => void;
}

/**
 * Matches a delivery tag that can serve as the message's field in `unacked`. A message with any other tag is left to
 * the regular fetch script (take.lua), which generates a field name.
 */
const USABLE_AS_FIELD = /^[ -~]{1,250}$/;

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

  /**
   * Resolves when Redis has moved the latest delivered messages into `unacked`. The value is true if the queues contain
   * more messages.
   */
  get claiming(): Promise<boolean> {
    return this.#claiming;
  }

  /**
   * Passes the messages that blocking pops have returned straight to the worker. Passes none if there are more than
   * `free` (the number of free slots), or if any of them needs the slower path through the fetch script (take.lua).
   *
   * @returns the number of messages delivered
   */
  receive(unacked: Unacked, free: number): number {
    const { filled, inboxes, sources, intake, deliver, mayStartAtOnce } = this.#options;
    if (filled.size === 0 || filled.size > free) return 0;
    const arrivals: Arrival[] = [];
    for (const [inbox, { list, message }] of filled) {
      // Give up the fast path (return 0) in two cases: we do not know which message this inbox (the private list that
      // BLMOVE fills) contains, or the inbox belongs to an id that this process had before it was declared dead and
      // registered again. The regular fetch then handles these inboxes.
      if (message === undefined || inbox !== inboxes.of(list)) return 0;
      if (splitPosition(message).position !== null) return 0;
      const valid = intake.validate(message);
      if (valid instanceof Error || valid.isRewritten) return 0;
      const { raw, envelope } = valid;
      // A crash is counted only for a held message, so one that may cause it must be held before it is decoded.
      if (isCostlyToDecode(envelope)) return 0;
      const queue = sources.queueOf(list);
      const claim = new Claim(unacked, envelope.properties['delivery_tag'] as string);
      if (!USABLE_AS_FIELD.test(claim.field) || needsOf(raw) !== null || !mayStartAtOnce(envelope, queue)) return 0;
      // A message with the same delivery tag is still being handled here: it was requeued while its task ran, and has
      // come back. The fast path would store both under the same field of `unacked`, so the first run's ack could
      // delete the new copy. Leave it to the regular fetch script.
      if (intake.inFlight.has(claim.field)) return 0;
      arrivals.push({ inbox, claim, delivery: new Delivery(claim, claim.field, queue, raw, envelope) });
    }
    deliver(arrivals.map(({ delivery }) => delivery));
    this.#claiming = this.#claim(unacked, arrivals);
    return arrivals.length;
  }

  async #claim(unacked: Unacked, arrivals: readonly Arrival[]): Promise<boolean> {
    const { inboxes, sources, intake, onLost } = this.#options;
    const messages = arrivals.map(({ inbox, claim, delivery: { queue, raw } }) => {
      claim.markSent();
      return {
        inbox,
        queue,
        raw,
        tag: claim.field,
        isAcknowledged: claim.isAcknowledged,
        recordName: claim.recordName,
      };
    });
    try {
      const { fields, hasMore } = await inboxes.emptying(inboxes.filled(), () =>
        unacked.claim(messages, sources.lists),
      );
      const lost: string[] = [];
      arrivals.forEach(({ claim, delivery }, i) => {
        const field = fields[i] ?? null;
        claim.markReplied(field);
        if (claim.isAcknowledged) return;
        if (field === null) lost.push(claim.field);
        else intake.inFlight.add(delivery);
      });
      if (lost.length > 0) onLost(lost);
      return hasMore;
    } catch (error) {
      for (const { claim } of arrivals) claim.markReplied(null);
      throw error;
    }
  }
}
