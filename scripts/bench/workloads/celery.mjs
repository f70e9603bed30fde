/**
 * Fills the queue and checks the results for every contender that uses Celery's protocol.
 *
 * A backlog is pushed to a staging list, which is then renamed to the queue, so the idle worker sees all of it at once.
 * No client subscribes to results while a backlog drains.
 */
import { performance } from 'node:perf_hooks';
import { isDeepStrictEqual } from 'node:util';
import { add } from '../traffic/add.mjs';
import { within } from '../until.mjs';
import { QUEUE, RESULT_PREFIX, indexOf, taskId } from './envelope.mjs';

const STAGED = 'bench:staged';
const CHUNK = 200;

export class CeleryWorkload {
  #traffic;
  #broker;
  #backend;
  #subscriber;
  #waiting = new Map();
  #batch = 0;

  constructor(server, traffic = add) {
    this.#traffic = traffic;
    this.#broker = server.connect(0);
    this.#backend = server.connect(1);
    this.#subscriber = server.connect(0);
    this.#subscriber.on('pmessage', (_pattern, channel, meta) => {
      const waiter = this.#waiting.get(channel);
      if (waiter === undefined || !/"status":\s*"SUCCESS"/.test(meta)) return;
      this.#waiting.delete(channel);
      waiter(performance.now());
    });
  }

  /** Deletes the results of the previous batch and starts a new one. */
  async reset() {
    this.#batch += 1;
    await this.#backend.flushdb('SYNC');
  }

  /** Stages `count` tasks, optionally of a given kind, where no worker can see them. */
  async stage(count, kind) {
    for (let start = 0; start < count; start += CHUNK * 10) {
      const pipeline = this.#broker.pipeline();
      for (let at = start; at < Math.min(start + CHUNK * 10, count); at += CHUNK) {
        const length = Math.min(CHUNK, count - at);
        pipeline.lpush(
          STAGED,
          ...Array.from({ length }, (_, offset) => this.#traffic.envelope(this.#batch, at + offset, kind)),
        );
      }
      await pipeline.exec();
    }
  }

  /** Moves all staged tasks to the queue at once. */
  release() {
    return this.#broker.rename(STAGED, QUEUE);
  }

  countCompleted(backend) {
    return backend.dbsize();
  }

  /** Returns the numbers of results and of queued messages, and whether no message is still queued or held. */
  async progress() {
    const [results, [[, queued], [, held]]] = await Promise.all([
      this.countCompleted(this.#backend),
      this.#broker.pipeline().llen(QUEUE).hlen('unacked').exec(),
    ]);
    return { completed: results, queued, idle: queued === 0 && held === 0 };
  }

  /**
   * Compares every stored result with the expected value.
   * @returns {Promise<string | undefined>} a description of the mismatch, if any
   */
  async verify(count, { resultsAreReal }) {
    let right = 0;
    let cursor = '0';
    do {
      const [next, keys] = await this.#backend.scan(cursor, 'MATCH', `${RESULT_PREFIX}*`, 'COUNT', 1000);
      cursor = next;
      const metas = keys.length === 0 ? [] : await this.#backend.mget(keys);
      metas.forEach((meta, at) => {
        const { status, result, task_id: id } = JSON.parse(meta ?? '{}');
        if (status !== 'SUCCESS' || id === undefined || keys[at] !== RESULT_PREFIX + id) return;
        if (!resultsAreReal || isDeepStrictEqual(result, this.#traffic.expectedResult(indexOf(id)))) right += 1;
      });
    } while (cursor !== '0');
    return right === count ? undefined : `${right} of ${count} results are correct`;
  }

  /** Queues one task, and resolves with the time when its result was published. Requires a subscription. */
  async #answerTo(index, milliseconds) {
    const channel = RESULT_PREFIX + taskId(this.#batch, index);
    const answered = new Promise((resolve) => this.#waiting.set(channel, resolve));
    await this.#broker.lpush(QUEUE, this.#traffic.envelope(this.#batch, index));
    return within(answered, { what: 'a result', milliseconds }).finally(() => this.#waiting.delete(channel));
  }

  /** Queues a task, calls `start` to start the worker, and resolves with the time of the result. */
  async firstResult(start, milliseconds) {
    await this.reset();
    await this.#subscriber.psubscribe(`${RESULT_PREFIX}*`);
    const answered = this.#answerTo(0, milliseconds);
    answered.catch(() => undefined);
    start();
    const at = await answered;
    await this.#subscriber.punsubscribe();
    return at;
  }

  /** Sends tasks one at a time to an idle worker, and returns the milliseconds from publish to result. */
  async trips(count, milliseconds) {
    await this.reset();
    await this.#subscriber.psubscribe(`${RESULT_PREFIX}*`);
    const end = performance.now() + milliseconds;
    const times = [];
    for (let index = 0; index < count && performance.now() < end; index += 1) {
      const start = performance.now();
      times.push((await this.#answerTo(index, milliseconds)) - start);
    }
    await this.#subscriber.punsubscribe();
    return times;
  }

  close() {
    for (const connection of [this.#broker, this.#backend, this.#subscriber]) connection.disconnect();
  }
}
