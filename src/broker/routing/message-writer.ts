/** Writes a chunk of encoded messages to lists and channels, in order. Each push is applied once (send-marks.ts). */
import { replyError } from '../../redis/base/errors.ts';
import type { RedisArgument, RedisPort } from '../../redis/base/port.ts';
import * as reply from '../../redis/scripting/reply.ts';
import { defineScript } from '../../redis/scripting/script.ts';
import { sendInParts, type MarkedPort, type SendMark, type SendMarks } from './send-marks.ts';

export interface MessageWrite {
  readonly command: 'LPUSH' | 'PUBLISH';
  /** The list or the channel. */
  readonly key: string;
  readonly text: string | Buffer;
  readonly mark?: SendMark | undefined;
  /** The run record that the message deletes (end-record.ts). */
  readonly ends?: { readonly recordsKey: string; readonly answersKey: string; readonly name: string };
}

/** Consecutive messages for one list, which share an LPUSH. */
interface Series {
  readonly list: string;
  readonly start: number;
  readonly texts: RedisArgument[];
  /** The keys of the run records that the messages delete, and their names. */
  readonly ends: MessageWrite['ends'];
  readonly names: string[];
}

/** Servers and proxies limit the size of a command. A larger message is sent alone, so that only it can be refused. */
const MAX_CALL_BYTES = 256 * 1024;

export const PUSH = defineScript({
  file: 'broker/routing/lua/push.lua',
  call: (series: readonly Series[]) => {
    const [keys, args]: [string[], RedisArgument[]] = [[], []];
    for (const { list, texts, ends, names } of series) {
      keys.push(list, ...(ends ? [ends.recordsKey, ends.answersKey] : []));
      args.push(texts.length, names.length, ...texts, ...names);
    }
    return { keys, args };
  },
  reply: reply.rows({ index: reply.integer, error: reply.text }),
});

export class MessageWriter {
  readonly #redis: RedisPort;
  readonly #marks: SendMarks;
  #isLoaded = false;

  constructor(redis: RedisPort, marks: SendMarks) {
    this.#redis = redis;
    this.#marks = marks;
    redis.on('lost', () => (this.#isLoaded = false));
  }

  /**
   * Returns an Error for each message that has failed, false for each that could not delete its run record, and the number
   * of receivers for each PUBLISH.
   */
  write(messages: readonly MessageWrite[]): Promise<unknown[]> {
    let bytes = messages[0]?.text.length ?? 0;
    const send = (): Promise<unknown[]> =>
      sendInParts(messages, this.#writePart, ({ command, text }, previous) => {
        const fits = command === previous.command && bytes + text.length <= MAX_CALL_BYTES;
        bytes = (fits ? bytes : 0) + text.length;
        return fits;
      });
    // A message that brings its own mark needs a separate script call. `together` sends those calls in one socket write.
    const hasOwnMarks = messages.length > 1 && messages.some(({ mark }) => mark !== undefined);
    return hasOwnMarks && this.#redis.together !== undefined ? this.#redis.together(send) : send();
  }

  readonly #writePart = (part: readonly MessageWrite[], mark: SendMark | undefined): Promise<unknown[]> => {
    const plainly = (): Promise<unknown[]> =>
      this.#redis.pipeline(part.map(({ command, key, text }) => [command, key, text]));
    if (part[0]?.command === 'PUBLISH') return plainly();
    if (!this.#isLoaded) {
      // A call that gets NOSCRIPT takes a second round trip, in which later commands can overtake it.
      this.#isLoaded = true;
      this.#redis.command('SCRIPT', 'LOAD', PUSH.lua).catch(() => undefined);
    }
    const fallback = part.some(({ ends }) => ends !== undefined) ? undefined : plainly;
    return this.#marks.send({ run: (redis) => push(redis, part), fallback, mark });
  };
}

async function push(redis: MarkedPort, messages: readonly MessageWrite[]): Promise<unknown[]> {
  const series: Series[] = [];
  for (const [start, { key, text, ends }] of messages.entries()) {
    let last = series.at(-1);
    if (last?.list !== key || last.ends?.recordsKey !== ends?.recordsKey)
      series.push((last = { list: key, start, texts: [], ends, names: [] }));
    last.texts.push(text);
    if (ends !== undefined) last.names.push(ends.name);
  }
  const replies = messages.map((): Error | false | null => null);
  for (const { index, error } of await PUSH.run(redis, series)) {
    const { start, texts } = series[index] as Series;
    replies.fill(error !== '' && replyError(new Error(error)), start, start + texts.length);
  }
  return replies;
}
