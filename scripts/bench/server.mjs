/**
 * Starts a temporary Redis for one run, on a free loopback port and without persistence, so that neither other clients
 * nor the disk affect the figures. The broker uses database 0 and results use database 1, as is common in production.
 * That also lets a single DBSIZE count the results.
 */
import { Redis } from 'ioredis';
import { startRedis } from '../bootstrap/redis/redis.mjs';
import { startRelay } from './relay.mjs';

/**
 * @param {import('../bootstrap/log.mjs').Log} log
 * @param {number} [latencyMs] added to each round trip through `port` and the URLs, but not to the benchmark's own
 */
export async function startServer(log, latencyMs) {
  // Every turn flushes the server, so never use an existing one from the environment.
  const redis = await startRedis({ log, urlFrom: null });
  const admin = new Redis({ host: redis.host, port: redis.port, maxRetriesPerRequest: null });
  const relay = latencyMs === undefined ? undefined : await startRelay(redis, latencyMs);
  const { port } = relay ?? redis;
  const urlOf = (db) => redis.urlOf(db).replace(`:${redis.port}/`, `:${port}/`);

  return {
    host: redis.host,
    port,
    directPort: redis.port,
    brokerUrl: urlOf(0),
    backendUrl: urlOf(1),
    version: redis.version,
    persistence: 'Redis without persistence',

    /** Opens a connection for the benchmark itself. */
    connect: (db) => new Redis({ host: redis.host, port: redis.port, db, maxRetriesPerRequest: null }),

    /** Returns the server's CPU time since it started, across all threads. */
    async cpuMicroseconds() {
      const cpu = await admin.info('cpu');
      const seconds = (name) => Number(new RegExp(`^${name}:([\\d.]+)`, 'm').exec(cpu)[1]);
      return (seconds('used_cpu_user') + seconds('used_cpu_sys')) * 1e6;
    },

    /** Returns the bytes that the server has received since it started. */
    receivedBytes: async () => Number(/^total_net_input_bytes:(\d+)/m.exec(await admin.info('stats'))[1]),

    /** Empties the server for the next contender. */
    flush: () => admin.flushall('SYNC'),

    async stop() {
      relay?.stop();
      admin.disconnect();
      await redis.stop();
    },
  };
}
