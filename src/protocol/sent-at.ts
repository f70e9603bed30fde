/**
 * Header that records when a client sent a task with the `unique` option, which drops duplicate calls. Its value is a
 * string with Unix seconds from the Redis server's clock.
 */
export const SENT_AT = 'celeriac_sent_at';

const STAMP = new RegExp(`("${SENT_AT}": ?)"[\\d.]+"`, 'u');

/**
 * Sets the `celeriac_sent_at` header to null, for a stored message that is sent again. The check for duplicates of a
 * `unique` task then uses the time at which a worker receives it. All other bytes stay unchanged.
 */
export function withoutSentAt(message: Buffer): Buffer {
  if (!message.includes(SENT_AT)) return message;
  return Buffer.from(message.toString('latin1').replace(STAMP, '$1null'), 'latin1');
}
