/** Reads the memory of a Redis server, and whether it accepts writes. */
import { keyprefixIn, ResultKeys } from '../../../backend/redis/keys.ts';
import type { BrokerKeys } from '../../../broker/base/keys.ts';
import type { Config } from '../../../config/config.ts';
import { RedisReplyError } from '../../../errors.ts';
import { isTransientReply } from '../../../redis/base/classify-error.ts';
import { isCausedByReplica } from '../../../redis/base/errors.ts';
import type { RedisPort } from '../../../redis/base/port.ts';
import { infoFields, infoText } from '../../../redis/connection/server-info.ts';
import { memoryOf } from '../../../redis/memory/usage.ts';
import type { ServerSymptoms } from '../symptoms.ts';

export function readBroker(redis: RedisPort, keys: BrokerKeys): Promise<ServerSymptoms> {
  return readServer('broker', redis, `${keys.own}absent`);
}

export function readResultServer(redis: RedisPort, config: Config): Promise<ServerSymptoms> {
  const keys = new ResultKeys(keyprefixIn(config.resultBackendTransportOptions));
  return readServer('results', redis, keys.task('celeriac.absent'));
}

/** @param absentKey - a key that the user may write, and that never exists */
async function readServer(name: ServerSymptoms['name'], redis: RedisPort, absentKey: string): Promise<ServerSymptoms> {
  const server = { name, url: redis.displayUrl };
  try {
    const fields = infoFields(await infoText(redis));
    // A write to a replica would end the connection, which takes READONLY for a failover.
    if (fields.get('slave_read_only') === '1') return { ...server, refusal: 'READONLY', ...memoryOf(fields) };
    const [reply] = await redis.pipeline([['SET', absentKey, '', 'XX']]);
    const refusal = reply instanceof RedisReplyError && isTransientReply(reply.reply) ? reply.reply : null;
    return { ...server, refusal, ...memoryOf(fields) };
  } catch (error) {
    // Another command's write may have ended it already.
    if (!isCausedByReplica(error)) throw error;
    return { ...server, refusal: 'READONLY', ...memoryOf(new Map()) };
  }
}
