/** docs/reference/commands.md, made from the definitions that `celeriac --help` prints. */
import type { Command } from 'commander';
import { createProgram } from '../../src/cli/program.ts';

const HEAD = `# Commands

<!-- Made by \`npm run docs\` from src/cli: change it there. -->

After you [install celeriac](../start/getting-started.md), \`celeriac COMMAND --help\` prints the same text. [Compatibility](compat.md) says where a command differs from Celery's.
`;

export async function commandsDocument(): Promise<string> {
  const program = await createProgram();
  const index = table(
    ['command', 'purpose'],
    visibleIn(program).map((command) => [
      `[\`${command.name()}\`](#celeriac-${command.name()})`,
      prose(command.description()),
    ]),
  );
  return `${[HEAD.trimEnd(), ...index, '## Global options', ...detailsOf(program), ...visibleIn(program).flatMap((command) => sectionOf(command, 2))].join('\n\n')}\n`;
}

const visibleIn = (parent: Command): Command[] =>
  parent
    .createHelp()
    .visibleCommands(parent)
    .filter((command) => command.name() !== 'help');

const pathOf = (command: Command): string =>
  command.parent === null ? command.name() : `${pathOf(command.parent)} ${command.name()}`;

function sectionOf(command: Command, level: number): string[] {
  return [
    `${'#'.repeat(level)} ${pathOf(command)}`,
    prose(command.description()),
    ...detailsOf(command),
    ...visibleIn(command).flatMap((child) => sectionOf(child, level + 1)),
  ];
}

function detailsOf(command: Command): string[] {
  const help = command.createHelp();
  const rows = [
    ...help
      .visibleArguments(command)
      .map((argument) => [help.argumentTerm(argument), help.argumentDescription(argument)]),
    ...help
      .visibleOptions(command)
      .filter(({ long }) => long !== '--help')
      .map((option) => [help.optionTerm(option), help.optionDescription(option)]),
  ].map(([term = '', meaning = '']) => [`\`${term}\``, prose(meaning)]);
  return [
    `Usage: \`${pathOf(command)} ${command.usage()}\``,
    ...table(['argument or option', 'meaning'], rows),
    ...textAfterHelp(command),
  ];
}

/** Returns the notes and examples that a command prints after its options, as Markdown blocks. */
function textAfterHelp(command: Command): string[] {
  let output = '';
  command.configureOutput({ writeOut: (text) => void (output += text) }).outputHelp();
  const blocks = output.slice(command.helpInformation().length).trim().split('\n\n').filter(Boolean);
  return blocks.map((block) => {
    if (/^Examples?:\n/u.test(block))
      return `\`\`\`sh\n${block.replace(/^.*\n/u, '').replaceAll(/^ {2}(?:\$ )?/gmu, '')}\n\`\`\``;
    return /^ /mu.test(block) ? `\`\`\`\n${block}\n\`\`\`` : prose(block);
  });
}

function table(titles: readonly string[], rows: readonly (readonly string[])[]): string[] {
  if (rows.length === 0) return [];
  const line = (cells: readonly string[]): string =>
    `| ${cells.map((cell) => cell.replaceAll('|', '\\|').replaceAll('\n', ' ')).join(' | ')} |`;
  return [[titles, titles.map(() => '---'), ...rows].map(line).join('\n')];
}

/** Escapes the characters of a help text that Markdown would interpret. */
const prose = (text: string): string => text.replaceAll(/[<*]/gu, '\\$&');
