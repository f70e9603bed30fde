/**
 * Decides which writes of a worker's tasks may pass `maxmemory`. A task must store its outcome before its message is
 * deleted, so a full broker would otherwise never drain. README.md lists every step of a message.
 *
 * Each write is first sent as usual. If Redis refuses it, it is forced through, provided that the server is the broker
 * and that one of these holds:
 *
 * - The messages of the worker's tasks free as much as the write adds (credit.ts).
 * - Redis stays under the ceiling (usage.ts). This covers writes that replace earlier ones, such as progress.
 */
import { sleep } from '../../util/async/sleep.ts';
import { reportBackgroundError } from '../base/background-errors.ts';
import { isOutOfMemory } from '../base/classify-error.ts';
import type { RedisArgument, RedisCommand, RedisPort } from '../base/port.ts';
import { wrapPort } from '../base/wrap-port.ts';
import type { Credit, WriteKind } from './credit.ts';
import { FORCE_COMMANDS, forceCommand, forced } from './forced-writes.ts';
import { ceilingOf, readUsage, type MemoryUsage } from './usage.ts';

export interface OverdraftOptions {
  readonly credit: Credit;
  /**
   * A state that may not pass is rejected, and its writer retries it. A message waits here while the worker runs,
   * because a retry or follow-up that is not sent would fail its task.
   */
  readonly kind: WriteKind;
  /** Resolves to true if the server holds the worker's messages. @defaultValue it does */
  readonly isBroker?: () => Promise<boolean>;
}

interface RefusedWrite<Reply> {
  readonly words: readonly RedisArgument[];
  readonly repeat: () => Promise<Reply>;
  readonly force: () => Promise<Reply>;
}

const RETRY_MS = 250;

/** Wraps a connection of a worker. A script on it must fail as a whole if Redis refuses its first write. */
export function withOverdraft(redis: RedisPort, options: OverdraftOptions): RedisPort {
  const overdraft = new Overdraft(redis, options);
  const recoverCommand = (error: unknown, command: RedisCommand): Promise<unknown> =>
    overdraft.recover(error, {
      words: command,
      repeat: () => redis.command(...command),
      force: () => forceCommand(redis, command),
    });
  const runner =
    (method: 'run' | 'runBuffers'): RedisPort['run'] =>
    (script, keys, args) =>
      redis[method](script, keys, args).catch((error: unknown) =>
        overdraft.recover(error, {
          words: [...keys, ...args],
          repeat: () => redis[method](script, keys, args),
          force: () => redis[method](forced(script), keys, args),
        }),
      );
  return wrapPort(redis, {
    run: runner('run'),
    runBuffers: runner('runBuffers'),
    command: (...command) => redis.command(...command).catch((error: unknown) => recoverCommand(error, command)),
    transaction: (commands) =>
      redis.transaction(commands).catch((error: unknown) =>
        overdraft.recover(error, {
          words: commands.flat(),
          repeat: () => redis.transaction(commands),
          force: () => FORCE_COMMANDS.run(redis, commands),
        }),
      ),
    pipeline: async (commands) => {
      const replies = await redis.pipeline(commands);
      if (!replies.some(isOutOfMemory)) return replies;
      // `recover` rejects with any other reply, which is then returned unchanged.
      return Promise.all(
        commands.map((command, i) => recoverCommand(replies[i], command).catch((last: unknown) => last)),
      );
    },
  });
}

class Overdraft {
  readonly #redis: RedisPort;
  readonly #options: OverdraftOptions;
  /** Refused writes are decided one after another, so that they keep their order. */
  #decided: Promise<unknown> = Promise.resolve();
  /** The usage at the first refusal under the current limit. Null if the limit is unknown. */
  #firstUsage: MemoryUsage | null | undefined;

  constructor(redis: RedisPort, options: OverdraftOptions) {
    this.#redis = redis;
    this.#options = options;
  }

  /** Completes a write that has failed with `error`, or rejects with that error. */
  async recover<Reply>(error: unknown, write: RefusedWrite<Reply>): Promise<Reply> {
    if (!isOutOfMemory(error)) throw error;
    const deciding = this.#decided.then(() => this.#send(error, write));
    this.#decided = deciding.catch(() => undefined);
    return (await deciding).reply;
  }

  /** Resolves once the write is sent, so that the next one need not wait for the reply. */
  async #send<Reply>(refusal: unknown, write: RefusedWrite<Reply>): Promise<{ reply: Reply | Promise<Reply> }> {
    const { credit, kind, isBroker } = this.#options;
    if ((await isBroker?.()) === false) {
      this.#report('it is not the broker, so running tasks frees none of its memory');
      throw refusal;
    }
    const bytes = write.words.reduce((sum: number, word) => sum + sizeOf(word), 0);
    while (!(await this.#mayPass(bytes))) {
      try {
        return { reply: await write.repeat() };
      } catch (error) {
        if (!isOutOfMemory(error)) throw error;
      }
      this.#report('tasks store or send more than their messages free');
      if (kind === 'state' || !credit.isOpen) throw refusal;
      await sleep(RETRY_MS);
    }
    return { reply: write.force() };
  }

  async #mayPass(bytes: number): Promise<boolean> {
    const { credit, kind } = this.#options;
    if (this.#firstUsage === undefined) this.#firstUsage = await readUsage(this.#redis);
    if (credit.spend(kind, bytes)) return true;
    const usage = await readUsage(this.#redis);
    if (usage === null) return false;
    if (this.#firstUsage?.limit !== usage.limit) this.#firstUsage = usage;
    return usage.used + bytes <= ceilingOf(this.#firstUsage);
  }

  #report(reason: string): void {
    reportBackgroundError(
      `${this.#redis.displayUrl} is out of memory, and ${reason}. Their writes wait in this worker, so keep it running: ` +
        'raise maxmemory, or delete data that you do not need. A shorter result_expires, or ignoreResult, stores less',
    );
  }
}

function sizeOf(word: RedisArgument): number {
  return typeof word === 'number' ? 0 : Buffer.byteLength(word);
}
