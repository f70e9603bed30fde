/** The docs are accurate about files, dependencies, keys, settings and values, and have no broken links. */
import { describe, expect, test } from '@jest/globals';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { llmsDocument } from '../../scripts/docs/llms-document.ts';
import { workerCommand } from '../../src/cli/commands/worker.ts';
import { BrokerKeys } from '../../src/broker/base/keys.ts';
import { aclRule } from '../../src/broker/base/error-hints.ts';
import { camelCase, SETTING_NAMES, SETTINGS, type Row } from '../../src/config/table.ts';
import { dumps, loadsAsText } from '../../src/protocol/serializers/json.ts';
import { TASK_OPTIONS } from '../../src/app/app.ts';

const root = join(import.meta.dirname, '..', '..');
const read = (path: string): string => readFileSync(join(root, path), 'utf8');

function filesBelow(folder: string, ending: RegExp): string[] {
  return readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' })
    .filter((name) => ending.test(name) && !/(^|\/)(node_modules|recordings)\//.test(name))
    .map((name) => join(folder, name));
}

const documents = [
  ...readdirSync(root).filter((name) => name.endsWith('.md')),
  ...filesBelow('docs', /\.md$/),
  ...filesBelow('src', /\.md$/),
];

/** Removes code, whose brackets would look like links. */
const withoutCode = (text: string): string => text.replace(/^```[^]*?^```$/gm, '').replace(/`[^`\n]*`/g, '');

const anchors = new Map<string, Set<string>>();

/** Returns the anchors that GitHub generates from a page's headings. */
function anchorsOf(path: string): Set<string> {
  const known = anchors.get(path);
  if (known !== undefined) return known;
  const text = read(path);
  const found = new Set([...text.matchAll(/<a id="([^"]+)"/g)].map(([, id = '']) => id));
  const repeats = new Map<string, number>();
  for (const [, heading = ''] of text.matchAll(/^#+ (.+)$/gm)) {
    const slug = heading
      .toLowerCase()
      .replace(/[^\p{L}\p{N} _-]/gu, '')
      .replaceAll(' ', '-');
    const count = repeats.get(slug) ?? 0;
    repeats.set(slug, count + 1);
    found.add(count === 0 ? slug : `${slug}-${count}`);
  }
  anchors.set(path, found);
  return found;
}

describe.each(documents)('%s', (path) => {
  test('has no broken links', () => {
    const links = [...withoutCode(read(path)).matchAll(/\]\(([^)\s]+)\)/g)].map(([, target = '']) => target);
    const broken = links.filter((link) => {
      if (/^https?:/.test(link)) return false;
      const [file = '', anchor] = link.split('#');
      const target = file === '' ? path : relative(root, join(root, dirname(path), file));
      if (!existsSync(join(root, target))) return true;
      return anchor !== undefined && !anchorsOf(target).has(anchor);
    });
    expect(broken).toEqual([]);
  });

  test('names only files that exist', () => {
    const named = [...read(path).matchAll(/`((?:src|test|scripts|docs|examples)\/[\w./-]+)`/g)].map(
      ([, name = '']) => name,
    );
    expect(named.filter((name) => !existsSync(join(root, name)))).toEqual([]);
  });
});

test('the index lists each page of the manual once', () => {
  const pages = filesBelow('docs', /^(start|write|run|reference)\/(?:[^/]+|api\/README)\.md$/);
  expect(pages.length).toBeGreaterThan(20);
  const listed = [...read('docs/README.md').matchAll(/^- \[.+?\]\((.+?)\): /gm)].map(([, page = '']) =>
    join('docs', page),
  );
  expect(pages.filter((page) => listed.filter((each) => each === page).length !== 1)).toEqual([]);
});

test('llms.txt is the index, with links that work from the root of the package', () => {
  expect(read('llms.txt')).toBe(llmsDocument(read('docs/README.md')));
  const targets = [...read('llms.txt').matchAll(/\]\((.+?)\)/g)].map(([, target = '']) => target);
  expect(targets).toContain('docs/write/tasks.md');
  expect(targets.filter((target) => !existsSync(join(root, target)))).toEqual([]);
});

test('no page runs celeriac by npx before it says how to install it, because npx would ask the registry', () => {
  const early = documents.filter((path) => {
    const [before = '', after] = read(path).split('npx celeriac');
    return after !== undefined && !/npm install \S*celeriac|install (?:celeriac|it)\b|#1-a-project/iu.test(before);
  });
  expect(early).toEqual([]);
});

const decisions = readdirSync(join(root, 'docs', 'contributing', 'adr')).toSorted();

test('every doc page that the code names exists', () => {
  const sources = ['src', 'scripts', 'test'].flatMap((folder) => filesBelow(folder, /\.(ts|mjs|py)$/));
  const missing = sources.flatMap((file) =>
    [...read(file).matchAll(/\bdocs\/(contributing\/adr\/\d{4}|[\w/-]+\.md)/g)]
      .map(([, name = '']) => name)
      .filter((name) => {
        if (name.endsWith('.md')) return !existsSync(join(root, 'docs', name));
        return !decisions.some((page) => page.startsWith(`${name.slice(-4)}-`));
      })
      .map((name) => `${file}: docs/${name}`),
  );
  expect(missing).toEqual([]);
});

test('decision records are numbered consecutively and have the same three sections', () => {
  expect(decisions.map((page) => Number(page.slice(0, 4)))).toEqual(decisions.map((_page, index) => index + 1));
  for (const page of decisions) {
    const parts = [...read(join('docs', 'contributing', 'adr', page)).matchAll(/^## (.+)$/gm)].map(([, part]) => part);
    expect([page, parts]).toEqual([page, ['Context', 'Decision', 'Consequences']]);
  }
});

describe('docs/contributing/dependencies.md', () => {
  const { dependencies, devDependencies } = JSON.parse(read('package.json')) as Record<string, Record<string, string>>;
  const [production = '', development = ''] = read('docs/contributing/dependencies.md').split(
    /^## For (?:development|the examples)$/m,
  );
  const rows = (text: string): string[][] =>
    [...text.matchAll(/^\| `([^`]+)` \| (\S+) \| (\S+) \|/gm)].map(([, name = '', version = '', licence = '']) => [
      name,
      version,
      licence,
    ]);
  /** Packages that state their licence only in a text file. */
  const UNNAMED: Readonly<Record<string, string>> = { suncalc: 'BSD-2-Clause' };
  const licenceOf = (name: string): string | undefined =>
    (JSON.parse(read(join('node_modules', name, 'package.json'))) as { license?: string }).license ?? UNNAMED[name];
  const actual = (group: Record<string, string> = {}): unknown[][] =>
    Object.entries(group).map(([name, version]) => [name, version, licenceOf(name)]);

  test('has each dependency with its version and licence, and no other', () => {
    expect(rows(production)).toEqual(actual(dependencies));
    expect(rows(development)).toEqual(actual(devDependencies));
  });
});

describe('docs/reference/redis-keys.md', () => {
  test('and stored-data.md together list every celeriac key', () => {
    const sources = [
      'broker/base',
      'backend/redis',
      'features/jobs/store/format',
      'features/admission',
      'features/history',
    ]
      .map((folder) => read(`src/${folder}/keys.ts`))
      .join('');
    const made = [...sources.matchAll(/[#{]own(?:\([`']|(?:Prefix)?\})([a-z]+)/g)].map(([, name = '']) => name);
    // These two come before the layer of jobs, and so make their keys themselves.
    for (const file of ['caching', 'throttle'])
      made.push(/[`}]celeriac:([a-z]+):/.exec(read(`src/tasks/context/${file}.ts`))?.[1] ?? '');
    const [, internal = ''] = /^## Keys\n([^]*?)^## /m.exec(read('docs/contributing/stored-data.md')) ?? [];
    const tables = read('docs/reference/redis-keys.md') + internal;
    const listed = [...tables.matchAll(/^\| `celeriac:([a-z]+)/gm)].map(([, name = '']) => name);
    expect(made.length).toBeGreaterThan(5);
    expect([...new Set(listed)].toSorted()).toEqual([...new Set(made)].toSorted());
  });

  test('contains the ACL rule that permission errors suggest', () => {
    expect(read('docs/reference/redis-keys.md')).toContain(
      `ACL SETUSER worker on >password ${aclRule(new BrokerKeys())}\n`,
    );
  });
});

test('docs/reference/metrics.md has every metric, and no other', () => {
  const source = read('src/worker/metrics/metrics.ts');
  const made = [
    ...source.matchAll(/(?:name: |#(?:counter|gauge|histogram|queueGauge)\(\s*)'((?:celery|redis)_\w+)'/g),
  ].map(([, name = '']) => name);
  const listed = [...read('docs/reference/metrics.md').matchAll(/`((?:celery|redis)_\w+)(?:\{[\w,]+\})?`/g)].map(
    ([, name = '']) => name,
  );
  expect(made.length).toBeGreaterThan(15);
  expect([...new Set(listed)].toSorted()).toEqual(made.toSorted());
});

test('docs/reference/signals.md has every signal', () => {
  const [, body = ''] =
    /export const signals = Object\.freeze\(\{([^]*?)\n\}\)/.exec(read('src/signals/signals.ts')) ?? [];
  const defined = [...body.matchAll(/^ {2}(\w+): new Signal/gm)].map(([, name = '']) => name);
  const listed = [...read('docs/reference/signals.md').matchAll(/^\| (`\w+`(?:, `\w+`)*) \|/gm)].flatMap(
    ([, names = '']) => names.replaceAll('`', '').split(', '),
  );
  expect(listed.toSorted()).toEqual(defined.toSorted());
});

describe('docs/reference/values.md', () => {
  const [table = ''] = read('docs/reference/values.md').split('What differs, and why');
  const rows = [...table.matchAll(/^\| .+ \| `([^`]+)` \| `(\w+)` \| (the same|`[^`]+`) \|$/gm)].map(
    ([, wire = '', kind = '', back = '']) => [wire, kind, back === 'the same' ? wire : back.slice(1, -1)] as const,
  );

  test('has a table of more than 20 example values', () => {
    expect(rows.length).toBeGreaterThan(20);
  });

  test.each(rows)('the documented JSON %s is decoded as %s and encoded again as %s', (wire, kind, back) => {
    const value = loadsAsText(wire);
    const isPlain = typeof value !== 'object' || value === null;
    expect(isPlain ? (value === null ? 'null' : typeof value) : value.constructor.name).toBe(kind);
    expect(dumps(value)).toBe(back);
  });
});

describe('docs/reference/compat.md', () => {
  test('lists the settings that nothing reads yet, and no others', () => {
    const code = filesBelow('src', /\.ts$/)
      .filter((file) => !file.startsWith(join('src', 'config')) || /\b(?:zone|required-variables)\.ts$/.test(file))
      .map((file) => read(file).replace(/\/\*[^]*?\*\/|\/\/.*/g, ''))
      .join('\n');
    const unread = SETTING_NAMES.filter((name) => {
      const row: Row<unknown> = SETTINGS[name];
      const key = camelCase(name);
      // One-word names also occur with other meanings, so they need a stricter pattern.
      const pattern = name.includes('_')
        ? `\\b${key}\\b`
        : `[cC]onfig\\.${key}\\b|\\{[^{}]*\\b${key}\\b[^{}]*\\} = (this\\.)?#?config\\b`;
      return row.isInert === undefined && !new RegExp(pattern).test(code);
    });
    const [, section = ''] =
      /## Settings without effect yet\n([^]*?)(?:\n## |$)/.exec(read('docs/reference/compat.md')) ?? [];
    const [list = ''] = section.split('Of task options');
    const listed = [...list.matchAll(/`(\w+)`/g)].map(([, name = '']) => name);
    expect(listed.toSorted()).toEqual([...unread].toSorted());
  });

  /** Returns the names in the first column of the table below a heading. */
  const tabled = (heading: string): string[] => {
    const [, section = ''] = read('docs/reference/compat.md').split(`${heading}\n`);
    const [table = ''] = section.split(/\n#/);
    return [...table.matchAll(/^\| (`[^|]+) \|/gm)].flatMap(([, names = '']) =>
      [...names.matchAll(/`([^`]+)`/g)].map(([, name = '']) => name),
    );
  };

  test('documents every worker option', () => {
    const given = workerCommand().options.map(({ long }) => String(long));
    expect(given.length).toBeGreaterThan(30);
    expect(tabled('### Options of `worker`').toSorted()).toEqual(given.toSorted());
  });

  test('documents every task option', () => {
    const given = [...TASK_OPTIONS.keys()];
    expect(given.length).toBeGreaterThan(30);
    expect(tabled('## Task options')).toEqual(expect.arrayContaining(given));
  });

  test('uses only the states same, differs, partly and absent', () => {
    const states = [...read('docs/reference/compat.md').matchAll(/^\| [^|]+ \| ([^|]+) \| [^|]* \|$/gm)]
      .map(([, state = '']) => state.trim())
      .filter((state) => state !== 'state' && !/^-+$/.test(state));
    expect(states.length).toBeGreaterThan(80);
    expect([...new Set(states)].filter((state) => !['same', 'differs', 'partly', 'absent'].includes(state))).toEqual(
      [],
    );
  });
});

test('the reference of task options has exactly the options of the table, with their defaults', () => {
  const rows = read('docs/reference/task-options.md').matchAll(/^\| `(\w+)` \| ([^|]+) \|/gm);
  const documented = Object.fromEntries([...rows].map(([, option = '', text]) => [option, text]));
  const expected = [...TASK_OPTIONS].map(
    ([option, row]) => [option, 'default' in row ? `\`${JSON.stringify(row.default)}\`` : expect.any(String)] as const,
  );
  expect(documented).toEqual(Object.fromEntries(expected));
});
