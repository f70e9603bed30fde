/**
 * Sends the same tasks in BullMQ's protocol. addBulk fills a paused queue, and resuming it releases all jobs at once.
 * Completed jobs are kept with their return values, which is BullMQ's default.
 */
import { performance } from 'node:perf_hooks';
import { isDeepStrictEqual } from 'node:util';
import { Queue, QueueEvents } from 'bullmq';

export const QUEUE = 'bench';
const CHUNK = 1000;

export class BullmqWorkload {
  #traffic;
  #connection;
  #queue;
  #events;
  #redis;
  /** BullMQ numbers its jobs, so a job's index in the backlog is its id minus this one. */
  #firstId;
  /** The children of each job in the backlog. They complete in the same queue. */
  #children = 0;

  constructor(server, traffic) {
    this.#traffic = traffic;
    this.#connection = { host: server.host, port: server.directPort, db: 0 };
    this.#queue = new Queue(QUEUE, { connection: this.#connection });
    this.#redis = server.connect(0);
  }

  async reset() {
    await this.#queue.clean(0, 0, 'completed');
  }

  async stage(count, { task, steps, children = 0, concurrency, perSecond } = {}) {
    this.#children = children;
    await this.#queue.pause();
    if (concurrency !== undefined) await this.#queue.setGlobalConcurrency(concurrency);
    if (perSecond !== undefined) await this.#queue.setGlobalRateLimit(perSecond, 1000);
    const name = (steps || children) && task.replace('bench.', '');
    const jobAt = (index) => ({ ...this.#traffic.job(index), ...(name && { name }) });
    for (let at = 0; at < count; at += CHUNK) {
      const length = Math.min(CHUNK, count - at);
      const jobs = await this.#queue.addBulk(Array.from({ length }, (_, offset) => jobAt(at + offset)));
      if (at === 0) this.#firstId = Number(jobs[0].id);
    }
  }

  release() {
    return this.#queue.resume();
  }

  async progress() {
    const [[, completed], [, active], [, waiting]] = await this.#redis
      .pipeline()
      .zcard(`bull:${QUEUE}:completed`)
      .llen(`bull:${QUEUE}:active`)
      .llen(`bull:${QUEUE}:wait`)
      .exec();
    return { completed: Math.floor(completed / (1 + this.#children)), idle: active === 0 && waiting === 0 };
  }

  async verify(count) {
    let right = 0;
    for (let at = 0; at < count * (1 + this.#children); at += CHUNK) {
      const jobs = await this.#queue.getCompleted(at, at + CHUNK - 1);
      right += jobs.filter(
        ({ id, parent, returnvalue }) =>
          !parent && isDeepStrictEqual(returnvalue, this.#traffic.expectedResult(Number(id) - this.#firstId)),
      ).length;
    }
    return right === count ? undefined : `${right} of ${count} results are correct`;
  }

  /** Listens to events only while `use` runs. During a backlog, a listener would add to BullMQ's time in Redis. */
  async #withEvents(use) {
    // An explicit position, since a job may finish before the listener's first read.
    const [latest] = await this.#redis.xrevrange(`bull:${QUEUE}:events`, '+', '-', 'COUNT', 1);
    this.#events = new QueueEvents(QUEUE, { connection: this.#connection, lastEventId: latest?.[0] ?? '0' });
    try {
      await this.#events.waitUntilReady();
      return await use(this.#events);
    } finally {
      await this.#events.close();
    }
  }

  #send(index) {
    const { name, data } = this.#traffic.job(index);
    return this.#queue.add(name, data);
  }

  firstResult(start, milliseconds) {
    return this.#withEvents(async (events) => {
      const job = await this.#send(0);
      start();
      await job.waitUntilFinished(events, milliseconds);
      return performance.now();
    });
  }

  async trips(count, milliseconds) {
    await this.reset();
    return this.#withEvents(async (events) => {
      const end = performance.now() + milliseconds;
      const times = [];
      for (let index = 0; index < count && performance.now() < end; index += 1) {
        const start = performance.now();
        const job = await this.#send(index);
        await job.waitUntilFinished(events, milliseconds);
        times.push(performance.now() - start);
      }
      return times;
    });
  }

  async close() {
    this.#redis.disconnect();
    await Promise.allSettled([this.#queue.close(), this.#events?.close()]);
  }
}
