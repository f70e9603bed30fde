/** Derives a job's registration (../../sent-jobs.ts) from its message, so that a worker need not read it from Redis. */
import { sentAtMs } from '../../../../broker/base/delivery-tag.ts';
import type { Envelope } from '../../../../protocol/envelope.ts';
import type { TaskBody, TaskHeaders } from '../../../../protocol/task-message.ts';
import { isoformat } from '../../../../protocol/values/iso8601.ts';
import { writeMeta, type JobMeta } from '../format/meta.ts';
import type { KnownJob } from './known-job.ts';
import { withStatus } from './transitions.ts';

/**
 * Returns a received job as its sender has probably registered it, or undefined if it probably has not. A wrong guess costs
 * the job's start another call.
 */
export function asRegisteredBySender(message: {
  readonly headers: TaskHeaders;
  readonly body: TaskBody;
  readonly envelope: Pick<Envelope, 'properties'>;
}): KnownJob | undefined {
  const { headers, body, envelope } = message;
  const isAlone = headers.lang === 'js' && headers.group === null && (body.embed.chain?.length ?? 0) === 0;
  const createdAt = isAlone ? sentAt(envelope) : undefined;
  if (createdAt === undefined) return undefined;
  const origin = { task: headers.task, headers: headers.custom, kwargs: body.kwargs };
  const meta = withStatus({}, origin, 'pending', { created_at: createdAt }) as JobMeta;
  return { meta: writeMeta(meta), legacyMeta: null, written: meta, startedAt: null, hasMessage: true };
}

/** Returns the time in the delivery tag of a message that celeriac has sent. It becomes the job's `created_at`. */
export function sentAt({ properties }: Pick<Envelope, 'properties'>): string | undefined {
  const timeMs = sentAtMs(properties['delivery_tag']);
  return timeMs === null ? undefined : isoformat(timeMs);
}
