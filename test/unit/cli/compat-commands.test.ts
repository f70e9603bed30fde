/** docs/reference/compat.md documents every command and option. The options of `worker` have their own table. */
import { describe, expect, test } from '@jest/globals';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { createProgram } from '../../../src/cli/program.ts';

type Command = Awaited<ReturnType<typeof createProgram>>;
const program = await createProgram();

const compat = readFileSync(join(import.meta.dirname, '..', '..', '..', 'docs', 'reference', 'compat.md'), 'utf8');

/** The cells of the table below a heading, a list for each row. */
function rowsBelow(heading: string): string[][] {
  const [, section = ''] = compat.split(`${heading}\n`);
  const [table = ''] = section.split(/\n#/);
  return table
    .split('\n')
    .filter((line) => line.startsWith('| ') && !line.startsWith('| ---'))
    .slice(1)
    .map((line) => line.slice(2, -1).split(' | '));
}

const quoted = (text = ''): string[] => [...text.matchAll(/`([^`]+)`/g)].map(([, name = '']) => name);

/** Returns the full name and the options of each command. */
function optionsOf(command: Command, words: readonly string[] = []): [name: string, options: string[]][] {
  const own: [string, string[]] = [words.join(' ') || '(global)', command.options.map(({ long }) => String(long))];
  return [own, ...command.commands.flatMap((child) => optionsOf(child, [...words, child.name()]))];
}

describe('docs/reference/compat.md', () => {
  test('documents every command', () => {
    const told = rowsBelow('## Command line').flatMap(([names]) => quoted(names).map((name) => name.split(' ')[0]));
    const commands = program.commands.map((command) => command.name());
    expect(commands.length).toBeGreaterThan(15);
    expect(commands.filter((name) => !told.includes(name))).toEqual([]);
  });

  test('documents exactly the options that each command has', () => {
    const told = new Map<string, string[]>();
    for (const [names = '', ...options] of rowsBelow('### Options of the other commands')) {
      const of = names === '(global)' ? [names] : quoted(names);
      for (const name of of) told.set(name, [...(told.get(name) ?? []), ...options.flatMap(quoted)].toSorted());
    }
    const given = optionsOf(program).filter(([name, options]) => name !== 'worker' && options.length > 0);
    expect(Object.fromEntries(told)).toEqual(
      Object.fromEntries(given.map(([name, options]) => [name, options.toSorted()])),
    );
  });
});
