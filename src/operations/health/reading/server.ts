/** Reads the memory of a Redis server, and whether it accepts writes. */
import { ResultKeys } from '../../../backend/redis/keys.ts';
import type { BrokerKeys } from '../../../broker/base/keys.ts';
import type { Config } from '../../../config/config.ts';
import { RedisReplyError } from '../../../errors.ts';
import { isTransientReply } from '../../../redis/base/classify-error.ts';
import type { RedisPort } from '../../../redis/base/port.ts';
import { readMemory } from '../../../redis/memory/usage.ts';
import type { ServerSymptoms } from '../symptoms.ts';

export function readBroker(redis: RedisPort, keys: BrokerKeys): Promise<ServerSymptoms> {
  return readServer('broker', redis, `${keys.own}absent`);
}

export function readResultServer(redis: RedisPort, config: Config): Promise<ServerSymptoms> {
  const prefix = config.resultBackendTransportOptions['global_keyprefix'];
  return readServer('results', redis, new ResultKeys(typeof prefix === 'string' ? prefix : '').task('celeriac.absent'));
}

/** @param absentKey - a key that the user may write, and that never exists */
async function readServer(name: ServerSymptoms['name'], redis: RedisPort, absentKey: string): Promise<ServerSymptoms> {
  const [memory, [reply]] = await Promise.all([readMemory(redis), redis.pipeline([['SET', absentKey, '', 'XX']])]);
  const refusal = reply instanceof RedisReplyError && isTransientReply(reply.reply) ? reply.reply : null;
  return { name, url: redis.displayUrl, refusal, ...memory };
}
