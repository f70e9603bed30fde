/** Helpers for testing the wait lists of limits on a real Redis, without a worker. */
import type { Holder } from '../../src/broker/base/holder.ts';
import { Delivery } from '../../src/broker/holding/delivery.ts';
import { BrokerKeys } from '../../src/broker/base/keys.ts';
import { DEFAULT_PRIORITY_STEPS } from '../../src/broker/base/priorities.ts';
import type { Envelope } from '../../src/protocol/envelope.ts';
import { WaitLists, type WaitListsOptions } from '../../src/features/admission/limits/wait-lists.ts';
import type { AdmissionRequest } from '../../src/features/admission/limits/scripts.ts';
import type { RedisPort } from '../../src/redis/base/port.ts';
import { openSubscriber } from '../../src/redis/connection/subscriber.ts';
import { parseRedisTarget } from '../../src/redis/address/url.ts';
import { onCleanup } from './cleanup.ts';
import { keepingLogger } from './quiet-logger.ts';

const keys = new BrokerKeys();
/** The simulated workers. A worker has no free slot while `blocked` is above zero. */
const workers = new WeakMap<WaitLists, { blocked: number }>();

/** Opens the wait lists for a simulated instance `w` that consumes the queue `celery`. */
export function openLines(url: string, redis: RedisPort, overrides: Partial<WaitListsOptions> = {}): WaitLists {
  const worker = { blocked: 0 };
  const lines = new WaitLists({
    redis,
    subscriber: openSubscriber(parseRedisTarget(url)),
    settings: { keys, prioritySteps: DEFAULT_PRIORITY_STEPS },
    logger: keepingLogger(),
    channel: { instance: 'w', queues: ['celery'], poll: () => undefined, checkUnsorted: () => undefined },
    free: () => (worker.blocked > 0 ? 0 : 100),
    ahead: () => 0,
    tasks: ['t'],
    tokens: { borrow: () => new Map(), refund: () => undefined, msUntilToken: () => 0 },
    currentJob: () => Promise.resolve(null),
    isUnknownEverywhere: () => false,
    lost: () => undefined,
    ended: [],
    fairQueues: [],
    memorySeconds: 600,
    shownQueues: [],
    isLimited: () => true,
    declined: () => undefined,
    ...overrides,
  });
  workers.set(lines, worker);
  onCleanup(() => lines.destroy());
  return lines;
}

/**
 * Creates a message held by `w` and requests a permit for it. The message joins the wait list if it cannot start, which
 * `mustWait` forces by leaving the worker no free slot.
 */
export async function stand(
  lines: WaitLists,
  redis: RedisPort,
  field: string,
  limit: string | (Partial<AdmissionRequest> & Pick<AdmissionRequest, 'limitKeys'> & { priority?: number }),
  mustWait = true,
  message = '{}',
  onResult: (starts: boolean) => void = () => undefined,
): Promise<void> {
  await redis.command('HSET', keys.unacked, field, `[${message}, "", "celery"]`);
  await redis.command('ZADD', keys.unackedIndex, 1, field);
  await redis.command('ZADD', keys.held('w'), 1, field);
  const envelope = { properties: { priority: typeof limit === 'string' ? 0 : limit.priority } } as unknown as Envelope;
  const delivery = new Delivery({ instance: 'w' } as Holder, field, 'celery', message, envelope);
  const worker = workers.get(lines) as { blocked: number };
  worker.blocked += Number(mustWait);
  const plain = { task: 't', id: field, ordered: null, continuedIds: [], expiresAtMs: null, isFirst: false };
  lines.admit({ ...plain, ...(typeof limit === 'string' ? { limitKeys: [limit] } : limit), delivery, onResult });
  await lines.idle();
  worker.blocked -= Number(mustWait);
}
