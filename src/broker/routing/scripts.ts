/** Typed wrappers for the Lua scripts that write and remove bindings. Each `.lua` file documents its script. */
import * as reply from '../../redis/scripting/reply.ts';
import { defineScript } from '../../redis/scripting/script.ts';
import type { BrokerKeys } from '../base/keys.ts';

interface BindingMember {
  readonly exchange: string;
  readonly member: string;
}

function bindingsCall(keys: BrokerKeys, bindings: readonly BindingMember[]): { keys: string[]; args: string[] } {
  return {
    keys: bindings.map(({ exchange }) => keys.binding(exchange)),
    args: bindings.flatMap(({ exchange, member }) => [member, keys.permanentBinding(exchange)]),
  };
}

/** Writes permanent bindings. @returns the number that were missing from Redis */
export const BIND = defineScript({ file: 'broker/routing/lua/bind.lua', call: bindingsCall, reply: reply.integer });

export const UNBIND = defineScript({
  file: 'broker/routing/lua/unbind.lua',
  call: (keys: BrokerKeys, binding: BindingMember) => bindingsCall(keys, [binding]),
  reply: reply.ignored,
});
