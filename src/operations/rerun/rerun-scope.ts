/** Keeps a rerun in the scope of its first run. A message has that scope, but a stored result has no headers. */
import { InputError } from '../../errors.ts';
import { isSameScope, scopeOf, type ScopeConfig } from '../../protocol/scope.ts';
import { withCommand } from '../../util/values/command-advice.ts';

type Headers = Readonly<Record<string, unknown>>;

const NO_CANVAS = 'It is sent from its stored result, which has no chain, chord or callbacks: these will not run.';
const SCOPED_RESULT_NOTE = `${NO_CANVAS} It gets the given scope, but its other custom headers are lost.`;
export const UNSCOPED_RESULT_NOTE = `${NO_CANVAS} Its custom headers are lost too. If one names a tenant, the task runs without it.`;

export function resultNote(given: Headers | undefined): string {
  return given === undefined ? UNSCOPED_RESULT_NOTE : SCOPED_RESULT_NOTE;
}

/** @throws InputError, for which `isMissingScope` is true, unless the operator has given every scope header. */
export function requireScope(config: ScopeConfig, taskId: string, given: Headers = {}): void {
  const names = config.celeriacScopeHeaders;
  const missing = names.filter((name) => !Object.hasOwn(given, name));
  if (missing.length === 0) return;
  const example = JSON.stringify(Object.fromEntries(names.map((name) => [name, '...'])));
  const reason = `only its result is stored, which has no headers. Give its scope (${missing.join(', ')})`;
  throw new InputError(
    `task ${taskId} cannot run again: ${withCommand(reason, `celeriac tasks rerun ${taskId} --scope '${example}'`)}`,
    [{ path: 'scope', message: `must have ${missing.join(', ')}` }],
  );
}

export function isMissingScope({ issues }: InputError): boolean {
  return issues.some(({ path }) => path === 'scope');
}

/** @throws InputError if the operator has given another scope than the task is known to have. */
export function rejectOtherScope(config: ScopeConfig, taskId: string, known: Headers, given?: Headers): void {
  if (given === undefined || isSameScope(config, known, { ...known, ...given })) return;
  const scope = scopeOf(config, known);
  const has = scope === undefined ? 'no scope' : `the scope ${JSON.stringify(scope)}`;
  throw new InputError(`task ${taskId} cannot run again: it has ${has}, and a rerun cannot change that`);
}
