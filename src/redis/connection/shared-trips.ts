/** Lets many concurrent callers, each of which sends one command after another, share their round trips. */
import { Chunker } from '../../util/async/chunker.ts';
import { asError } from '../base/errors.ts';
import type { RedisPort } from '../base/port.ts';
import { wrapPort } from '../base/wrap-port.ts';

/** Returns a view of a connection that collects commands until all earlier ones are answered, and sends them in one write. */
export function withSharedTrips(redis: RedisPort): RedisPort {
  const chunker = new Chunker<() => Promise<unknown>, unknown>({
    maxItems: Infinity,
    maxInFlight: 1,
    run(calls) {
      const sendAll = (): Promise<unknown>[] => calls.map((call) => call().catch(asError));
      return Promise.all(redis.together?.(sendAll) ?? sendAll());
    },
  });
  const share = <Reply>(call: () => Promise<Reply>): Promise<Reply> => chunker.add(call) as Promise<Reply>;
  return wrapPort(redis, {
    command: (...command) => share(() => redis.command(...command)),
    commandBuffers: (...command) => share(() => redis.commandBuffers(...command)),
    run: (...call) => share(() => redis.run(...call)),
    runBuffers: (...call) => share(() => redis.runBuffers(...call)),
    pipeline: (commands) => share(() => redis.pipeline(commands)),
    transaction: (commands) => share(() => redis.transaction(commands)),
  });
}
