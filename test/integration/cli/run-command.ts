/** Runs a command in the test's process, which is much faster than starting one. */
import { jest } from '@jest/globals';
import { CommandError } from '../../../src/cli/base/exit-codes.ts';
import { createProgram } from '../../../src/cli/program.ts';

export interface CommandOutcome {
  code: number;
  stdout: string;
  stderr: string;
}

/** `url` is both the broker and the result backend. Calls must not overlap, because they capture the process's output. */
export async function runCommand(url: string, ...args: string[]): Promise<CommandOutcome> {
  const outcome = { code: 0, stdout: '', stderr: '' };
  const spies = [
    ...(['stdout', 'stderr'] as const).map((name) =>
      jest.spyOn(process[name], 'write').mockImplementation((text) => {
        outcome[name] += String(text);
        return true;
      }),
    ),
    jest.spyOn(process, 'exit').mockImplementation((code) => {
      throw new CommandError(Number(code), '');
    }),
  ];
  try {
    await (await createProgram()).parseAsync(['-b', url, '--result-backend', url, ...args], { from: 'user' });
    outcome.code = Number(process.exitCode ?? 0);
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    outcome.code = error.exitCode;
    outcome.stderr += error.message;
  } finally {
    process.exitCode = 0;
    for (const spy of spies) spy.mockRestore();
  }
  return outcome;
}
