/**
 * Streams a job's changes as server-sent events. Each change is a `job` event with the job as its data. The stream
 * closes when the job, and any job that continues it, has finished.
 */
import { once } from 'node:events';
import type { Request, Response } from 'express';
import { setInterval, setTimeout } from '../../util/async/timers.ts';
import { isOver, type Job } from '../job.ts';
import type { JobManager } from '../manager.ts';
import { JobDocument } from './documents.ts';
import { outgoingText } from './exit.ts';
import { toJson } from './schemas.ts';

/** Interval of the keep-alive comments that stop proxies from closing an idle stream. */
const KEEP_ALIVE_MS = 15_000;
/** A client that reads nothing for this long is disconnected, because its unsent events are buffered in memory. */
const DRAIN_TIMEOUT_MS = 30_000;
/**
 * Suffix of the final event's id. An `EventSource` reconnects when a stream closes and sends this id in
 * `Last-Event-ID`, which shows that it has already received the final state.
 */
const FINAL_SUFFIX = '-ended';

export class JobStreams {
  readonly #manager: JobManager;
  readonly #open = new Set<AbortController>();

  constructor(manager: JobManager) {
    this.#manager = manager;
  }

  /** Closes all streams. Clients can then reconnect to another manager, or to this one after its restart. */
  close(): void {
    for (const closed of this.#open) closed.abort();
  }

  async stream(job: Job, request: Request, response: Response): Promise<void> {
    if (isOver(job) && request.get('last-event-id')?.endsWith(FINAL_SUFFIX) === true) {
      // The client has already received the job's final state, and is here only because a browser's `EventSource`
      // reconnects whenever a stream ends. Status 204 tells it to stop.
      response.status(204).end();
      return;
    }
    response.writeHead(200, {
      'Content-Type': 'text/event-stream; charset=utf-8',
      'Cache-Control': 'no-cache, no-transform',
      'X-Accel-Buffering': 'no',
    });
    // If the client has disconnected while its job was read, no `close` event will end the stream.
    if (request.method === 'HEAD' || response.destroyed) {
      response.end();
      return;
    }
    const closed = new AbortController();
    this.#open.add(closed);
    response.on('close', () => closed.abort());
    const comments = setInterval(() => {
      if (!response.writableNeedDrain) response.write(': still here\n\n');
    }, KEEP_ALIVE_MS);
    try {
      await this.#writeEvents(job.jobId, response, closed.signal);
    } finally {
      clearInterval(comments);
      this.#open.delete(closed);
      response.end();
    }
  }

  async #writeEvents(id: string, response: Response, closed: AbortSignal): Promise<void> {
    let number = 0;
    for await (const job of this.#manager.events(id, { signal: closed })) {
      if (closed.aborted) return;
      number += 1;
      const eventId = `${number}${isOver(job) ? FINAL_SUFFIX : ''}`;
      const data = outgoingText(response.req, toJson(job), JobDocument);
      if (!response.write(`id: ${eventId}\nevent: job\ndata: ${data}\n\n`)) await waitForDrain(response, closed);
    }
  }
}

/**
 * Resolves when the response has drained or the client has disconnected. Destroys the connection if that takes too
 * long.
 */
async function waitForDrain(response: Response, closed: AbortSignal): Promise<void> {
  const timer = setTimeout(() => response.destroy(), DRAIN_TIMEOUT_MS);
  await once(response, 'drain', { signal: closed }).catch(() => undefined);
  clearTimeout(timer);
}
