/**
 * Generates the app's module and the typed Python tasks for `celeriac adopt`, and has the names and literals that
 * skeleton.ts uses too. Strings from the Python app are escaped, and appear only in string literals and comments.
 */
import { exactJson } from './exact-json.ts';
import type { PythonParameter, PythonTask } from './python-app.ts';
import { asCalled } from './value-types.ts';

/**
 * Names that generated identifiers must avoid: JavaScript's reserved words, and names that the generated modules use.
 */
const RESERVED_NAMES: ReadonlySet<string> = new Set(
  `app arguments await break case catch class const continue debugger default delete do else enum eval export extends false
  finally for function if implements import in instanceof interface let new null package private protected public return
  static super switch this throw true try typeof undefined var void while with yield Error`.split(/\s+/u),
);

/**
 * The globals of Node.js that begin in lowercase, as generated names do. They are not read from `globalThis`, because the
 * generated files must be the same with each version of Node.js.
 */
const GLOBALS: ReadonlySet<string> = new Set(
  `atob btoa clearImmediate clearInterval clearTimeout console crypto decodeURI decodeURIComponent encodeURI
  encodeURIComponent escape exports fetch gc global globalThis isFinite isNaN localStorage module navigator parseFloat
  parseInt performance process queueMicrotask require sessionStorage setImmediate setInterval setTimeout structuredClone
  unescape`.split(/\s+/u),
);

export const isGlobal = (name: string): boolean => GLOBALS.has(name);

export function appModule(name: string): string {
  return `import { existsSync } from 'node:fs';
import { Celeriac } from 'celeriac';

const here = import.meta.url;

export const app = new Celeriac(${literal(name)});
app.configFromObject(new URL('settings.json', here));

// \`celeriac adopt --task NAME\` writes into this folder.
const moved = new URL('moved', here);
if (existsSync(moved)) app.autodiscoverTasks([moved.href]);
`;
}

/**
 * Returns the lines that an existing app needs. They only add to it, because other files import its tasks, as the test of
 * `celeriac init` does.
 *
 * @param packageType - `type` in package.json
 */
export function ownAppAdvice(file: string, packageType: unknown): string {
  const isModule = packageType === 'module' || file.endsWith('.mjs');
  const here = isModule ? 'import.meta.dirname' : '__dirname';
  const load =
    isModule || file.endsWith('.ts')
      ? "import { existsSync } from 'node:fs';"
      : "const { existsSync } = require('node:fs');";
  return `${file} already exists. Keep its tasks, and add these lines in place of its configFromObject(), or else after its new Celeriac():

${load}
app.configFromObject('./settings.json', { cwd: ${here} });
if (existsSync(\`\${${here}}/moved\`)) app.autodiscoverTasks(['./moved'], { from: ${here} });
`;
}

/**
 * Generates the module that exports a typed `app.remote()` for each Python task.
 *
 * @param appFile - the file name of the app's module, as written in the import
 */
export function remoteTasksModule(described: readonly PythonTask[], appFile: string): string {
  const tasks = described.map(asCalled);
  const names = exportNames(tasks);
  const remotes = tasks.map(({ name, doc, parameters, result }) => {
    const types = [argumentsType(parameters), result, ...keywordsType(parameters)].join(', ');
    const remote = parameters.some(isRequiredKeyword)
      ? `: RemoteKeywordTask<${types}> = app.remote`
      : ` = app.remote<${types}>`;
    return `${comment(doc)}export const ${names.get(name) ?? ''}${remote}(${literal(name)});\n`;
  });
  const head = '// The tasks of the Python app, typed. `celeriac adopt` writes this file again when they change.\n';
  const helpers = tasks.some(({ parameters }) => parameters.some(isRequiredKeyword)) ? ['RemoteKeywordTask'] : [];
  return [head + imports(tasks, `./${appFile}`, helpers), ...remotes].join('\n');
}

/**
 * Maps each task name to an export name, built from the shortest dotted suffix that is unique: `shop.tasks.resize`
 * becomes `resize`.
 */
export function exportNames(tasks: readonly PythonTask[]): Map<string, string> {
  const suffixName = (name: string, parts: number): string =>
    identifier(name.split('.').slice(-parts).join('_'), 'Task');
  // Caches the tasks that have each suffix, keyed by the suffix's number of parts.
  const groups = new Map<number, Map<string, PythonTask[]>>();
  const bySuffix = (parts: number): Map<string, PythonTask[]> =>
    groups.getOrInsertComputed(parts, () => Map.groupBy(tasks, ({ name }) => suffixName(name, parts)));
  const names = new Map<string, string>();
  const used = new Set<string>();
  for (const { name } of tasks) {
    const isAmbiguous = (parts: number): boolean => bySuffix(parts).get(suffixName(name, parts))?.length !== 1;
    let parts = 1;
    while (parts < name.split('.').length && isAmbiguous(parts)) parts += 1;
    names.set(name, unusedName(suffixName(name, parts), used));
  }
  return names;
}

export function identifier(pythonName: string, suffix: string): string {
  const [first = '', ...others] = pythonName.match(/[\p{L}\p{Nd}]+/gu) ?? [];
  const name = first.replace(/^./u, (letter) => letter.toLowerCase()) + others.map(capitalized).join('');
  return /^\p{L}/u.test(name) ? (RESERVED_NAMES.has(name) ? name + suffix : name) : `${suffix.toLowerCase()}${name}`;
}

const capitalized = (word: string): string => word.replace(/^./u, (letter) => letter.toUpperCase());

export function unusedName(wanted: string, used: Set<string>): string {
  let name = wanted;
  for (let number = 2; used.has(name); number++) name = `${wanted}${number}`;
  used.add(name);
  return name;
}

function argumentsType(parameters: readonly PythonParameter[]): string {
  const members = parameters.flatMap((parameter) => {
    const label = identifier(parameter.name, 'Value');
    if (parameter.kind === 'args') return [`...${label}: Array<${parameter.type}>`];
    return parameter.kind === 'positional' ? [`${label}${'default' in parameter ? '?' : ''}: ${parameter.type}`] : [];
  });
  return `[${members.join(', ')}]`;
}

/**
 * Returns the TypeScript type of the task's keyword arguments, as source code in a one-element array. The array is
 * empty if any keyword arguments will do.
 */
export function keywordsType(parameters: readonly PythonParameter[]): string[] {
  const isOpen = parameters.some(({ kind }) => kind === 'kwargs');
  const members = parameters
    .filter(({ kind, isPositionalOnly }) => kind === 'keyword' || (kind === 'positional' && isPositionalOnly !== true))
    .map((parameter) => `${parameter.name}${isRequiredKeyword(parameter) ? '' : '?'}: ${parameter.type}`);
  if (members.length === 0) return isOpen ? [] : ['Record<string, never>'];
  return [`{ ${[...members, ...(isOpen ? ['[other: string]: unknown'] : [])].join('; ')} }`];
}

function isRequiredKeyword(parameter: PythonParameter): boolean {
  return parameter.kind === 'keyword' && !('default' in parameter);
}

/** Returns the names of celeriac's types for Python's values that occur in the types. */
export function valueClassesIn(types: readonly string[]): string[] {
  const words = new Set(
    types
      .join(' ')
      .replace(/"(?:[^"\\]|\\.)*"/gu, '')
      .split(/\W+/u),
  );
  return ['Decimal', 'PythonValue'].filter((name) => words.has(name));
}

export function imports(tasks: readonly PythonTask[], appFile: string, helpers: readonly string[] = []): string {
  const types = tasks.flatMap(({ parameters, result }) => [result, ...parameters.map(({ type }) => type)]);
  const used = [...valueClassesIn(types), ...helpers];
  return `${used.length === 0 ? '' : `import type { ${used.join(', ')} } from 'celeriac';\n`}import { app } from '${appFile}';\n`;
}

export const comment = (doc: string): string => (doc === '' ? '' : `/** ${escapeComment(doc)} */\n`);

export const escapeComment = (text: string): string => text.replace(/\s+/gu, ' ').replaceAll('*/', '*\\/');

/** Formats a value as a single-line JavaScript literal. Simple strings use single quotes. */
export function literal(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(literal).join(', ')}]`;
  if (typeof value === 'string' && /^[\w .:/*@-]*$/u.test(value)) return `'${value}'`;
  return exactJson(value, { suffix: 'n' }).replace(
    /[\u2028\u2029]/gu,
    (char) => `\\u${char.charCodeAt(0).toString(16)}`,
  );
}
