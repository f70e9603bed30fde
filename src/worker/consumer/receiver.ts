/**
 * Turns deliveries into requests. This is the only place where bytes from elsewhere become something that a worker
 * runs; all others are refused with a reason. Counterpart: celery/worker/consumer/consumer.py (on_task_received,
 * on_unknown_message, on_unknown_task, on_invalid_task, on_decode_error) and worker/strategy.py, 5.6.3.
 *
 * Differs from Celery: the quarantine keeps the bytes of messages that Celery drops, and a message that would kill a
 * Python worker (no id, a body of another shape) is refused like any other bad one. docs/reference/compat.md.
 */
import type { Delivery } from '../../broker/holding/delivery.ts';
import { ContentDisallowedError, DecodeError, InvalidTaskError, NotRegisteredError } from '../../errors.ts';
import { HIDDEN, SAID, sentences, type Logger } from '../../log.ts';
import { readBody, type Envelope } from '../../protocol/envelope.ts';
import { isAccepted } from '../../protocol/serializers/serializers.ts';
import { pyRepr } from '../../protocol/values/python-repr.ts';
import {
  isProtocol1Body,
  isTaskMessage,
  liftProtocol1,
  readHeaders,
  readTaskBody,
  type TaskBody,
  type TaskEmbed,
  type TaskHeaders,
} from '../../protocol/task-message.ts';
import type { Background } from '../../util/async/background.ts';
import { announceRejected } from '../reporting/worker-signals.ts';
import type { Strategy } from './strategy.ts';
import { textOrNull } from '../../util/values/text-or-null.ts';

/** The fields of a message that an answer for its task needs. */
export interface TaskIdentity extends Pick<TaskHeaders, 'id' | 'task' | 'group' | 'groupIndex' | 'parentId'> {
  /** Who waits for the task; null where the body can't be read. */
  readonly readEmbed: () => Promise<TaskEmbed | null>;
}

/** A message that is not a task's: Celery warns of it and drops it. */
class UnknownMessage extends DecodeError {}

export interface ReceiverOptions {
  readonly logger: Logger;
  readonly background: Background;
  readonly accept: ReadonlySet<string>;
  readonly maxBodyBytes: number;
  /** `celeriac_hide_arguments`: refused messages are not printed. */
  readonly hidesArguments: boolean;
  /** The strategy of a task name; undefined: not registered. */
  readonly strategyOf: (name: string) => Strategy | undefined;
  /** Answers for a task that is not registered, then drops the message. */
  readonly refuseUnknown: (delivery: Delivery, task: TaskIdentity, error: NotRegisteredError) => Promise<void>;
}

export class Receiver {
  readonly #options: ReceiverOptions;

  constructor(options: ReceiverOptions) {
    this.#options = options;
  }

  /** Never throws: a bad message fails alone. */
  receive(deliveries: readonly Delivery[]): void {
    for (const delivery of deliveries) {
      try {
        const pending = this.#receiveOne(delivery);
        if (pending !== undefined) this.#options.background.run('receiving a message', this.#guard(delivery, pending));
      } catch (error) {
        this.#refuse(delivery, error);
      }
    }
  }

  /** Reads a message's body. Gives a promise only where its compression needs one. */
  readBody(envelope: Envelope): TaskBody | Promise<TaskBody> {
    // Old producers put a body of protocol 1 under headers of protocol 2.
    const read = (decoded: unknown): TaskBody =>
      isProtocol1Body(decoded, envelope) ? liftProtocol1(envelope, decoded).body : readTaskBody(decoded);
    const decoded = this.#decodeBody(envelope);
    return decoded instanceof Promise ? decoded.then(read) : read(decoded);
  }

  #decodeBody(envelope: Envelope): unknown {
    return readBody(envelope, { accept: this.#options.accept, maxBytes: this.#options.maxBodyBytes });
  }

  #receiveOne(delivery: Delivery): Promise<void> | undefined {
    const { accept, strategyOf } = this.#options;
    const envelope = delivery.decode();
    if (isTaskMessage(envelope)) {
      const name = envelope.headers['task'];
      const strategy = typeof name === 'string' ? strategyOf(name) : undefined;
      // The task's name is checked before the content type, as in Celery: the sender of an unknown task gets an
      // answer in any case.
      if (strategy === undefined) {
        return this.#refuseUnknown(delivery, name, envelope.headers, () => this.readBody(envelope));
      }
      checkContentType(envelope, accept);
      return strategy(delivery, { envelope, headers: readHeaders(envelope), body: undefined });
    }
    checkContentType(envelope, accept);
    const lift = (body: unknown): Promise<void> | undefined => {
      if (!isProtocol1Body(body)) throw new UnknownMessage('neither its headers nor its body name a task');
      const message = liftProtocol1(envelope, body);
      const strategy = strategyOf(message.headers.task);
      return strategy === undefined
        ? this.#refuseUnknown(delivery, message.headers.task, body, () => message.body)
        : strategy(delivery, { envelope, ...message });
    };
    const decoded = this.#decodeBody(envelope);
    return decoded instanceof Promise ? decoded.then(lift) : lift(decoded);
  }

  /**
   * @param fields - the headers, or a body of protocol 1, with the id in them. Nothing else in them has to be sound.
   */
  #refuseUnknown(
    delivery: Delivery,
    name: unknown,
    fields: Readonly<Record<string, unknown>>,
    readBody: () => TaskBody | Promise<TaskBody>,
  ): Promise<void> {
    const { id, group, group_index: groupIndex, parent_id: parentId } = fields;
    if (typeof name !== 'string' && typeof name !== 'number' && typeof name !== 'boolean')
      throw new InvalidTaskError(`invalid task header: expected a name, not ${name === null ? 'null' : typeof name}`);
    if (typeof id !== 'string' || id === '')
      throw new InvalidTaskError(`task message has no id to answer under; its task ${pyRepr(name)} is not registered`);
    const task = typeof name === 'string' ? name : pyRepr(name);
    const identity: TaskIdentity = {
      id,
      task,
      group: textOrNull(group),
      groupIndex: typeof groupIndex === 'number' ? groupIndex : null,
      parentId: textOrNull(parentId),
      readEmbed: async () => {
        try {
          return (await readBody()).embed;
        } catch {
          return null;
        }
      },
    };
    const refuse = (): Promise<void> => this.#options.refuseUnknown(delivery, identity, new NotRegisteredError(task));
    // It may go back to its place for others, and must be held for that.
    return delivery.isArriving ? delivery.whenHeld().then(refuse) : refuse();
  }

  async #guard(delivery: Delivery, pending: Promise<void>): Promise<void> {
    try {
      await pending;
    } catch (error) {
      this.#refuse(delivery, error);
    }
  }

  #refuse(delivery: Delivery, error: unknown): void {
    const { logger, background, hidesArguments } = this.#options;
    const raw = hidesArguments ? HIDDEN : delivery.raw;
    const reason = error instanceof Error ? error.message : String(error);
    const context = { queue: delivery.queue, delivery_tag: delivery.field, [SAID]: true };
    if (error instanceof UnknownMessage) logger.warn(sentences.unknownMessage(raw), context);
    else if (error instanceof InvalidTaskError) logger.error(sentences.invalidTask(reason, raw), context);
    else if (error instanceof ContentDisallowedError) logger.error(sentences.contentDisallowed(reason, raw), context);
    else if (error instanceof DecodeError) logger.critical(sentences.decodeError(reason, raw), context);
    else logger.critical(`Receiving a message of queue "${delivery.queue}" failed: ${reason}`, { ...context, error });
    if (!delivery.isSettled) background.run('quarantining a message', delivery.deadLetter(reason));
    announceRejected(delivery, error, logger);
  }
}

function checkContentType({ contentType }: Envelope, accept: ReadonlySet<string>): void {
  if (isAccepted(contentType, accept)) return;
  throw new ContentDisallowedError(`content type ${JSON.stringify(contentType)} is not in accept_content`);
}
