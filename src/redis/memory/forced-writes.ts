/** Makes a Redis server that is at `maxmemory` accept a script or commands. overdraft.ts decides when that is allowed. */
import { isOutOfMemory } from '../base/classify-error.ts';
import type { RedisCommand, RedisPort, Script } from '../base/port.ts';
import { readLua } from '../scripting/lua-files.ts';
import * as reply from '../scripting/reply.ts';
import { defineScript } from '../scripting/script.ts';

export const FORCE_COMMANDS = defineScript({
  file: 'redis/lua/force-commands.lua',
  call: (commands: readonly RedisCommand[]) => ({
    keys: commands.map(([, key]) => String(key)),
    args: commands.flatMap((command) => [command.length, ...command]),
  }),
  reply: reply.list((value) => value),
});

const forcedScripts = new WeakMap<Script, Script>();

/** Returns the variant of a script that a full server accepts. It must be called with at least one key. */
export function forced(script: Script): Script {
  const known = forcedScripts.getOrInsertComputed(script, () => ({
    name: script.name,
    maxDelayMs: script.maxDelayMs,
    lua: readLua('redis/lua/force-script.lua') + script.lua,
  }));
  return known;
}

export async function forceCommand(redis: RedisPort, command: RedisCommand): Promise<unknown> {
  return (await FORCE_COMMANDS.run(redis, [command]))[0];
}

/** The counterpart of lua/full-memory.lua for one command, which must add only a bounded amount of data, such as a lock. */
export function commandEvenIfFull(redis: RedisPort, ...command: RedisCommand): Promise<unknown> {
  return redis.command(...command).catch((error: unknown) => {
    if (!isOutOfMemory(error)) throw error;
    return forceCommand(redis, command);
  });
}

/** Like `commandEvenIfFull`, for a transaction. A full server refuses even one that only reads. */
export function transactionEvenIfFull(redis: RedisPort, commands: readonly RedisCommand[]): Promise<unknown[]> {
  return redis.transaction(commands).catch((error: unknown) => {
    if (!isOutOfMemory(error)) throw error;
    return FORCE_COMMANDS.run(redis, commands);
  });
}
