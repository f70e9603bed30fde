/** The caller's side of lua/once.lua, which makes a script's call take effect once however often it is sent. */
import type { ScriptCall } from '../../redis/scripting/script.ts';
import type { BrokerKeys } from './keys.ts';

/** Identifies a call, and says where Redis stores its answer. */
export interface CallId {
  readonly answersKey: string;
  /** The answer's field in that hash; '' to store no answer. */
  readonly field: string;
  readonly number: number;
}

/** For a caller that can safely repeat its call, so no answer is stored. */
export function repeatable(keys: BrokerKeys): CallId {
  return { answersKey: keys.answers(''), field: '', number: 0 };
}

/** Puts the KEYS and ARGV of `once` before a script's own. */
export function once({ answersKey, field, number }: CallId, { keys, args = [] }: ScriptCall): ScriptCall {
  return { keys: [answersKey, ...keys], args: [field, number, ...args] };
}
