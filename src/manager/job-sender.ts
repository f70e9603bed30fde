/**
 * Sends job messages and marks the jobs as sent. A failure to store that mark does not fail the job: its message is then sent
 * again, and the broker skips it (`withSendMark`).
 */
import type { Celeriac } from '../app/app.ts';
import { continuedJobs, ownerOf } from '../features/jobs/store/continuation.ts';
import { parseTimestamp, type JobStore } from '../features/jobs/store/store.ts';
import { sendAgain } from './sending.ts';
import { SEND_MARK } from '../broker/routing/send-marks.ts';
import type { JobMeta } from '../features/jobs/store/meta.ts';

/** If a job is still unsent this long after its creation, the process that created it is assumed to have crashed. */
const SENDING_MS = 10_000;

/**
 * Adds the job's send mark to a message. Every process derives the same mark, so the message is queued once, even if its
 * creator is only waiting for a reply while another manager sends it.
 */
export function withSendMark<Message extends { readonly headers?: object }>(
  message: Message,
  id: string,
  meta: JobMeta,
): Message {
  const mark = { name: `${id}:${String(parseTimestamp(meta.created_at))}`, number: 1 };
  return { ...message, headers: { ...message.headers, [SEND_MARK]: mark } };
}

export class JobSender {
  readonly #app: Celeriac;
  readonly #store: JobStore;
  /** Sends in progress in this process, by job id. */
  readonly #sending = new Map<string, Promise<void>>();

  constructor(app: Celeriac, store: JobStore) {
    this.#app = app;
    this.#store = store;
  }

  /**
   * Runs `send` and marks the job as sent. Meanwhile, `ensureSent` for the same job waits for this call, however long
   * it takes, so that it does not send the message a second time.
   */
  async send(id: string, send: () => Promise<unknown>): Promise<void> {
    const sending = send().then(async () => {
      await this.#store.setRecord(id, { isSent: '1' }).catch((error: unknown) => {
        this.#app.logger.warn(`Job ${id} was sent, but could not be marked as sent`, { error });
      });
    });
    this.#sending.set(id, sending);
    await sending.finally(() => this.#sending.delete(id));
  }

  /**
   * Sends a job's message if the process that created the job crashed before sending it. Does nothing if the job was
   * already sent or is younger than `SENDING_MS`.
   */
  async ensureSent(id: string): Promise<void> {
    const store = this.#store;
    await this.#sending.get(id)?.catch(() => undefined);
    const stored = await store.readOne(id);
    const { record, meta } = stored;
    const createdMs = parseTimestamp(meta?.created_at);
    const isLate = createdMs !== null && Date.now() - createdMs > SENDING_MS;
    if (!isLate || record === null || record.isSent || record.startedAt !== null || record.shelvedAt !== null) return;
    if (meta?.status !== 'pending' && meta?.status !== 'scheduled') return;
    const message = await store.message(id);
    if (message === null) return;
    const eta = record.etaMs === null ? null : new Date(record.etaMs);
    await this.send(id, () => sendAgain(this.#app, id, withSendMark(message, id, meta), eta));
    const [resumed] = await continuedJobs(store, id, message.headers, ownerOf(stored));
    if (resumed !== undefined) await store.setRecord(resumed, { isResumeSent: '1' });
  }
}
