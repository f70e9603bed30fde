/**
 * Typed wrappers for the Lua scripts behind `celeriac migrate` and dead letters. Each `.lua` file documents its script.
 */
import * as reply from '../../redis/scripting/reply.ts';
import { defineScript } from '../../redis/scripting/script.ts';
import type { BrokerKeys } from '../base/keys.ts';
import { once, type CallId } from '../base/once.ts';
import { holdKeys, indexes } from '../holding/scripts.ts';

interface PageSize {
  readonly count: number;
  readonly bytes: number;
}

/** Reads the next page of a list. `behind` is the cursor: the number of messages already read, and the last of them. */
export const READ_LIST_PAGE = defineScript({
  file: 'broker/admin/lua/read-list-page.lua',
  call: (list: string, behind: { readonly count: number; readonly last: Buffer } | undefined, page: PageSize) => ({
    keys: [list],
    args: [behind?.count ?? 0, behind?.last ?? '', page.count, page.bytes],
  }),
  binary: true,
  reply: reply.record({ behind: reply.integer, messages: reply.list(reply.bytes) }),
});

/** A message that is being moved to another broker. */
export interface Transfer {
  /** The message's field in the `unacked` hash. For a queued message, it must not be in use yet. */
  readonly field: string;
  /** Full key of the source list, to which the message is requeued if the transfer fails. */
  readonly list: string;
  readonly message: Buffer;
  /**
   * The message to store in `unacked`, with one latin1 character per byte. It equals `message`, except that missing
   * headers are added, because a Python worker cannot restore a message without them.
   */
  readonly raw: string;
}

/** A message to transfer that is still in its source list. */
export interface QueuedTransfer extends Transfer {
  /** The message's position in the list when it was read. Position 1 is consumed next. */
  readonly position: number;
}

/** Moves messages from a list into `unacked`. @returns the indexes of the messages that were still in the list */
export const HOLD_QUEUED = defineScript({
  file: 'broker/admin/lua/hold-queued.lua',
  call: (
    id: CallId,
    keys: BrokerKeys,
    instance: string,
    queue: string,
    list: string,
    messages: readonly QueuedTransfer[],
  ) => {
    const [first = 0, last = 0] = [messages[0]?.position, messages.at(-1)?.position];
    const messageArgs = messages.flatMap(({ field, message, raw }) => [
      field,
      message,
      raw.length === message.length ? '' : Buffer.from(raw, 'latin1'),
    ]);
    return once(id, {
      keys: [...holdKeys(keys, instance), keys.member(instance), list],
      args: [JSON.stringify(queue), last, last - first + 1, ...messageArgs],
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

export const RELEASE_DEAD_LETTER = defineScript({
  file: 'broker/admin/lua/release-dead-letter.lua',
  call: (
    id: CallId,
    keys: BrokerKeys,
    letter: { readonly id: string; readonly message: Buffer | string },
    lists: readonly string[],
  ) => once(id, { keys: [keys.quarantine, ...lists], args: [letter.id, lists.length === 0 ? '' : letter.message] }),
  reply: reply.record({ existed: reply.flag }),
});
