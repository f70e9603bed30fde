/** Tests for features of Redis that compatible servers and managed services may lack. */
import { RedisReplyError } from '../../errors.ts';
import type { RedisPort, SubscriberPort } from '../../redis/base/port.ts';
import * as reply from '../../redis/scripting/reply.ts';
import { defineScript } from '../../redis/scripting/script.ts';
import { loses, surprises, type Finding } from './finding.ts';

const READ_UNDECLARED = defineScript({
  file: 'cli/doctor/lua/read-undeclared.lua',
  call: (key: string) => ({ keys: [key] }),
  reply: reply.optional(reply.text),
});

/** Commands that celeriac needs, and that the check of the permissions does not run. */
const COMMANDS = ['BLMOVE', 'BRPOP', 'MULTI', 'EXEC', 'HKEYS', 'PUBLISH', 'SCAN', 'TIME', 'UNLINK', 'XRANGE', 'XDEL'];

/** @param key - an unused key that the Redis user may access */
export async function undeclaredKeyFindings(redis: RedisPort, key: string): Promise<Finding[]> {
  const refusal = await READ_UNDECLARED.run(redis, key).catch(refusalIn);
  if (refusal === null) return [];
  const problem = /declare/iu.test(refusal)
    ? 'does not let scripts use keys that they do not declare, which limits, unique tasks, debounce, jobs, RedBeat and the search for a task need: allow undeclared keys, or use another server'
    : `refuses a test script: ${refusal}`;
  return [loses(`${redis.displayUrl} ${problem}`)];
}

/** Finds nothing if the server does not list its commands. */
export async function missingCommandFindings(redis: RedisPort): Promise<Finding[]> {
  const [known] = await redis.pipeline([['COMMAND', 'INFO', ...COMMANDS]]);
  const missing = COMMANDS.filter((_, i) => Array.isArray(known) && known[i] === null);
  if (missing.length === 0) return [];
  return [loses(`${redis.displayUrl} lacks ${missing.join(', ')}, which celeriac needs: use another server`)];
}

/** Tries the command, because a service may list it and still refuse it. Closes the subscriber. */
export async function patternFindings(subscriber: SubscriberPort, pattern: string, url: string): Promise<Finding[]> {
  try {
    await subscriber.connect();
    const refusal = await subscriber.psubscribe(pattern).then(() => null, refusalIn);
    // An ACL that allows only certain patterns says nothing about the command.
    if (refusal === null || /permissions to access/iu.test(refusal)) return [];
    return [surprises(`${url} refuses PSUBSCRIBE, which events, the history and Python workers need: ${refusal}`)];
  } finally {
    subscriber.destroy();
  }
}

function refusalIn(error: unknown): string {
  if (error instanceof RedisReplyError) return error.message;
  throw error;
}
