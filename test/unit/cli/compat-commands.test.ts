/** docs/reference/compat.md documents every command and Celery's options, and commands.md all options. */
import { describe, expect, test } from '@jest/globals';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { createProgram } from '../../../src/cli/program.ts';

type Command = Awaited<ReturnType<typeof createProgram>>;
const program = await createProgram();

const read = (page: string): string =>
  readFileSync(join(import.meta.dirname, '..', '..', '..', 'docs', 'reference', page), 'utf8');
const [compat, reference] = [read('compat.md'), read('commands.md')];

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

  test("lists only options of Celery that exist, and leaves each of celeriac's to the reference of commands", () => {
    const given = new Map(optionsOf(program));
    const told = rowsBelow('### Options of the other commands').flatMap(([names = '', ...options]) =>
      (names === '(global)' ? [names] : quoted(names)).flatMap((name) =>
        options.flatMap(quoted).map((option) => [name, option] as const),
      ),
    );
    expect(told.length).toBeGreaterThan(50);
    expect(told.filter(([name, option]) => given.get(name)?.includes(option) !== true)).toEqual([]);
    const sections = reference.split(/^#+ /m);
    const undocumented = [...given].flatMap(([name, options]) => {
      if (name === 'worker') return []; // docs.test.ts checks its own table
      const title = name === '(global)' ? 'Global options\n' : `celeriac ${name}\n`;
      const section = sections.find((text) => text.startsWith(title)) ?? '';
      return options.filter((option) => !section.includes(option)).map((option) => `${name} ${option}`);
    });
    expect(undocumented).toEqual([]);
  });
});
