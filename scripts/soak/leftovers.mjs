/**
 * Finds leaked data in a broker's database: keys that lack a TTL but should have one, and the bindings and records of
 * dead members. Call it only while no task or remote control request is in progress.
 */

/** Keys that may be permanent (see docs/contributing/stored-data.md). Bindings are checked individually. */
const LASTING =
  /^(?:_kombu\.binding(?:\.|_permanent\.|_deadlines$)|celeriac:quarantine$|celeriac:(?:members$|expiry$|python-queues$|revoke(?:-checks|-log|d-messages)$|failed(?:-index)?$|consumers:))/u;
/** Keys that exist until their member leaves or is recovered. */
const OF_MEMBER = /^celeriac:(?:member|held):(.+)$/u;
const MAILBOX = '.celery.pidbox';

/**
 * @param {{ send: (...words: (string | number)[]) => Promise<unknown>, alive: ReadonlySet<string> }} options `alive`: the node
 *   names of living workers
 * @returns {Promise<string[]>}
 */
export async function findLeftovers({ send, alive }) {
  const keys = /** @type {string[]} */ (await send('KEYS', '*'));
  const members = /** @type {string[]} */ (await send('ZRANGE', 'celeriac:members', 0, -1));
  const [now] = /** @type {string[]} */ (await send('TIME'));
  const dead = /** @type {string[]} */ (await send('ZRANGEBYSCORE', 'celeriac:members', '-inf', String(now)));
  // Keys that workers delete when they are due.
  const listed = /** @type {string[]} */ (await send('ZRANGE', 'celeriac:expiry', 0, -1));
  const found = dead.map((instance) => `celeriac:members: ${instance}`);
  for (const key of keys) {
    const [, instance] = OF_MEMBER.exec(key) ?? [];
    const isLasting = instance === undefined ? LASTING.test(key) : members.includes(instance);
    if (!isLasting && !listed.includes(key) && (await send('TTL', key)) === -1) found.push(key);
    if (key.startsWith('celeriac:consumers:')) {
      const consumers = /** @type {string[]} */ (await send('ZRANGE', key, 0, -1));
      found.push(...consumers.filter((each) => !members.includes(each)).map((each) => `${key}: ${each}`));
    }
    if (!key.startsWith('_kombu.binding.') || !key.endsWith('.pidbox')) continue;
    for (const member of /** @type {string[]} */ (await send('SMEMBERS', key))) {
      const queue = member.split('\x06\x16').at(-1) ?? '';
      if (!queue.endsWith(MAILBOX) || !alive.has(queue.slice(0, -MAILBOX.length))) found.push(`${key}: ${queue}`);
    }
  }
  return found;
}
