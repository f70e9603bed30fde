/**
 * Refuses a call that would share a cached result, a unique key, a debounce or a batch, if its scope may have been lost.
 * A callback of an upload parser runs outside `withScope`, and the calls of all tenants would then look the same.
 */
import { nested } from '../canvas/nesting.ts';
import { Signature } from '../canvas/signature.ts';
import { IllegalStateError } from '../errors.ts';
import { hasScopeHeader, type ScopeConfig } from '../protocol/scope.ts';
import { isObjectNotArray, objectOrEmpty } from '../util/values/objects.ts';

type Fields = Readonly<Record<string, unknown>>;

/** Returns a word such as `cached` if the calls of this task share something, and otherwise undefined. */
export type SharingOf = (taskName: string) => string | undefined;

/**
 * Checks a message that is sent outside any scope or task, and the tasks that will inherit its headers.
 * @param followers - its callbacks, errbacks, chain and chord
 * @throws IllegalStateError
 */
export function requireScope(
  config: ScopeConfig,
  sharingOf: SharingOf,
  headers: Fields,
  followers: readonly unknown[],
): void {
  // A beat sends each entry with the headers that it was given.
  if (headers['celery_beat_task'] === true) return;
  const check = (taskName: unknown, own: unknown, next: readonly unknown[]): void => {
    if (hasScopeHeader(config, objectOrEmpty(own))) return;
    const sharing = sharingOf(String(taskName));
    if (sharing !== undefined) throw scopeError(config, String(taskName), sharing);
    for (const signature of next.flat().filter(isObjectNotArray).map(wireForm)) {
      const { headers: given, link, link_error: linkError } = objectOrEmpty(signature['options']);
      const { tasks, header, body } = objectOrEmpty(signature['subtask_type'] && signature['kwargs']);
      nested(() => check(signature['task'], given, [link, linkError, tasks, header, body]));
    }
  };
  check(headers['task'], headers, followers);
}

function scopeError({ celeriacScopeHeaders: [name] }: ScopeConfig, taskName: string, sharing: string): Error {
  return new IllegalStateError(
    `task "${taskName}" is ${sharing}, and is sent outside any scope, so tenants could share its calls. ` +
      `Send it within app.withScope(), with { ${JSON.stringify(name)}: null } if it belongs to no tenant. ` +
      'If you do, a callback has lost the async context, as after an upload parser: bind it with AsyncResource.bind()',
  );
}

function wireForm(signature: Fields): Fields {
  return signature instanceof Signature ? signature.toJSON() : signature;
}
