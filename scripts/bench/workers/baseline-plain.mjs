/**
 * The baseline in plain commands: the cost of Redis and its client when a worker sends only what the protocol requires.
 * Per task: RPOP; MULTI ZADD HSET EXEC (hold); MULTI ZREM HDEL EXEC (early ack, Celery's default); GET of the result
 * key; MULTI SETEX PUBLISH EXEC. It decodes nothing: the task id is found by a substring search, and the result is a
 * constant. Each slot runs its steps in sequence, as a worker must, and all commands of one turn of the event loop share
 * a pipeline. Arguments: host, port, number of slots.
 */
import { Redis } from 'ioredis';
import { QUEUE, RESULT_PREFIX, findTaskId } from '../workloads/envelope.mjs';

const [host, port, slots] = process.argv.slice(2);
const connect = (db) => new Redis({ host, port: Number(port), db, maxRetriesPerRequest: null });

const metaOf = (id) =>
  `{"status": "SUCCESS", "result": 1000001, "traceback": null, "children": [], ` +
  `"date_done": "2026-11-21T23:48:19.582280+00:00", "task_id": "${id}"}`;

/** Collects the commands of one turn of the event loop into one pipeline. */
class Turn {
  #redis;
  #pipeline;
  #length = 0;
  #waiters = [];
  #flush = () => {
    const pipeline = this.#pipeline;
    const waiters = this.#waiters;
    this.#pipeline = undefined;
    this.#waiters = [];
    this.#length = 0;
    pipeline.exec((error, replies) => {
      if (error) throw error;
      for (const [index, resolve] of waiters) {
        const [failure, value] = replies[index];
        if (failure) throw failure;
        resolve(value);
      }
    });
  };

  constructor(redis) {
    this.#redis = redis;
  }

  /** Resolves with the last command's reply, which for a transaction is that of EXEC. */
  send(commands) {
    if (this.#pipeline === undefined) {
      this.#pipeline = this.#redis.pipeline();
      setImmediate(this.#flush);
    }
    for (const [name, ...args] of commands) this.#pipeline[name](...args);
    this.#length += commands.length;
    const index = this.#length - 1;
    return new Promise((resolve) => this.#waiters.push([index, resolve]));
  }
}

const broker = new Turn(connect(0));
const backend = new Turn(connect(1));
const blocking = connect(0);

const sleepers = [];
let blocked = false;
/** Runs one blocking pop for all idle slots, as a worker does. The slot that has waited longest gets the message. */
async function wakeSleepers() {
  blocked = true;
  while (sleepers.length > 0) {
    const reply = await blocking.brpop(QUEUE, 1);
    if (reply !== null) sleepers.shift()(reply[1]);
  }
  blocked = false;
}
function sleep() {
  return new Promise((resolve) => {
    sleepers.push(resolve);
    if (!blocked) void wakeSleepers();
  });
}

let tags = 0;
async function slot() {
  for (;;) {
    const message = (await broker.send([['rpop', QUEUE]])) ?? (await sleep());
    const id = findTaskId(message);
    const tag = `baseline-${(tags += 1)}`;
    await broker.send([
      ['multi'],
      ['zadd', 'unacked_index', Date.now() / 1000, tag],
      ['hset', 'unacked', tag, `[${message}, "", "${QUEUE}"]`],
      ['exec'],
    ]);
    const acked = broker.send([['multi'], ['zrem', 'unacked_index', tag], ['hdel', 'unacked', tag], ['exec']]);
    const key = RESULT_PREFIX + id;
    await backend.send([['get', key]]);
    const meta = metaOf(id);
    await backend.send([['multi'], ['setex', key, 86400, meta], ['publish', key, meta], ['exec']]);
    await acked;
  }
}

for (let started = 0; started < Number(slots); started += 1) void slot();
