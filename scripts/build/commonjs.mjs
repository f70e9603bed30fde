/*
 * Generates the CommonJS entry points: a small wrapper next to each ES module that package.json exports for `require`.
 *
 * Node.js can require ES modules, so `require` and `import` return the same objects. TypeScript's `node16`
 * mode does not allow that, so the wrappers have their own declarations. Jest's `require` does it only with
 * --experimental-vm-modules, so without that the wrappers load the same code from one CommonJS bundle, dist/jest.cjs.
 */
import { readFileSync } from 'node:fs';
import { posix } from 'node:path';
import { inRoot } from '../bootstrap/paths.mjs';
import { generate, sourcePlugins } from './bundle.mjs';

/** ESM-only dependencies. Jest cannot require them, so they are bundled into dist/jest.cjs. */
const ESM_ONLY = ['cockatiel', 'uuid'];
const FOR_JEST = 'jest.cjs';
const ALL_ENTRIES = '\0entries';

/** The entries that can be required, with their files relative to dist. */
function requirableEntries() {
  const { exports } = JSON.parse(readFileSync(inRoot('package.json'), 'utf8'));
  const inDist = (/** @type {string} */ path) => posix.relative('dist', path);
  return Object.entries(exports).flatMap(([name, { require, default: module }]) =>
    require === undefined
      ? []
      : [
          {
            name,
            module: inDist(module),
            wrapper: inDist(require.default),
            types: inDist(require.types),
          },
        ],
  );
}

/**
 * @param {readonly import('./bundle.mjs').Output[]} modules - the ES modules of dist
 * @returns {import('./bundle.mjs').Output[]}
 */
export function commonJsEntries(modules) {
  return requirableEntries().flatMap(({ name, module, wrapper, types }) => {
    const pathTo = (/** @type {string} */ file) =>
      posix.relative(posix.dirname(module), file).replace(/^(?!\.)/u, './');
    const names = modules.find(({ fileName }) => fileName === module)?.exports?.filter((key) => key !== 'default');
    if (names === undefined) throw new Error(`package.json exports ${module}: add it to scripts/build/bundle.mjs`);
    const declaration = `// @ts-ignore -- an ES module, which Node.js requires like any other\nexport * from '${pathTo(module)}';\n`;
    return [
      { fileName: types, code: declaration },
      { fileName: wrapper, code: wrapperOf(pathTo(module), pathTo(FOR_JEST), name, names) },
    ];
  });
}

export function bundleForJest() {
  const code = requirableEntries()
    .map(
      ({ name, module }) =>
        `export * as '${name}' from ${JSON.stringify(inRoot('src', module.replace(/js$/u, 'ts')))};`,
    )
    .join('\n');
  /** @type {import('rolldown').Plugin} */
  const entries = {
    name: 'entries',
    resolveId: { filter: { id: /^\0entries$/u }, handler: (id) => id },
    load: { filter: { id: /^\0entries$/u }, handler: () => code },
  };
  return generate(
    { input: ALL_ENTRIES, plugins: [entries, ...sourcePlugins(ESM_ONLY)] },
    {
      format: 'cjs',
      entryFileNames: FOR_JEST,
      codeSplitting: false,
      minify: { compress: false, mangle: false, codegen: true },
      postBanner: `/*! Contains ${ESM_ONLY.join(' and ')}: see LICENSES.txt */`,
    },
  );
}

/**
 * `module.require` stops users' bundlers from including dist/jest.cjs.
 * The last line never runs. It declares the named exports for ES modules that import the wrapper.
 *
 * @param {string} module @param {string} forJest @param {string} name @param {readonly string[]} names
 */
function wrapperOf(module, forJest, name, names) {
  return `'use strict';
try {
  module.exports = require('${module}');
} catch (error) {
  if (process.env.JEST_WORKER_ID === undefined) throw error;
  module.exports = module.require('${forJest}')['${name}'];
}
0 && (module.exports = { ${names.join(', ')} });
`;
}
