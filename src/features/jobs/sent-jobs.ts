/**
 * Registers a job right after its send, so that its caller can read, pause and cancel it at once. It is the write that a
 * worker makes on arrival (worker/job-gate.ts), and only the first of the two takes effect. So a sender that dies
 * before it, or cannot make it, loses nothing.
 */
import { chooseBackend } from '../../backend/choice.ts';
import type { FeatureApp } from '../../client/feature.ts';
import type { SendOptions } from '../../client/send.ts';
import type { Envelope } from '../../protocol/envelope.ts';
import { readTaskPayload } from '../../protocol/forwarding.ts';
import { readJobMessage } from '../../protocol/job-message.ts';
import { isLaterAttempt } from '../../protocol/origin.ts';
import { readHeaders, readTaskBody } from '../../protocol/task-message.ts';
import { parseIso8601 } from '../../protocol/values/iso8601.ts';
import type { RedisPort } from '../../redis/base/port.ts';
import { withTimeout } from '../../util/async/with-timeout.ts';
import { isObjectNotArray } from '../../util/values/objects.ts';
import { textOrNull } from '../../util/values/text-or-null.ts';
import { jobsRedis } from './store/access/jobs-redis.ts';
import { requireJobStore } from './store/access/open-store.ts';
import { sentAt } from './store/access/as-sent.ts';
import { recordOf, type MessageOrigin } from './store/format/record.ts';
import type { JobStore } from './store/access/store.ts';

/** The longest time that a send waits for the result backend. */
const MAX_WAIT_MS = 3000;
const WARNING_INTERVAL_MS = 60_000;

/** A task that follows another one has that task as its `parentId`. A task that is sent in a handler gets it later. */
export function isCanvasMember({ chain, chord, groupId, parentId, replacedTaskNesting }: SendOptions): boolean {
  return (chain ?? chord ?? groupId ?? parentId ?? replacedTaskNesting ?? null) !== null;
}

/** Returns the function that registers the job in a sent message. It never rejects. */
export function sentJobRegistrar(app: FeatureApp): (envelope: Envelope) => Promise<void> {
  /** One store for each connection, because it combines the writes of concurrent sends. */
  const stores = new WeakMap<RedisPort, Promise<JobStore>>();
  let overdue = 0;
  let nextWarningMs = 0;

  const openStore = async (): Promise<JobStore> => {
    const redis = jobsRedis(await app.backend());
    const opening = stores.getOrInsertComputed(redis, () => requireJobStore(app));
    opening.catch(() => stores.delete(redis));
    return opening;
  };
  const register = async (envelope: Envelope): Promise<void> => {
    // Opening another kind of backend would load its driver for nothing.
    if (chooseBackend(app.config)?.kind !== 'redis') return;
    await registerIn(await openStore(), envelope, app.config.celeriacMaxMessageBytes);
  };
  const warn = ({ headers: { task, id } }: Envelope, error: unknown): void => {
    if (performance.now() < nextWarningMs) return;
    nextWarningMs = performance.now() + WARNING_INTERVAL_MS;
    const text = `Job ${String(task)}[${String(id)}] was sent, but may not be found until a worker receives it`;
    app.logger.warn(`${text}. The same may apply to further jobs`, { error });
  };

  return async (envelope) => {
    // While the result backend does not answer, further sends neither wait for it nor pile up writes.
    if (overdue > 0) return;
    const state = { isSettled: false };
    const registering = register(envelope)
      .catch((error: unknown) => warn(envelope, error))
      .finally(() => (state.isSettled = true));
    await withTimeout(MAX_WAIT_MS, registering);
    if (state.isSettled) return;
    warn(envelope, new Error('the result backend does not answer'));
    overdue += 1;
    void registering.finally(() => (overdue -= 1));
  };
}

/** Reads the encoded message as a worker does, because serializers and signals can change what the caller has passed. */
export async function registerIn(store: JobStore, envelope: Envelope, maxBytes: number): Promise<void> {
  const headers = readHeaders(envelope);
  const accept = new Set([String(envelope.contentType)]);
  const body = readTaskBody(await readTaskPayload(envelope, { accept, maxBytes }));
  // Only a worker can decide what a job inherits from the one that it names.
  if (readJobMessage(headers.custom, body.kwargs).originalJobId !== null) return;
  const dueMs = isLaterAttempt(envelope.headers) ? 0 : (parseIso8601(headers.eta ?? '')?.epochMs ?? 0);
  await store.transitions.registerIfNew(headers.id, {
    message: recordOf({
      headers,
      body,
      delivery: { contentType: envelope.contentType, decode: () => envelope },
      deliveryInfo: originOf(envelope),
    }),
    isComplete: true,
    createdAt: sentAt(envelope),
    etaMs: dueMs > Date.now() ? dueMs : null,
  });
}

function originOf({ properties }: Envelope): MessageOrigin {
  const { exchange, routing_key: key } = isObjectNotArray(properties['delivery_info'])
    ? properties['delivery_info']
    : {};
  const { priority } = properties;
  return {
    exchange: textOrNull(exchange) ?? '',
    routingKey: textOrNull(key) ?? '',
    priority: typeof priority === 'number' ? priority : null,
  };
}
