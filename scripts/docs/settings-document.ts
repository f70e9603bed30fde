/**
 * Generates docs/settings.md from the table of settings. `npm run docs` writes it, and a test checks that it is
 * current.
 */
import {
  camelCase,
  environmentVariable,
  SECTIONS,
  SETTINGS,
  type Row,
  type SettingName,
} from '../../src/config/table.ts';

const HEAD = `# Settings

<!-- Made by \`npm run docs\` from the rows in src/config/settings: change them there. -->

[Configuration](run/configuration.md) shows where to write settings, and which value wins.
`;

/** Matches a reference to a docs page in a setting's description, such as `(run/redis.md)`. */
const PAGE = /\((\w+\/([\w-]+)\.md)\)/g;

export function settingsDocument(): string {
  const sections = SECTIONS.map(([title, settings]) =>
    [
      `\n## ${title}\n`,
      '| setting | default | meaning | variable | option |',
      '| --- | --- | --- | --- | --- |',
      ...(Object.keys(settings) as SettingName[]).map(lineOf),
    ].join('\n'),
  );
  return `${HEAD}${sections.join('\n')}\n`;
}

function lineOf(name: SettingName): string {
  const { doc, unit, flag, kind, isInert, default: value }: Row<unknown> = SETTINGS[name];
  const meaning = isInert
    ? 'No effect here.'
    : doc.replace(PAGE, '([$2]($1))') + (unit === undefined ? '' : ` In ${unit}.`);
  const cells = [
    `\`${name}\`<br>\`${camelCase(name)}\``,
    `\`${value === Infinity ? 'Infinity' : JSON.stringify(value)}\``,
    `${meaning} Must be ${kind.expected}.`,
    `\`${environmentVariable(name)}\``,
    flag === undefined ? '' : `\`${flag}\``,
  ];
  return `| ${cells.join(' | ')} |`;
}
