/**
 * Generates docs/reference/task-options.md from the doc comments in src/tasks/options/options.ts. `npm run docs` writes
 * it, and a test checks that it is current.
 */
import { readFileSync } from 'node:fs';
import ts from 'typescript';

const HEAD = `# Task options

<!-- Made by \`npm run docs\` from src/tasks/options/options.ts: change it there. -->

\`app.task(name, { acksLate: true }, handler)\`: these are Celery's task attributes, in camelCase. celeriac checks them when the
task is registered. If the default is a setting, it applies to all tasks ([settings](../settings.md)). The page [writing
tasks](../write/tasks.md) has examples, and [compatibility](compat.md#task-options) says where an option differs from Celery's.
`;

const SECTIONS = [
  ['Options', 'TaskOptions'],
  ['Hooks', 'TaskHooks'],
] as const;

export function taskOptionsDocument(): string {
  const path = new URL('../../src/tasks/options/options.ts', import.meta.url);
  const source = ts.createSourceFile('options.ts', readFileSync(path, 'utf8'), ts.ScriptTarget.Latest, true);
  const interfaces = new Map(
    source.statements.filter(ts.isInterfaceDeclaration).map((found) => [found.name.text, found.members]),
  );
  const sections = SECTIONS.map(([title, name]) => {
    const rows = [...(interfaces.get(name) ?? [])].map(rowOf);
    return [`\n## ${title}\n`, '| option | default | meaning |', '| --- | --- | --- |', ...rows].join('\n');
  });
  return `${HEAD}${sections.join('\n')}\n`;
}

function rowOf(member: ts.TypeElement): string {
  const option = member.name?.getText() ?? '';
  const comment = member.getChildren().find(ts.isJSDoc);
  const meaning = ts.getTextOfJSDocComment(comment?.comment);
  if (meaning === undefined) throw new Error(`the task option ${option} has no comment`);
  const given = comment?.tags?.find((tag) => tag.tagName.text === 'defaultValue')?.comment;
  const text = meaning.replace(/\((\w+\/([\w-]+)\.md(?:#[\w-]+)?)\)/g, '([$2](../$1))');
  return `| \`${option}\` | ${defaultText(ts.getTextOfJSDocComment(given))} | ${cell(text)} |`;
}

/** Formats a `@defaultValue` tag, which holds a literal value, `setting NAME`, or prose. */
function defaultText(given = 'none'): string {
  const setting = /^setting (\w+)(.*)$/s.exec(given);
  if (setting) return cell(`\`${setting[1] ?? ''}\`${setting[2] ?? ''}`);
  return / |^none$/.test(given) ? cell(given) : `\`${given}\``;
}

const cell = (text: string): string => text.replace(/\s+/g, ' ').replaceAll('|', '\\|');
