/**
 * Decodes and validates incoming messages and turns them into requests. This is the only place where external input
 * becomes a runnable task. Invalid messages are rejected with a reason. Counterparts:
 * celery/worker/consumer/consumer.py (on_task_received, on_unknown_message, on_unknown_task, on_invalid_task,
 * on_decode_error) and worker/strategy.py, 5.6.3.
 *
 * Differs from Celery: messages that Celery drops are kept as dead letters. A message that would crash a Python worker
 * (no ID, or a malformed body) is rejected like any other invalid message. See docs/reference/compat.md.
 */
import type { Delivery } from '../../broker/holding/delivery.ts';
import {
  ContentDisallowedError,
  DecodeError,
  InvalidTaskError,
  NotRegisteredError,
  keepClassNames,
} from '../../errors.ts';
import { JSON_ONLY, sentences, type Logger } from '../../log.ts';
import { decompress } from '../../protocol/compression/compression.ts';
import { bodyBytes, type Envelope } from '../../protocol/envelope.ts';
import { loadPickledEmbed } from '../../protocol/pickle/read.ts';
import { DATA_TYPE, isAccepted, PICKLE_TYPE } from '../../protocol/serializers/serializers.ts';
import { pyRepr } from '../../protocol/values/python-repr.ts';
import { TooLargeError, UnsupportedValueError } from '../../protocol/values/unsupported-value.ts';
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
import { readTaskPayload } from '../../protocol/forwarding.ts';
import { WITHOUT_ARGUMENTS } from '../../protocol/without-arguments.ts';
import type { Background } from '../../util/async/background.ts';
import { errorMessage } from '../../util/values/error-message.ts';
import { emitRejected } from '../reporting/worker-signals.ts';
import type { Strategy } from './strategy.ts';
import { textOrNull } from '../../util/values/text-or-null.ts';

/** The message fields that are needed to store a failure for a task that cannot run. */
export interface TaskIdentity extends Pick<TaskHeaders, 'id' | 'task' | 'group' | 'groupIndex' | 'parentId'> {
  readonly headers: Readonly<Record<string, unknown>>;
  /** Reads the task's callbacks, chain and chord from the body. Resolves to null if the body cannot be decoded. */
  readonly readEmbed: () => Promise<TaskEmbed | null>;
}

/** Thrown for a message that is not a task message. Celery logs a warning and drops such messages. */
class UnknownMessage extends DecodeError {}

keepClassNames({ UnknownMessage });

export interface ReceiverOptions {
  readonly logger: Logger;
  readonly background: Background;
  readonly accept: ReadonlySet<string>;
  readonly maxBodyBytes: number;
  /** Returns the strategy for a task name, or undefined if the task is not registered. */
  readonly strategyOf: (name: string) => Strategy | undefined;
  /** Handles an unregistered task: leaves it to another worker, or fails it and dead-letters its message. */
  readonly rejectUnknown: (delivery: Delivery, task: TaskIdentity, error: NotRegisteredError) => Promise<void>;
  /** Fails a task whose content this process cannot hold, and dead-letters its message. */
  readonly failRefused: (delivery: Delivery, task: TaskIdentity, error: DecodeError) => Promise<void>;
  /** Requeues a message for a Python worker. Resolves to false if Python does not consume its queue. */
  readonly leaveToPython: (delivery: Delivery) => Promise<boolean>;
}

export class Receiver {
  readonly #options: ReceiverOptions;

  constructor(options: ReceiverOptions) {
    this.#options = options;
  }

  /** Processes a chunk of deliveries. Never throws, so one invalid message does not affect the others. */
  receive(deliveries: readonly Delivery[]): void {
    for (const delivery of deliveries) {
      const pending = this.receiveOne(delivery);
      if (pending !== undefined) this.#options.background.run('receiving a message', pending);
    }
  }

  /** Returns a promise if a step is asynchronous. */
  receiveOne(delivery: Delivery): Promise<void> | undefined {
    try {
      return this.#route(delivery)?.catch((error: unknown) => this.#refuse(delivery, error));
    } catch (error) {
      return this.#refuse(delivery, error);
    }
  }

  /** Decodes a message body. Returns a promise only if decompression is asynchronous. */
  readBody(envelope: Envelope): TaskBody | Promise<TaskBody> {
    // The headers indicate task protocol 2, but old producers combine such headers with a protocol 1 body. Accept both
    // body formats.
    const read = (decoded: unknown): TaskBody =>
      isProtocol1Body(decoded, envelope) ? liftProtocol1(envelope, decoded).body : readTaskBody(decoded);
    const decoded = this.#decodeBody(envelope);
    return decoded instanceof Promise ? decoded.then(read) : read(decoded);
  }

  /** Decodes a message of either protocol, without admitting it. */
  async read(envelope: Envelope): Promise<{ headers: TaskHeaders; body: TaskBody }> {
    if (isTaskMessage(envelope)) return { headers: readHeaders(envelope), body: await this.readBody(envelope) };
    const body = await this.#decodeBody(envelope);
    if (!isProtocol1Body(body)) throw new UnknownMessage('neither its headers nor its body name a task');
    return liftProtocol1(envelope, body);
  }

  /** Reads only the callbacks, chain and chord. Returns null if they cannot be read, as with a custom serializer. */
  async readWithoutArguments(envelope: Envelope): Promise<TaskBody | null> {
    const { accept, maxBodyBytes: maxBytes } = this.#options;
    const { contentType, headers } = envelope;
    try {
      const rewrite = WITHOUT_ARGUMENTS.get(contentType);
      if (rewrite !== undefined) return readTaskBody(await readTaskPayload(envelope, { accept, maxBytes, rewrite }));
      if (contentType !== PICKLE_TYPE || !isAccepted(contentType, accept)) return null;
      const [bytes, compression] = [bodyBytes(envelope), textOrNull(headers['compression'])];
      return readTaskBody(loadPickledEmbed(compression ? await decompress(bytes, compression, maxBytes) : bytes));
    } catch {
      return null;
    }
  }

  #decodeBody(envelope: Envelope): unknown {
    return readTaskPayload(envelope, { accept: this.#options.accept, maxBytes: this.#options.maxBodyBytes });
  }

  #route(delivery: Delivery): Promise<void> | undefined {
    const { accept, strategyOf } = this.#options;
    const envelope = delivery.decode();
    if (isTaskMessage(envelope)) {
      const name = envelope.headers['task'];
      const strategy = typeof name === 'string' ? strategyOf(name) : undefined;
      // Check that the task is registered before checking the content type, as Celery does. An unregistered task gets a
      // stored failure and a disallowed content type does not, so in this order the sender of an unregistered task
      // always gets a result.
      if (strategy === undefined) {
        return this.#rejectUnknown(delivery, name, envelope.headers, () => this.readBody(envelope));
      }
      checkContentType(envelope, accept);
      return strategy(delivery, { envelope, headers: readHeaders(envelope), body: undefined });
    }
    checkContentType(envelope, accept);
    const lift = (body: unknown): Promise<void> | undefined => {
      if (!isProtocol1Body(body)) throw new UnknownMessage('neither its headers nor its body name a task');
      const message = liftProtocol1(envelope, body);
      const { task, group } = message.headers;
      const strategy = strategyOf(task);
      return strategy === undefined
        ? this.#rejectUnknown(delivery, task, { ...body, group }, () => message.body)
        : strategy(delivery, { envelope, ...message });
    };
    const decoded = this.#decodeBody(envelope);
    return decoded instanceof Promise ? decoded.then(lift) : lift(decoded);
  }

  /** @param fields - the headers, or a protocol 1 body. Only `id` has to be valid. */
  #rejectUnknown(
    delivery: Delivery,
    name: unknown,
    fields: Readonly<Record<string, unknown>>,
    readBody: () => TaskBody | Promise<TaskBody>,
  ): Promise<void> {
    const { id, group, group_index: groupIndex, parent_id: parentId } = fields;
    if (typeof name !== 'string' && typeof name !== 'number' && typeof name !== 'boolean')
      throw new InvalidTaskError(`invalid task header: expected a name, not ${name === null ? 'null' : typeof name}`);
    if (typeof id !== 'string' || id === '')
      throw new InvalidTaskError(
        `task message has no id to store a result under; its task ${pyRepr(name)} is not registered`,
      );
    const task = typeof name === 'string' ? name : pyRepr(name);
    const identity: TaskIdentity = {
      id,
      task,
      group: textOrNull(group),
      groupIndex: typeof groupIndex === 'number' ? groupIndex : null,
      parentId: textOrNull(parentId),
      headers: delivery.decode().headers,
      readEmbed: async () => {
        try {
          return (await readBody()).embed;
        } catch {
          return null;
        }
      },
    };
    return this.#options.rejectUnknown(delivery, identity, new NotRegisteredError(task));
  }

  /** Handles a message that cannot run here. If Python shares its queue and may be able to read it, it is not invalid. */
  async #refuse(delivery: Delivery, error: unknown): Promise<void> {
    const mayBePythons = !delivery.isSettled && mayPythonRead(delivery, error);
    const isLeft = mayBePythons && (await this.#options.leaveToPython(delivery).catch(() => false));
    if (!isLeft) this.#reject(delivery, error);
  }

  #reject(delivery: Delivery, error: unknown): void {
    const { logger, background } = this.#options;
    const reason = errorMessage(error);
    const context = { queue: delivery.queue, delivery_tag: delivery.field, [JSON_ONLY]: true };
    if (error instanceof UnknownMessage) logger.warn(sentences.unknownMessage, context);
    else if (error instanceof InvalidTaskError || error instanceof ContentDisallowedError)
      logger.error(sentences.invalidTask(reason), context);
    else if (error instanceof DecodeError) logger.critical(sentences.decodeError(reason), context);
    else logger.critical(`Receiving a message of queue "${delivery.queue}" failed: ${reason}`, { ...context, error });
    if (!delivery.isSettled) background.run('quarantining a message', this.quarantine(delivery, error));
    emitRejected(delivery, error, logger);
  }

  /** A task with an unknown type or too much data is still a valid call, whose caller waits for an outcome. */
  async quarantine(delivery: Delivery, error: unknown): Promise<void> {
    try {
      const isValidCall = error instanceof UnsupportedValueError || error instanceof TooLargeError;
      // A message of protocol 1 has its id inside the unreadable content, so no failure can be stored for it.
      if (isValidCall && isTaskMessage(delivery.decode())) await this.#fail(delivery, error);
    } finally {
      if (!delivery.isSettled) await delivery.deadLetter(errorMessage(error));
    }
  }

  #fail(delivery: Delivery, error: DecodeError): Promise<void> {
    const envelope = delivery.decode();
    // Content that is too large has passed no check, and must not fail a task by its id if it may be unsigned. A
    // signed message has the type of raw data, which is always accepted. Only its decoder checks the signature.
    const { accept } = this.#options;
    const type = envelope.contentType || DATA_TYPE;
    if (error instanceof TooLargeError && (type === DATA_TYPE || !accept.has(type))) return Promise.resolve();
    const { id, task, group, groupIndex, parentId } = readHeaders(envelope);
    const readEmbed = async (): Promise<TaskEmbed | null> => (await this.readWithoutArguments(envelope))?.embed ?? null;
    const identity = { id, task, group, groupIndex, parentId, headers: envelope.headers, readEmbed };
    return this.#options.failRefused(delivery, identity, error);
  }
}

function mayPythonRead(delivery: Delivery, error: unknown): boolean {
  if (!(error instanceof ContentDisallowedError)) return error instanceof UnsupportedValueError;
  // If the header names one of this app's own tasks, the message is meant for this worker, whose settings refuse it.
  const { task } = delivery.decode().headers;
  return typeof task !== 'string' || task.startsWith('celery.');
}

function checkContentType({ contentType }: Envelope, accept: ReadonlySet<string>): void {
  if (isAccepted(contentType, accept)) return;
  throw new ContentDisallowedError(`content type ${JSON.stringify(contentType)} is not in accept_content`);
}
