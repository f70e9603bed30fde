/** Masks the keys of limits and unique tasks that are read from a secret argument, as with `by: 'apiKey'`. */
import { createHmac, randomBytes } from 'node:crypto';
import type { Config } from '../../config/config.ts';
import { STARS } from '../../util/values/masked-text.ts';
import { isSecretName } from '../../util/values/secret-names.ts';
import type { KeyMask } from '../../features/admission/limits/limit-config.ts';
import type { TaskDefinition } from '../../tasks/task.ts';
import { isObjectNotArray } from '../../util/values/objects.ts';

/** Random, because a digest with a key that can be guessed would let its readers test guesses of the secret. */
const DIGEST_KEY = randomBytes(32);

/** The digest tells keys apart, and lets a link name one. It is valid only in this process. */
const digestOf = (key: string): string => createHmac('sha256', DIGEST_KEY).update(key).digest('hex').slice(0, 8);

/**
 * Returns the mask for this app's limits. It knows them by the names in reports: that of the limit, `queue/<queue>`,
 * `turns/<queue>` or `unique/<task>`.
 */
export function keyMaskOf(config: Config, tasks: Iterable<TaskDefinition>): KeyMask {
  const secret = new Set<string>();
  const add = (name: string, by: unknown): void => {
    const parts = [by].flat().flatMap((path) => (typeof path === 'string' ? path.split(/[.:]/u) : []));
    if (parts.some((part) => isSecretName(part, config.celeriacSecretNames))) secret.add(name);
  };
  for (const { name, options } of tasks) {
    add(options.limits?.name ?? name, options.limits?.by);
    add(`unique/${name}`, [options.unique?.by, config.celeriacScopeHeaders].flat());
  }
  for (const [queue, options] of Object.entries(config.celeriacQueueLimits)) {
    if (!isObjectNotArray(options)) continue;
    add(`queue/${queue}`, options['by']);
    add(`turns/${queue}`, options['fairBy']);
  }
  return (name, key) => (secret.has(name) && key !== '*' ? STARS + digestOf(key) : key);
}
