/**
 * Typed wrappers for scripts that serve many calls at once. The wrapper describes one call. An outbox
 * (../connection/outbox.ts) joins the calls of a tick, and ../lua/calls.lua takes them apart.
 */
import { asError, isReplyError, replyError } from '../base/errors.ts';
import { isOutage, isOutOfMemory } from '../base/classify-error.ts';
import type { RedisArgument, RedisPort } from '../base/port.ts';
import type { ChunkCall, ChunkSender, PendingCall } from '../connection/outbox.ts';
import { RedisReplyError } from '../../errors.ts';
import { LuaScript, type ScriptDefinition } from './script.ts';

interface Definition<Input extends readonly unknown[], Output> extends ScriptDefinition<Input, Output> {
  readonly call: (...input: Input) => ChunkCall;
}

interface ChunkCollector {
  join<Output>(script: ChunkSender<Output>, call: ChunkCall): Promise<Output>;
}

export class ChunkedScript<Input extends readonly unknown[], Output> extends LuaScript<Output> {
  readonly #call: Definition<Input, Output>['call'];

  constructor(definition: Definition<Input, Output>) {
    super(definition);
    this.#call = definition.call;
  }

  run(outbox: ChunkCollector, ...input: Input): Promise<Output> {
    return outbox.join<Output>(this, this.#call(...input));
  }

  /**
   * Sends a chunk, and settles each of its calls. Never rejects. A call that is sent again may arrive after a later one of its
   * subject, as any retried write may. So a script must check what it replaces, or its caller must restore the order.
   */
  async send(redis: RedisPort, chunk: readonly PendingCall<Output>[]): Promise<void> {
    try {
      const replies = this.readAs(asReplies, await this.#evaluateAll(redis, chunk));
      replies.forEach((reply, i) => this.#settle(chunk[i] as PendingCall<Output>, reply));
      if (replies.length < chunk.length) void this.send(redis, chunk.slice(replies.length));
    } catch (error) {
      for (const pending of chunk) {
        if (chunk.length > 1 && mayPassAlone(error)) void this.send(redis, [pending]);
        else pending.reject(asError(error));
      }
    }
  }

  #evaluateAll(redis: RedisPort, chunk: readonly PendingCall<Output>[]): Promise<unknown> {
    const keys = ([] as string[]).concat(...chunk.map(({ call }) => call.keys), chunk[0]?.call.sharedKeys ?? []);
    const sizes = chunk.map(({ call }) => `${call.keys.length} ${call.args.length}`).join(' ');
    const args = ([] as RedisArgument[]).concat(...chunk.map(({ call }) => call.args), [sizes]);
    return this.evaluate(redis, keys, args);
  }

  #settle(pending: PendingCall<Output>, reply: unknown): void {
    try {
      if (isReplyError(reply)) throw replyError(reply, `script ${this.name}: `);
      pending.resolve(this.read(reply));
    } catch (error) {
      pending.reject(asError(error));
    }
  }
}

function asReplies(reply: unknown): unknown[] {
  if (Array.isArray(reply) && reply.length > 0) return reply;
  throw new TypeError('expected a reply for each call');
}

/** An ACL may deny the keys of only one call, and a full Redis may have room for some of them (../memory/overdraft.ts). */
function mayPassAlone(error: unknown): boolean {
  return isOutOfMemory(error) || (error instanceof RedisReplyError && !isOutage(error));
}

export function defineChunkedScript<Input extends readonly unknown[], Output>(
  definition: Definition<Input, Output>,
): ChunkedScript<Input, Output> {
  return new ChunkedScript(definition);
}
