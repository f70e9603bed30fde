/**
 * Lists the tasks that are waiting in Redis for their ETA or a limit, for remote control replies. No worker owns these
 * tasks, so the workers that consume a queue each report a share of them. Celery 5.6.3: _iter_schedule_requests in
 * worker/control.py.
 */
import { mayBeAlive } from '../../broker/places/members.ts';
import type { BrokerKeys } from '../../broker/base/keys.ts';
import type { Channel } from '../../broker/channel.ts';
import { readScheduled, reporterOf } from '../../broker/holding/parked-share.ts';
import type { DeferredPlace } from '../../broker/places/place.ts';
import type { Places } from '../../broker/places/places.ts';
import { toAwareIsoString } from '../../protocol/values/iso8601.ts';
import { waitingInfo } from './request-info.ts';
import { readWholeMessage } from '../../protocol/read-message.ts';
import type { ReadBodyOptions } from '../../protocol/envelope.ts';

/** The priority that Celery's timer reports for scheduled tasks. It has no effect with Redis. */
const PRIORITY = 6;
/** Maximum number of tasks that `inspect scheduled` lists. */
const MAX_LISTED = 1000;
/** Maximum number of messages that `query_task` scans. */
const MAX_SEARCHED = 100_000;

interface ScheduledInfo {
  /** The task id as a string. `reply.request` contains the id in its original type. */
  readonly id: string;
  readonly reply: ScheduledReply;
}

interface DeferredInfo extends ScheduledInfo {
  readonly place: DeferredPlace;
}

interface ScheduledReply {
  readonly eta: string | null;
  readonly priority: number;
  readonly request: ReturnType<typeof waitingInfo>;
}

export interface DeferredTasksPorts {
  readonly channel: Pick<Channel, 'redis' | 'queues' | 'instance'>;
  readonly keys: BrokerKeys;
  readonly places: Places;
  readonly nodename: string;
  readonly decoding: ReadBodyOptions;
}

export class DeferredTasks {
  readonly #ports: DeferredTasksPorts;

  constructor(ports: DeferredTasksPorts) {
    this.#ports = ports;
  }

  /**
   * Returns the number of tasks that wait in Redis for their ETA, for each queue. Counts all of them, not only those
   * that this worker reports.
   */
  async countParked(): Promise<Record<string, number>> {
    const counts = await this.#ports.places.count(this.#ports.channel.queues);
    return Object.fromEntries([...counts].map(([queue, { parked }]) => [queue, parked]));
  }

  /**
   * Returns tasks that wait in Redis for their ETA, earliest first. Each worker returns a different share, so that no
   * task is listed twice.
   */
  async scheduled(): Promise<ScheduledInfo[]> {
    const { channel, keys } = this.#ports;
    const share = { instance: channel.instance, limit: MAX_LISTED };
    const { messages } = await readScheduled(channel.redis, keys, channel.queues, share);
    const infos = await Promise.all(messages.map((message) => scheduledInfo(message, this.#ports)));
    return infos.filter((info) => info !== null);
  }

  /**
   * Finds the tasks with these ids that are waiting for their ETA or a limit. Returns only those that this worker is
   * responsible for reporting.
   */
  async find(ids: readonly string[]): Promise<DeferredInfo[]> {
    const { channel, places } = this.#ports;
    const { found } = await places.find(ids, {
      queues: channel.queues,
      places: ['parked', 'limited'],
      maxCount: MAX_SEARCHED,
    });
    const members = found.length === 0 ? [] : await places.members();
    const infos: DeferredInfo[] = [];
    for (const message of found) {
      if (message.place !== 'parked' && message.place !== 'limited') continue;
      const consumers = members.filter((member) => mayBeAlive(member) && member.queues.includes(message.queue));
      const reporter = reporterOf(
        message.field,
        consumers.map(({ instance }) => instance),
      );
      const info = reporter === channel.instance ? await scheduledInfo(message, this.#ports) : null;
      if (info !== null) infos.push({ ...info, place: message.place });
    }
    return infos;
  }
}

/**
 * Describes a waiting message for a remote control reply.
 *
 * @returns null if the message is not a valid task; the worker that takes it will reject it.
 */
async function scheduledInfo(
  { queue, raw }: { readonly queue: string; readonly raw: string },
  { decoding, nodename }: DeferredTasksPorts,
): Promise<ScheduledInfo | null> {
  try {
    const { envelope, headers, body } = await readWholeMessage(raw, decoding);
    const request = waitingInfo(headers, body, { envelope, queue }, nodename);
    return { id: headers.id, reply: { eta: toAwareIsoString(headers.eta), priority: PRIORITY, request } };
  } catch {
    return null;
  }
}
