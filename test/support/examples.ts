/**
 * Writes the code blocks of the docs to files, as a reader would: one folder per page, each with access to the README's
 * tasks.
 */
import { mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { tempFolder } from './cleanup.ts';

const root = join(import.meta.dirname, '..', '..');

export interface Example {
  /** Such as `docs/write/jobs.md, example 2`. */
  readonly title: string;
  readonly language: string;
  readonly code: string;
  readonly file: string;
  /** The expected output, taken from the comments after its `console.log` calls. */
  readonly prints: readonly string[];
}

const isFrom = (name: string, { code }: Example): boolean => code.includes(`from '${name}'`);

/** Examples that are tests themselves need their own process. */
export const isTest = (example: Example): boolean =>
  isFrom('node:test', example) || isFrom('celeriac/testing', example);

/** The module that sets up tracing changes the whole process, so it has a test of its own. */
export const isTracing = (example: Example): boolean => isFrom('@opentelemetry/sdk-trace-node', example);

const MANUAL = ['start', 'write', 'run', 'reference', 'reference/api'];

/** These pages have tests of their own: they show parts of files, or need other packages. */
const PARTS = ['getting-started.md', 'pausable-job.md', 'django.md', 'web-apps.md'];

/** The NestJS example is tested in samples.long.test.ts, which installs NestJS. */
const needsNest = (code: string): boolean => code.includes("from '@nestjs/");

const ENDINGS: Readonly<Record<string, string>> = { ts: 'ts', js: 'mjs', yaml: 'yaml', json: 'json', python: 'py' };

/** @param urlOf - maps a Redis URL in the docs to the URL of a test database. */
export function writeExamples(urlOf: (url: string) => string): {
  readonly folder: string;
  readonly examples: Example[];
} {
  const folder = tempFolder();
  mkdirSync(join(folder, 'node_modules', '@types'), { recursive: true });
  symlinkSync(root, join(folder, 'node_modules', 'celeriac'), 'dir');
  for (const name of ['zod', 'postgres', 'winston', '@sentry', '@opentelemetry', '@types/node'])
    symlinkSync(join(root, 'node_modules', name), join(folder, 'node_modules', name), 'dir');
  writeFileSync(join(folder, 'package.json'), '{ "type": "module" }');

  const local = (code: string): string => code.replaceAll(/redis:\/\/localhost:6379\/\d+/g, urlOf);
  const pages = MANUAL.flatMap((part) =>
    readdirSync(join(root, 'docs', part))
      .filter((name) => name.endsWith('.md') && name !== 'README.md' && !PARTS.includes(name))
      .map((name) => join('docs', part, name)),
  );
  const examples = ['README.md', ...pages].flatMap((page) => {
    const name = basename(page, '.md').toLowerCase();
    mkdirSync(join(folder, name));
    if (page !== 'README.md') writeFileSync(join(folder, name, 'tasks.ts'), "export * from '../readme/tasks.ts';");
    const blocks = [...readFileSync(join(root, page), 'utf8').matchAll(/^```(\w+)\n([^]*?)^```/gm)];
    const runnable = blocks.filter(([block]) => !needsNest(block));
    return runnable.map(([, language = '', code = ''], index): Example => {
      const [, own] = /^(?:\/\/|#) ([\w-]+\.(?:ts|mjs|yaml|json|py))\n/.exec(code) ?? [];
      const ending = code.includes('require(') ? 'cjs' : (ENDINGS[language] ?? 'txt');
      const file = join(folder, name, own ?? `${name}-${index + 1}.${ending}`);
      writeFileSync(file, local(code));
      const prints = [...code.matchAll(/^\s*console\.log\(.*\); \/\/ (.+)$/gm)].map(([, text = '']) => text);
      return { title: `${page}, example ${index + 1}`, language, code, file, prints };
    });
  });
  // The guide to middleware uses the resource of the guide to tasks.
  writeFileSync(join(folder, 'middleware', 'transaction.ts'), "export * from '../tasks/transaction.ts';");
  return { folder, examples };
}
