/** The scripts of bindings. Each `.lua` file says what its script does. */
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

/** @returns how many bindings were missing */
export const BIND = defineScript({ file: 'broker/routing/lua/bind.lua', call: bindingsCall, reply: reply.integer });

export const UNBIND = defineScript({
  file: 'broker/routing/lua/unbind.lua',
  call: (keys: BrokerKeys, binding: BindingMember) => bindingsCall(keys, [binding]),
  reply: reply.ignored,
});
