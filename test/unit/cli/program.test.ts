/** The CLI's help: each --help has an example, and all examples parse. */
import { expect, test } from '@jest/globals';
import type { Command } from 'commander';
import { createProgram } from '../../../src/cli/program.ts';

function commandsBelow(command: Command): Command[] {
  return [command, ...command.commands.flatMap(commandsBelow)];
}

function helpOf(command: Command): string {
  let text = '';
  command.configureOutput({ writeOut: (part) => (text += part) });
  command.outputHelp();
  return text;
}

/** Splits a command line like a shell, ignoring everything after a pipe or a redirection. */
function wordsOf(line: string): string[] {
  const [own = ''] = line.split(/ [|>] /u);
  return [...own.matchAll(/'([^']*)'|(\S+)/gu)].map(([, quoted, bare]) => quoted ?? bare ?? '');
}

const program = await createProgram();
const helps = commandsBelow(program).map((command) => [command.name(), helpOf(command)] as const);

test.each(helps)('%s --help has an example', (_name, help) => {
  expect(help).toMatch(/\nExamples?:\n {2}\$ \S/u);
});

const examples = [
  ...new Set(helps.flatMap(([, help]) => [...help.matchAll(/\$ (celeriac .+)/gu)].map(([, line]) => line ?? ''))),
];

test.each(examples)('the help example parses: %s', async (line) => {
  const understood: string[] = [];
  const own = await createProgram();
  for (const command of commandsBelow(own)) {
    command.exitOverride((error) => {
      throw error;
    });
    if (command.commands.length === 0) command.action(() => void understood.push(command.name()));
  }
  await own.parseAsync(wordsOf(line).slice(1), { from: 'user' });
  expect(understood).toHaveLength(1);
});

test('the CLI trims whitespace around task names and ids', async () => {
  const own = await createProgram();
  const given: unknown[] = [];
  for (const command of commandsBelow(own)) {
    if (['call', 'forget'].includes(command.name())) command.action((first) => void given.push(first));
  }
  await own.parseAsync(['call', ' tasks.add '], { from: 'user' });
  await own.parseAsync(['jobs', 'forget', 'a ', ' b'], { from: 'user' });
  expect(given).toEqual(['tasks.add', ['a', 'b']]);
});
