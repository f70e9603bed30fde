/**
 * The baseline in scripts. It changes the same keys as the plain baseline, but in batches: one script takes and holds
 * messages, a second acks them, and a third stores and publishes their results. It decodes nothing.
 * Arguments: host, port, batch size.
 */
import { Redis } from 'ioredis';
import { QUEUE, RESULT_PREFIX, findTaskId } from '../workloads/envelope.mjs';

const [host, port, batch] = process.argv.slice(2);

const scripts = {
  // KEYS queue, unacked, unacked_index; ARGV count, time, tag prefix; returns the messages.
  takeAndHold: {
    numberOfKeys: 3,
    lua: `local messages = redis.call('RPOP', KEYS[1], ARGV[1])
          if not messages then return {} end
          for at, message in ipairs(messages) do
            local tag = ARGV[3] .. at
            redis.call('ZADD', KEYS[3], ARGV[2], tag)
            redis.call('HSET', KEYS[2], tag, '[' .. message .. ', "", "' .. KEYS[1] .. '"]')
          end
          return messages`,
  },
  // KEYS unacked, unacked_index; ARGV count, tag prefix.
  ack: {
    numberOfKeys: 2,
    lua: `for at = 1, tonumber(ARGV[1]) do
            redis.call('ZREM', KEYS[2], ARGV[2] .. at)
            redis.call('HDEL', KEYS[1], ARGV[2] .. at)
          end`,
  },
  // KEYS the results' keys; ARGV their values; a stored SUCCESS is not overwritten.
  store: {
    lua: `for at, key in ipairs(KEYS) do
            local stored = redis.call('GET', key)
            if not stored or not string.find(stored, '"status": "SUCCESS"', 1, true) then
              redis.call('SETEX', key, 86400, ARGV[at])
              redis.call('PUBLISH', key, ARGV[at])
            end
          end`,
  },
};
const connect = (db) => new Redis({ host, port: Number(port), db, maxRetriesPerRequest: null, scripts });

const broker = connect(0);
const backend = connect(1);
const blocking = connect(0);

const metaOf = (id) =>
  `{"status": "SUCCESS", "result": 1000001, "traceback": null, "children": [], ` +
  `"date_done": "2026-11-21T23:48:19.582280+00:00", "task_id": "${id}"}`;

let calls = 0;
async function take() {
  const prefix = `baseline-${(calls += 1)}-`;
  const messages = await broker.takeAndHold(QUEUE, 'unacked', 'unacked_index', batch, Date.now() / 1000, prefix);
  return { prefix, messages };
}

async function settle({ prefix, messages }) {
  const ids = messages.map(findTaskId);
  await Promise.all([
    broker.ack('unacked', 'unacked_index', messages.length, prefix),
    backend.store(ids.length, ...ids.map((id) => RESULT_PREFIX + id), ...ids.map(metaOf)),
  ]);
}

for (;;) {
  let taken = await take();
  while (taken.messages.length > 0) {
    // Fetch the next batch while this one is settled.
    [taken] = await Promise.all([take(), settle(taken)]);
  }
  const woken = await blocking.brpop(QUEUE, 1);
  if (woken !== null) {
    const prefix = `baseline-${(calls += 1)}-`;
    await broker
      .multi()
      .zadd('unacked_index', Date.now() / 1000, `${prefix}1`)
      .hset('unacked', `${prefix}1`, `[${woken[1]}, "", "${QUEUE}"]`)
      .exec();
    await settle({ prefix, messages: [woken[1]] });
  }
}
