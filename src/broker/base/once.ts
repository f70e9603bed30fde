/** Client side of lua/once.lua, which makes a script call take effect only once, even if it is resent. */
import type { ScriptCall } from '../../redis/scripting/script.ts';
import type { BrokerKeys } from './keys.ts';

/** Identifies a script call, and the hash field in which Redis caches its reply. */
export interface CallId {
  readonly answersKey: string;
  /** The field of the `answersKey` hash in which the reply is cached, or '' to disable caching. */
  readonly field: string;
  readonly number: number;
}

/** Returns a call id that disables reply caching, for calls that are safe to repeat. */
export function repeatable(keys: BrokerKeys): CallId {
  return { answersKey: keys.answers(''), field: '', number: 0 };
}

/** Prepends the KEYS and ARGV that lua/once.lua needs to the script's own. */
export function once({ answersKey, field, number }: CallId, { keys, args = [] }: ScriptCall): ScriptCall {
  return { keys: [answersKey, ...keys], args: [field, number, ...args] };
}
