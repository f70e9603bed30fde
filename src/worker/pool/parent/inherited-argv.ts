/**
 * Determines which Node.js options child processes inherit from the worker, such as loaders (tsx), memory limits and
 * conditions.
 */

const SEMI_SPACE = '--max-semi-space-size';
/** Size of V8's young generation in a child. It consists of three semi-spaces. */
export const YOUNG_MEBIBYTES = 6;

/**
 * Matches options that pass an inline script, such as `--eval`. A child must not inherit them, or it would run the
 * script and start another worker recursively.
 */
const INLINE_SCRIPT_OPTION = /^(?:-e|-p|-pe|--eval|--print|--input-type)(=|$)/u;

/**
 * Returns the Node.js options for a child process. Omits `--inspect`, because only one process can listen on the
 * debugger port. Also limits the young generation to 6 MiB instead of Node's 48 MiB, which saves a third of a child's
 * memory without slowing down short tasks.
 */
export function inheritedArgv(execArgv: readonly string[], env: NodeJS.ProcessEnv): string[] {
  const inherited = execArgv.filter(
    (option, at) =>
      !option.startsWith('--inspect') &&
      !INLINE_SCRIPT_OPTION.test(option) &&
      INLINE_SCRIPT_OPTION.exec(execArgv[at - 1] ?? '')?.[1] !== '',
  );
  const given = `${inherited.join(' ')} ${env['NODE_OPTIONS'] ?? ''}`.replaceAll('_', '-');
  return given.includes(SEMI_SPACE) ? inherited : [...inherited, `${SEMI_SPACE}=${YOUNG_MEBIBYTES / 3}`];
}
