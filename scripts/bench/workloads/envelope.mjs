/**
 * Builds `add(x, y)` messages from a template of what Celery 5.6.3 sends (protocol 2, JSON, base64 body).
 * See as_task_v2 in celery/app/amqp.py, and kombu/transport/redis.py.
 */

export const TASK = 'bench.add';
export const QUEUE = 'celery';
export const RESULT_PREFIX = 'celery-task-meta-';

const EMBED = '{"callbacks": null, "errbacks": null, "chain": null, "chord": null}';

/** The first argument of task `index`. It has seven digits, so all messages have the same length. */
export const firstArgument = (index) => 1_000_000 + index;

/**
 * Returns an id in UUID format that encodes the batch and the index.
 * @param {number} batch @param {number} index
 */
export function taskId(batch, index) {
  return `${batch.toString(16).padStart(8, '0')}-0000-4000-8000-${index.toString().padStart(12, '0')}`;
}

/** Returns a delivery tag that is unique to the task and differs from its id. */
export const deliveryTag = (batch, index) => taskId(batch, index).replace('-0000-', '-1000-');

const ID_FIELD = '"id": "';

/** Finds the task id in a message without parsing it. The body is base64, so the first match is the header. */
export function findTaskId(message) {
  const start = message.indexOf(ID_FIELD) + ID_FIELD.length;
  return message.slice(start, start + 36);
}

/** Returns the index that a task id encodes. */
export const indexOf = (id) => Number(id.slice(-12));

/**
 * Returns one envelope, ready for LPUSH.
 * @param {number} batch @param {number} index
 * @param {{ task?: string, eta?: string | null, keys?: number, text?: string, priority?: number }} [kind]
 *   `eta` is in ISO format, `keys` is the number of keys to cycle through, and `text` is an extra argument
 */
export function envelope(batch, index, { task = TASK, eta = null, keys, text, priority = 0 } = {}) {
  const id = taskId(batch, index);
  const tag = deliveryTag(batch, index);
  const kwargs = keys === undefined ? '{}' : `{"key": ${firstArgument(index % keys)}}`;
  const further = text === undefined ? '' : `, ${JSON.stringify(text)}`;
  const body = Buffer.from(`[[${firstArgument(index)}, 1${further}], ${kwargs}, ${EMBED}]`).toString('base64');
  return (
    `{"body": "${body}", "content-encoding": "utf-8", "content-type": "application/json", ` +
    `"headers": {"lang": "py", "task": "${task}", "id": "${id}", "shadow": null, "eta": ${JSON.stringify(eta)}, "expires": null, ` +
    `"group": null, "group_index": null, "retries": 0, "timelimit": [null, null], "root_id": "${id}", ` +
    `"parent_id": null, "argsrepr": "(${firstArgument(index)}, 1)", "kwargsrepr": "{}", "origin": "gen4242@bench", ` +
    `"ignore_result": false, "replaced_task_nesting": 0, "stamped_headers": null, "stamps": {}}, ` +
    `"properties": {"correlation_id": "${id}", "reply_to": "f086f571-2deb-368a-a27a-a57e6a5d8790", ` +
    `"delivery_mode": 2, "delivery_info": {"exchange": "", "routing_key": "${QUEUE}"}, "priority": ${priority}, ` +
    `"body_encoding": "base64", "delivery_tag": "${tag}"}}`
  );
}
