/**
 * Sends job messages and marks the jobs as sent. A failure to store that mark does not fail the job: its message is then sent
 * again, and the broker skips it (broker/routing/send-marks.ts).
 */
import type { Celeriac } from '../app/app.ts';
import { SEND_MARK, type SendMark } from '../broker/routing/send-marks.ts';
import { appParts } from '../client/app.ts';
import type { JobMeta } from '../features/jobs/store/format/meta.ts';
import { parseTimestamp, type JobStore } from '../features/jobs/store/access/store.ts';
import { setTimeout } from '../util/async/timers.ts';
import { sendAgain } from '../features/jobs/store/resumes/send-again.ts';

/** If a job is still unsent this long after its creation, the process that created it is assumed to have crashed. */
const SENDING_MS = 10_000;

export function withSendMark<Message extends { readonly headers?: object }>(message: Message, mark: SendMark): Message {
  return { ...message, headers: { ...message.headers, [SEND_MARK]: mark } };
}

export class JobSender {
  readonly #app: Celeriac;
  readonly #store: JobStore;
  /** Sends in progress in this process, by job id. */
  readonly #sending = new Map<string, Promise<void>>();
  /** The young jobs whose send has failed in this process. No other process is sending them. */
  readonly #failed = new Set<string>();

  constructor(app: Celeriac, store: JobStore) {
    this.#app = app;
    this.#store = store;
  }

  /**
   * Runs `send` and marks the job as sent. Meanwhile, `ensureSent` for the same job waits for this call, however long
   * it takes, so that it does not send the message a second time.
   */
  async send(id: string, meta: JobMeta, send: (mark: SendMark) => Promise<unknown>): Promise<void> {
    // Every process derives the same mark, because the creator may only be waiting for its reply while another sends.
    const createdMs = parseTimestamp(meta.created_at) ?? 0;
    const mark = { name: `${id}:${createdMs}`, number: 1 };
    const { restarted_from: oldId } = meta;
    // A restart calls its children anew, so those of the old job are revoked first.
    const prepared = typeof oldId === 'string' ? this.#store.revokeChildren(oldId) : Promise.resolve();
    const sending = prepared.then(async () => {
      await send(mark);
      try {
        await this.#store.setRecord(id, { isSent: true });
      } catch (error) {
        this.#app.logger.warn(`Job ${id} was sent, but could not be marked as sent`, { error });
        return;
      }
      // No other process has begun to send so young a job. The other half allows for differences between clocks.
      if (Date.now() - createdMs < SENDING_MS / 2) this.#app[appParts].broker().marks.forget(mark);
    });
    this.#sending.set(id, sending);
    try {
      await sending;
    } catch (error) {
      this.#failed.add(id);
      setTimeout(() => this.#failed.delete(id), SENDING_MS).unref();
      throw error;
    } finally {
      this.#sending.delete(id);
    }
  }

  /**
   * Sends a job's message if the process that created or requeued the job failed or crashed before sending it. Does nothing if the
   * job was already sent, or if another process may still be sending it.
   */
  async ensureSent(id: string): Promise<void> {
    const store = this.#store;
    await this.#sending.get(id)?.catch(() => undefined);
    const { record, meta } = await store.readOne(id);
    if (record?.deadLetter != null) {
      if (Date.now() - (record.requeuedAtMs ?? 0) <= SENDING_MS) return;
      // A dead letter is deleted with its send, so it cannot be sent twice.
      await this.#app.deadLetters.requeue([record.deadLetter]);
      return store.setRecord(id, { deadLetter: '' });
    }
    const createdMs = parseTimestamp(meta?.created_at);
    const isLate = this.#failed.has(id) || (createdMs !== null && Date.now() - createdMs > SENDING_MS);
    if (!isLate || record === null || record.isSent || record.startedAt !== null || record.shelvedAt !== null) return;
    if (meta?.status !== 'pending' && meta?.status !== 'scheduled') return;
    const message = await store.message(id);
    if (message === null) return;
    const eta = record.etaMs === null ? null : new Date(record.etaMs);
    await this.send(id, meta, (mark) => sendAgain(this.#app, id, withSendMark(message, mark), { eta }));
  }
}
