/** The scripts of `migrate` and of dead letters. Each `.lua` file says what its script does. */
import * as reply from '../../redis/scripting/reply.ts';
import { defineScript } from '../../redis/scripting/script.ts';
import type { BrokerKeys } from '../base/keys.ts';
import { once, type CallId } from '../base/once.ts';
import { holdKeys, indexes } from '../holding/scripts.ts';

interface PageSize {
  readonly count: number;
  readonly bytes: number;
}

/** `behind` says how many messages the reader has left behind it, and which was the last. */
export const READ_ON = defineScript({
  file: 'broker/admin/lua/read-list-page.lua',
  call: (list: string, behind: { readonly count: number; readonly last: Buffer } | undefined, page: PageSize) => ({
    keys: [list],
    args: [behind?.count ?? 0, behind?.last ?? '', page.count, page.bytes],
  }),
  binary: true,
  reply: reply.record({ behind: reply.integer, messages: reply.list(reply.bytes) }),
});

interface Queued {
  /** A field that is not in `unacked`. */
  readonly field: string;
  readonly message: Buffer;
  /** The message as latin1 text that Python can restore. */
  readonly raw: string;
  /** Its position when it was read; 1 is the next to be taken. */
  readonly position: number;
}

/** @returns the indexes of the messages that were still in the list */
export const HOLD_QUEUED = defineScript({
  file: 'broker/admin/lua/hold-queued.lua',
  call: (id: CallId, keys: BrokerKeys, instance: string, queue: string, list: string, messages: readonly Queued[]) => {
    const [first = 0, last = 0] = [messages[0]?.position, messages.at(-1)?.position];
    const texts = messages.flatMap(({ field, message, raw }) => [
      field,
      message,
      raw.length === message.length ? '' : Buffer.from(raw, 'latin1'),
    ]);
    return once(id, {
      keys: [...holdKeys(keys, instance), keys.member(instance), list],
      args: [JSON.stringify(queue), last, last - first + 1, ...texts],
    });
  },
  reply: indexes,
});

export const READ_DEAD_LETTERS = defineScript({
  file: 'broker/admin/lua/read-dead-letters.lua',
  call: (keys: BrokerKeys, command: 'XRANGE' | 'XREVRANGE', from: string, to: string, page: PageSize) => ({
    keys: [keys.quarantine],
    args: [command, from, to, page.count, page.bytes],
  }),
  binary: true,
  reply: reply.list(reply.record({ id: reply.text, fields: reply.list(reply.bytes) })),
});

export const RELEASE = defineScript({
  file: 'broker/admin/lua/release-dead-letter.lua',
  call: (
    id: CallId,
    keys: BrokerKeys,
    letter: { readonly id: string; readonly message: Buffer | string },
    lists: readonly string[],
  ) => once(id, { keys: [keys.quarantine, ...lists], args: [letter.id, lists.length === 0 ? '' : letter.message] }),
  reply: reply.record({ existed: reply.flag }),
});
