/**
 * Generates the TypeScript files of `celeriac adopt`. Strings from the Python app are escaped, and appear only in
 * string literals and comments.
 */
import { camelCase } from '../../config/table.ts';
import { SHARED_OPTIONS } from '../../tasks/python-tasks.ts';
import { snakeCase } from '../../util/values/snake-case.ts';
import { pythonObjectsIn, type PythonApp, type PythonParameter, type PythonTask } from './python-app.ts';

/**
 * Names that generated identifiers must avoid: JavaScript's reserved words, and names that the generated modules use.
 */
const RESERVED_NAMES: ReadonlySet<string> = new Set(
  `app arguments await break case catch class const continue debugger default delete do else enum eval export extends false
  finally for function if implements import in instanceof interface let new null package private protected public return
  static super switch this throw true try typeof undefined var void while with yield Error`.split(/\s+/u),
);

/**
 * Options that affect how a task runs. settings.json has them for each Python task, but a task that is rewritten in
 * TypeScript must also declare them in its own code.
 */
const EXECUTION_OPTIONS: ReadonlySet<string> = new Set(['timeLimit', 'softTimeLimit', 'ignoreResult']);

/** The replacement, in a moved task, for each method that Python's task class overrides. */
const REPLACEMENTS: ReadonlyMap<string, string> = new Map([
  ['__call__', 'it wraps each run, so do the same in the handler below'],
  ['apply_async', 'it still runs in Python callers, so accept any arguments that it adds'],
  ['retry', 'do the same wherever the handler calls task.retry()'],
  ['on_replace', 'do the same wherever the handler calls task.replace()'],
]);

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
 * Generates the module that exports a typed `app.remote()` for each Python task.
 *
 * @param appFile - the file name of the app's module, as written in the import
 */
export function remoteTasksModule(tasks: readonly PythonTask[], appFile: string): string {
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
 * Returns the file name and source code of a task skeleton for the user to implement. It registers no task until the
 * user says so, because a worker would take Python's calls from a shared queue and fail them.
 */
export function skeleton(
  task: PythonTask,
  { tasks, findings }: Pick<PythonApp, 'tasks' | 'findings'>,
  appFile: string,
): [string, string] {
  const name = exportNames(tasks).get(task.name) ?? '';
  const flag = unusedName('isWritten', new Set([name]));
  const { parameters, params } = handlerParameters(task);
  const options = Object.entries(task.options).map(([option, value]) => [camelCase(option), value] as const);
  const isShared = ([option]: readonly [string, unknown]): boolean =>
    SHARED_OPTIONS.has(option) && !EXECUTION_OPTIONS.has(option);
  const lines = [
    ...options.filter(isShared).map(([option, value]) => `// From settings.json: ${option}: ${literal(value)}`),
    ...(task.isBound ? ['bind: true,'] : []),
    ...(params === null ? [] : [`params: ${literal(params)},`]),
    ...options.filter((each) => !isShared(each)).map(([option, value]) => `${option}: ${literal(value)},`),
  ];
  const code = `${imports([task], `../${appFile}`)}
// Set this to true when the task is written. Until then it is not registered, and workers leave its calls to Python.
const ${flag} = false;

${overriddenMethods(task, findings)}${comment(task.doc)}export const ${name} = ${flag} && app.task(
  ${literal(task.name)},${lines.length === 0 ? '' : `\n  {\n${lines.map((line) => `    ${line}\n`).join('')}  },`}
  async (${parameters.join(', ')}): Promise<${task.result === 'null' ? 'void' : task.result}> => {
    throw new Error(${literal(`${task.name} is not written yet`)});
  },
);
`;
  return [`${snakeCase(name).replaceAll('_', '-').replace(/^-+/u, '')}.ts`, code];
}

/** Returns a comment that lists the methods of the task's Python classes which the skeleton must replace. */
function overriddenMethods(task: PythonTask, findings: PythonApp['findings']): string {
  const lines = findings
    .filter(({ kind, details }) => kind === 'base' && details.includes(task.name))
    .flatMap(({ subject }) => {
      // The subject is `module.Class (a, b)`, or `a, b` for the methods of the task itself.
      const [, owner, methods = subject] = /^(.*) \((.*)\)$/su.exec(subject) ?? [];
      return methods.split(', ').map((method) => {
        const advice = REPLACEMENTS.get(method) ?? `add the option ${camelCase(method)}`;
        return `// - ${escapeComment(owner === undefined ? method : `${owner}.${method}`)}: ${advice}\n`;
      });
    });
  return lines.length === 0 ? '' : `// These Python methods do not run in a celeriac worker:\n${lines.join('')}\n`;
}

/**
 * Maps each task name to an export name, built from the shortest dotted suffix that is unique: `shop.tasks.resize`
 * becomes `resize`.
 */
function exportNames(tasks: readonly PythonTask[]): Map<string, string> {
  const suffixName = (name: string, parts: number): string =>
    identifier(name.split('.').slice(-parts).join('_'), 'Task');
  // By the number of parts, how many tasks have each suffix.
  const counts = new Map<number, Map<string, number>>();
  const countsFor = (parts: number): Map<string, number> => {
    const known = counts.get(parts);
    if (known !== undefined) return known;
    const bySuffix = new Map<string, number>();
    for (const { name } of tasks) {
      const suffix = suffixName(name, parts);
      bySuffix.set(suffix, (bySuffix.get(suffix) ?? 0) + 1);
    }
    counts.set(parts, bySuffix);
    return bySuffix;
  };
  const names = new Map<string, string>();
  const used = new Set<string>();
  for (const { name } of tasks) {
    const isAmbiguous = (parts: number): boolean => countsFor(parts).get(suffixName(name, parts)) !== 1;
    let parts = 1;
    while (parts < name.split('.').length && isAmbiguous(parts)) parts += 1;
    names.set(name, unusedName(suffixName(name, parts), used));
  }
  return names;
}

function identifier(pythonName: string, suffix: string): string {
  const [first = '', ...others] = pythonName.match(/[\p{L}\p{Nd}]+/gu) ?? [];
  const name = first.replace(/^./u, (letter) => letter.toLowerCase()) + others.map(capitalized).join('');
  return /^\p{L}/u.test(name) ? (RESERVED_NAMES.has(name) ? name + suffix : name) : `${suffix.toLowerCase()}${name}`;
}

const capitalized = (word: string): string => word.replace(/^./u, (letter) => letter.toUpperCase());

function unusedName(wanted: string, used: Set<string>): string {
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
function keywordsType(parameters: readonly PythonParameter[]): string[] {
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

/**
 * Returns the parameter declarations of the generated TypeScript function, and the `params` task option, which lists
 * the parameters' Python names. `params` is null if celeriac can derive those names from the declarations.
 */
function handlerParameters(task: PythonTask): { parameters: string[]; params: string[] | null } {
  const used = new Set<string>();
  const hasArgs = task.parameters.some(({ kind }) => kind === 'args');
  const own = task.parameters.filter(
    ({ kind }) => kind === 'positional' || kind === 'args' || (kind === 'keyword' && !hasArgs),
  );
  const declared = own.map((parameter) => {
    const name = unusedName(identifier(parameter.name, 'Value'), used);
    if (parameter.kind === 'args')
      return { code: `${name}: Array<${parameter.type}>`, param: `*${parameter.name}`, isRead: false };
    return { code: withDefault(name, parameter), param: parameter.name, isRead: snakeCase(name) === parameter.name };
  });
  // The generated function cannot declare `**kwargs`, or keyword-only parameters that follow `*args`, one by one. It
  // gets a single last parameter, `keywords`, which holds them as an object.
  const collected = task.parameters.filter((parameter) => !own.includes(parameter));
  if (collected.length > 0) {
    const [type = 'Record<string, unknown>'] = keywordsType(collected);
    declared.push({ code: `${unusedName('keywords', used)}: ${type}`, param: '**keywords', isRead: false });
  }
  return {
    parameters: [...(task.isBound ? [unusedName('task', used)] : []), ...declared.map(({ code }) => code)],
    params: declared.every(({ isRead: isInferable }) => isInferable) ? null : declared.map(({ param }) => param),
  };
}

function withDefault(name: string, parameter: PythonParameter): string {
  if (!('default' in parameter)) return `${name}: ${parameter.type}`;
  const [object] = pythonObjectsIn(parameter.default);
  if (object === undefined) return `${name}: ${parameter.type} = ${literal(parameter.default)}`;
  return `${name}: ${parameter.type} | undefined = undefined /* ${escapeComment(object)} */`;
}

function imports(tasks: readonly PythonTask[], appFile: string, helpers: readonly string[] = []): string {
  const types = tasks.flatMap(({ parameters, result }) => [result, ...parameters.map(({ type }) => type)]);
  const words = new Set(
    types
      .join(' ')
      .replace(/"(?:[^"\\]|\\.)*"/gu, '')
      .split(/\W+/u),
  );
  const used = [...['Decimal', 'PlainDate', 'PlainTime', 'Uuid'].filter((name) => words.has(name)), ...helpers];
  return `${used.length === 0 ? '' : `import type { ${used.join(', ')} } from 'celeriac';\n`}import { app } from '${appFile}';\n`;
}

const comment = (doc: string): string => (doc === '' ? '' : `/** ${escapeComment(doc)} */\n`);

const escapeComment = (text: string): string => text.replace(/\s+/gu, ' ').replaceAll('*/', '*\\/');

/** Formats a value as a single-line JavaScript literal. Simple strings use single quotes. */
function literal(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(literal).join(', ')}]`;
  if (typeof value === 'string' && /^[\w .:/*@-]*$/u.test(value)) return `'${value}'`;
  return JSON.stringify(value).replace(/[\u2028\u2029]/gu, (char) => `\\u${char.charCodeAt(0).toString(16)}`);
}
