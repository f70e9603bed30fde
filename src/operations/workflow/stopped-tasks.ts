/**
 * Searches the messages that have left the broker with the rest of their workflow inside: those of paused, failed and
 * cancelled jobs, and of the failed tasks that celeriac workers keep.
 */
import { readMessage, type Message } from '../../broker/places/place.ts';
import type { JobStore } from '../../features/jobs/store/access/store.ts';
import { FIELD, type MessageRecord } from '../../features/jobs/store/format/record.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import * as reply from '../../redis/scripting/reply.ts';
import { defineScript } from '../../redis/scripting/script.ts';
import type { OperationsPorts } from '../base/ports.ts';

/** Maximum number of failed tasks, and of jobs with each status, that are searched. The latest come first. */
const MAX_SEARCHED = 10_000;
const PAGE = 100;

type Location = readonly [key: string, field: string];

const FILTER_FIELDS = defineScript({
  file: 'operations/workflow/lua/filter-fields.lua',
  call: (locations: readonly Location[], texts: readonly string[]) => ({
    keys: locations.map(([key]) => key),
    args: [...locations.map(([, field]) => field), ...texts],
  }),
  reply: reply.list(reply.integer),
});

/** Yields the kept messages of failed tasks that contain one of the texts. */
export async function* failedMessages(ports: OperationsPorts, texts: readonly string[]): AsyncGenerator<Message> {
  const { redis } = ports;
  const { failed, failedIndex } = ports.historyKeys;
  for await (const ids of matching(redis, failedIndex, (id) => [failed, `m:${id}`], texts))
    for (const raw of (await redis.command('HMGET', failed, ...ids.map((id) => `m:${id}`))) as (string | null)[]) {
      const message = raw === null ? null : readMessage(raw);
      if (message !== null) yield message;
    }
}

/** Yields the stopped jobs whose message is compressed or contains one of the texts, unless another job continues them. */
export async function* stoppedJobs(
  store: JobStore | null,
  texts: readonly string[],
  statuses = ['paused', 'failed', 'cancelled'],
): AsyncGenerator<MessageRecord & { readonly id: string }> {
  if (store === null) return;
  const { redis, keys } = store;
  const locate = (id: string): Location => [keys.record(id), FIELD.message];
  for (const status of statuses)
    for await (const ids of matching(redis, keys.index('status', status), locate, texts)) {
      const jobs = (await store.read(ids)).filter(({ record }) => record?.resumedAs === null);
      const messages = await Promise.all(jobs.map(({ id }) => store.messageIfValid(id)));
      yield* jobs.flatMap(({ id }, at) => (messages[at] == null ? [] : { ...messages[at], id }));
    }
}

/** Yields, in pages, the ids in a sorted set whose message may contain one of the texts. */
async function* matching(
  redis: RedisPort,
  index: string,
  locate: (id: string) => Location,
  texts: readonly string[],
): AsyncGenerator<string[]> {
  const ids = (await redis.command('ZREVRANGE', index, 0, MAX_SEARCHED - 1)) as string[];
  for (let from = 0; from < ids.length; from += PAGE) {
    const page = ids.slice(from, from + PAGE);
    const indexes = await FILTER_FIELDS.run(redis, page.map(locate), texts);
    if (indexes.length > 0) yield indexes.map((at) => page[at] as string);
  }
}
