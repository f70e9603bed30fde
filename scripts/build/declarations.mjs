/*
 * Copies the type declarations from the compiler's output in the cache to dist. Ships only those that the entry points
 * import, directly or indirectly, because `exports` in package.json hides all others.
 */
import { existsSync, readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { inCache, inRoot } from '../bootstrap/paths.mjs';

export const DECLARATIONS = inCache('declarations');

/** The source has an alias here, to keep the layers. Editors and error messages should show the class itself. */
const REPLACED = new Map([
  ['tasks/context/composed.d.ts', "export type { TaskContext as PublicContext } from '../../app/context.ts';\n"],
]);

/** The files of the running task's classes. Their methods throw if they are taken off it, as in `({ step }) =>`. */
const NEED_THIS = ['app/context.d.ts', 'tasks/context/context.d.ts'];

/**
 * Gives each method of a file's classes the parameter `this: object`, so that a call without an object does not compile.
 * The source cannot: that type would apply to the method's body, and the class as the type would refuse `Pick<TaskContext, 'step'>`.
 * @param {string} code
 */
const withThis = (code) =>
  code.replaceAll(/^export declare class [^]*?^\}/gmu, (members) =>
    members.replaceAll(
      /^( {4}(?!constructor)\w+(?:<[^(]*>)?\()(\)?)/gmu,
      (_, head, end) => `${head}this: object${end || ', '}`,
    ),
  );

/** Whether a file of dist declares a module that src still has. @param {string} fileName */
export const isCurrentDeclaration = (fileName) =>
  fileName.endsWith('.d.ts') && existsSync(inRoot('src', fileName.replace(/\.d\.ts$/u, '.ts')));

/** The path in `from './a.ts'` or `import("../b.ts")`, without its extension. */
const RELATIVE_IMPORT = /\b(?:from |import ?\(?)["'](\.\.?\/[^"']+)\.ts["']/gu;

/** @returns {import('./bundle.mjs').Output[]} none if the compiler has not run */
export function declarations() {
  if (!existsSync(DECLARATIONS)) return [];
  const { exports } = JSON.parse(readFileSync(inRoot('package.json'), 'utf8'));
  const entries = Object.values(exports).flatMap(({ default: module }) =>
    module === undefined ? [] : posix.relative('dist', module).replace(/\.js$/u, '.d.ts'),
  );
  return reachableDeclarations(DECLARATIONS, entries);
}

/**
 * @param {string} folder
 * @param {readonly string[]} entries - declarations, relative to the folder
 * @returns {import('./bundle.mjs').Output[]}
 */
export function reachableDeclarations(folder, entries) {
  const outputs = [];
  // The loop also visits the names that it adds to the set.
  const fileNames = new Set(entries);
  for (const fileName of fileNames) {
    const code = REPLACED.get(fileName) ?? readFileSync(join(folder, fileName), 'utf8');
    outputs.push({ fileName, code: NEED_THIS.includes(fileName) ? withThis(code) : code });
    for (const [, path] of code.matchAll(RELATIVE_IMPORT)) {
      const imported = posix.join(posix.dirname(fileName), `${path}.d.ts`);
      // An example in a doc comment can name a file that does not exist.
      if (existsSync(join(folder, imported))) fileNames.add(imported);
    }
  }
  return outputs;
}
