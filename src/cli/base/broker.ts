/** Opens a broker connection for the duration of one CLI command. */
import { brokerSettings, type BrokerSettings } from '../../broker/base/settings.ts';
import type { Celeriac } from '../../app/app.ts';
import { openRedis } from '../../redis/connection/connection.ts';
import type { RedisPort } from '../../redis/base/port.ts';

export async function withBroker<T>(
  app: Celeriac,
  purpose: 'read' | 'write',
  use: (redis: RedisPort, settings: BrokerSettings) => Promise<T>,
): Promise<T> {
  const settings = brokerSettings(app.config, purpose);
  const redis = openRedis(settings.target, settings.connection);
  try {
    await redis.connect();
    return await use(redis, settings);
  } finally {
    await redis.close();
  }
}
