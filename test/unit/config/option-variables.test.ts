/** The environment variable of a command line option is not reported as a mistyped setting. */
import { expect, test } from '@jest/globals';
import { createProgram } from '../../../src/cli/program.ts';
import { envVariableNames } from '../../../src/cli/base/variables.ts';
import { resolveConfig } from '../../../src/config/config.ts';

type Command = Awaited<ReturnType<typeof createProgram>>;

function variablesBelow(command: Command): string[] {
  const own = command.options.flatMap((option) => envVariableNames(command, option));
  return [...own, ...command.commands.flatMap(variablesBelow)];
}

test('the environment variables of command line options cause no warning', async () => {
  const variables = variablesBelow(await createProgram());
  expect(variables.length).toBeGreaterThan(100);
  const warnings = variables.flatMap((variable) => {
    try {
      return resolveConfig({ env: { [variable]: '1' } }).warnings;
    } catch {
      // The variable is also a setting, for which 1 is invalid.
      return [];
    }
  });
  expect(warnings).toEqual([]);
});
