import type { RedisPort } from './port.ts';

type Calls = Pick<RedisPort, 'command' | 'run' | 'runBuffers' | 'pipeline' | 'transaction'> &
  Partial<Pick<RedisPort, 'commandBuffers'>>;

/** Returns a view of a connection that sends through `calls`. It shares the socket, the state and the events. */
export function wrapPort(redis: RedisPort, calls: Calls): RedisPort {
  return {
    commandBuffers: (...command) => redis.commandBuffers(...command),
    ...calls,
    get displayUrl() {
      return redis.displayUrl;
    },
    get isReady() {
      return redis.isReady;
    },
    get clusterPrefix() {
      return redis.clusterPrefix;
    },
    together: (send) => (redis.together === undefined ? send() : redis.together(send)),
    connect: () => redis.connect(),
    on: (event, listener) => redis.on(event, listener),
    off: (event, listener) => redis.off(event, listener),
    close: () => redis.close(),
    destroy: () => redis.destroy(),
  };
}
