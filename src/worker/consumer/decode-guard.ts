/**
 * Identifies a message that crashes workers while its body is decoded, as by exhausting the heap. That happens before
 * an isolation run (../gates/crash-isolation.ts) can blame it.
 *
 * A large message that a dead worker held is therefore decoded under a record in Redis, while no task starts. If the
 * worker dies then, the crash counts against that message alone. Other messages need no Redis command.
 *
 *   such crashes above `celeriac_max_crashes`   the message
 *   0                                           is decoded
 *   1                                           fails without its arguments, and so does its chain or chord
 *   2                                           fails without any of its body
 *   3                                           becomes a dead letter, without an outcome
 *
 * Failing needs the headers of a registered task. Any other message is decoded once more instead.
 */
import type { Delivery } from '../../broker/holding/delivery.ts';
import { isCostlyToDecode, readCrashes, type Crashes } from '../../protocol/crashes.ts';
import { readHeaders, readTaskBody, type TaskBody } from '../../protocol/task-message.ts';
import { sleep } from '../../util/async/sleep.ts';
import type { CoreGates } from '../gates/core-gates.ts';
import type { CrashIsolation } from '../gates/crash-isolation.ts';
import { Request } from '../request/request.ts';
import type { TaskType } from '../request/task-type.ts';
import { poisonError } from '../settling/poison.ts';
import type { Receiver, ReceiverOptions } from './receiver.ts';
import type { Uses } from '../gates/components.ts';

type Shared = Uses<'config' | 'nodename' | 'signal' | 'channel' | 'types' | 'features'>;

export interface DecodeGuardPorts extends Pick<ReceiverOptions, 'logger' | 'background'>, Shared {
  readonly receiver: Receiver;
  readonly coreGates: Pick<CoreGates, 'checkCrashLimit'>;
  readonly crashIsolation: Pick<CrashIsolation, 'isIsolating'>;
  readonly dispatcher: { poolChanged(): void };
}

const NO_BODY = readTaskBody([[], {}, null]);
const POLL_MS = 20;

export class DecodeGuard {
  readonly #ports: DecodeGuardPorts;
  /** Set while chunks wait here. Later ones wait behind them, to keep the order. */
  #last: Promise<void> | undefined;

  constructor(ports: DecodeGuardPorts) {
    this.#ports = ports;
  }

  /** True while no task may start, and no message may be fetched. */
  get isBusy(): boolean {
    return this.#last !== undefined;
  }

  /** Passes deliveries to the receiver, in order. */
  receive(deliveries: readonly Delivery[]): void {
    const { receiver, background, dispatcher } = this.#ports;
    if (this.#last === undefined && deliveries.every((delivery) => this.#crashesOf(delivery) === null)) {
      receiver.receive(deliveries);
      return;
    }
    const done = (): void => {
      if (this.#last !== last) return;
      this.#last = undefined;
      dispatcher.poolChanged();
    };
    const receiving = (this.#last ?? Promise.resolve()).then(() => this.#receiveAll(deliveries));
    const last = (this.#last = receiving.then(done, done));
    background.run('receiving messages of a dead worker', receiving);
  }

  /** Returns null unless decoding the message may have crashed a worker. */
  #crashesOf(delivery: Delivery): Crashes | null {
    const { channel, config } = this.#ports;
    if (channel.isBroadcast(delivery) || config.celeriacMaxCrashes === 0) return null;
    const envelope = delivery.decode();
    return isCostlyToDecode(envelope) ? readCrashes(envelope.properties) : null;
  }

  async #receiveAll(deliveries: readonly Delivery[]): Promise<void> {
    const { receiver, crashIsolation, signal, background } = this.#ports;
    for (const delivery of deliveries) {
      const crashes = this.#crashesOf(delivery);
      if (crashes === null) {
        receiver.receive([delivery]);
        continue;
      }
      // A crash must not have two suspects that each count as alone.
      while (crashIsolation.isIsolating && !signal.aborted) await sleep(POLL_MS, signal);
      await this.#record(delivery.field);
      const receiving = this.#receiveSuspect(delivery, crashes);
      background.run('receiving a message', receiving);
      await Promise.allSettled([receiving]);
      await this.#record(null);
    }
  }

  async #receiveSuspect(delivery: Delivery, crashes: Crashes): Promise<void> {
    const { receiver, config, types, logger } = this.#ports;
    const excess = crashes.decoding === true ? crashes.alone.length - config.celeriacMaxCrashes : 0;
    const envelope = delivery.decode();
    const type = types.get(String(envelope.headers['task']));
    if (excess <= (type === undefined ? 1 : 0)) return receiver.receiveOne(delivery);
    if (type !== undefined && excess <= 2)
      return this.#fail(
        delivery,
        type,
        excess === 1 ? ((await receiver.readWithoutArguments(envelope)) ?? NO_BODY) : NO_BODY,
      );
    const { message: reason } = poisonError(crashes, config.celeriacMaxCrashes);
    logger.error(`A message of queue "${delivery.queue}" becomes a dead letter: ${reason}`);
    await delivery.deadLetter(reason);
    await this.#ports.channel.waiting?.giveUpPermit(delivery);
  }

  /** The request passes no other gate, because they need its arguments. */
  async #fail(delivery: Delivery, type: TaskType, body: TaskBody): Promise<void> {
    const { coreGates, features, nodename: hostname } = this.#ports;
    const envelope = delivery.decode();
    const headers = readHeaders(envelope);
    const request = new Request({ type, delivery, envelope, headers, body, etaMs: null, expiresAtMs: null, hostname });
    try {
      await coreGates.checkCrashLimit(request);
    } finally {
      features.left(request);
    }
  }

  async #record(field: string | null): Promise<void> {
    const { channel, logger } = this.#ports;
    await channel.membership.recordDecoding(field).catch((error: unknown) => {
      logger.warn('Could not record which message is decoded, so a crash may not count against it', { error });
    });
  }
}
