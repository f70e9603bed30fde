/** Propagates the headers listed in `celeriac_passed_headers` from the current task to the tasks that it sends. */
import type { Config } from '../../config/config.ts';
import { findCurrentTask } from './context.ts';

type Headers = Readonly<Record<string, unknown>>;

/**
 * Adds the propagated headers to a call's own headers, which take precedence. Returns `given` itself if there is
 * nothing to add.
 */
export function withPassedHeaders<Given extends Headers | undefined>(config: Config, given: Given): Given | Headers {
  const names = [...config.celeriacPassedHeaders, ...config.celeriacScopeHeaders];
  const received = names.length === 0 ? undefined : findCurrentTask()?.request.headers;
  if (received === undefined) return given;
  const passed = names.filter((name) => Object.hasOwn(received, name) && given?.[name] === undefined);
  return passed.length === 0
    ? given
    : { ...given, ...Object.fromEntries(passed.map((name) => [name, received[name]])) };
}
