/*
 * Bundles src into a few files, because startup time is mostly spent resolving, reading and linking modules. The entry
 * points of package.json, threads and child processes keep their paths. Shared code goes to dist/parts. Dependencies
 * stay external.
 *
 * The output is not minified, so that stack traces are readable. Only types and comments are removed.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { isAbsolute, join, posix, relative } from 'node:path';
import { rolldown } from 'rolldown';
import { parseSync, Visitor } from 'rolldown/utils';
import { inRoot } from '../bootstrap/paths.mjs';
import { embedLua } from './lua.mjs';

/** Modules that are imported or started from outside: by package.json, or by src/util/system/sibling-module.ts. */
const ENTRIES = [
  'index',
  'types',
  'celery-node/celery-node',
  'testing/index',
  'express/index',
  'sentry/index',
  'cli/main',
  'worker/pool/child/child-main',
];

/**
 * The entries whose source has another path, because src/app composes them for the core.
 * @type {Record<string, string>}
 */
const SOURCES = { 'worker/pool/child/child-main': 'app/pool-child' };

/** Threads that share no code with the program: each loads one file. */
const THREADS = [
  'broker/leases/lease-thread',
  'worker/control/fallback-responder-thread',
  'worker/probes/probe-thread',
];

/**
 * Chunks of modules that are always loaded together. Each pattern matches a chunk's root modules. A module that several
 * chunks need goes into the first of them.
 */
const PARTS = {
  start: /\/src\/cli\/process\/(?:early-stop|closed-pipes)\.ts$/u,
  client: /\/src\/index\.ts$/u,
  'pool-child': /\/src\/worker\/pool\/child\/child-(?:runner|runtime|logger|port)\.ts$/u,
  worker: /\/src\/(?:app\/worker|worker\/pool\/create)\.ts$/u,
  cli: /\/src\/cli\/command-line\.ts$/u,
  tools: /\/src\/cli\/commands\/others\.ts$/u,
};

/** Stays CommonJS, and a file of its own. */
const PACKAGES = 'util/packages.cjs';

/** The packages of that file that are copied, unchanged, as CommonJS. */
const COPIES = [
  // As a dependency, msgpackr would bring a package with an install script, for which pnpm refuses the whole install.
  // That package only speeds up reading.
  { name: 'msgpackr', module: 'msgpackr/pack.js', file: 'msgpackr.cjs' },
  // It consists of ES modules, which jest cannot require, and loads several times faster as one file.
  { name: '@exodus/bytes/encoding-lite.js', module: '@exodus/bytes/encoding-lite.js', file: 'encoding.cjs' },
];

/**
 * Importing a CommonJS package makes Node.js analyze its exports, which costs each thread 4 MiB. The main thread keeps
 * its import, because users' bundlers must see it.
 * @type {import('rolldown').Plugin}
 */
const requireIoredis = {
  name: 'require-ioredis',
  resolveId: (id) => (id === 'ioredis' ? '\0ioredis' : null),
  load: (id) =>
    id === '\0ioredis'
      ? `import { createRequire } from 'node:module';
         export const { AbstractConnector, Command, Redis } = createRequire(import.meta.url)('ioredis');`
      : null,
};

/**
 * Replaces the module that names SQLite's thread and child with one that contains their code.
 * @type {import('rolldown').Plugin}
 */
const embedSqlitePrograms = {
  name: 'embed-sqlite-programs',
  async load(id) {
    if (id !== inRoot('src', 'backend/sql/sqlite-programs.ts')) return null;
    const exports = ['relay', 'child'].map(async (name) => {
      const [file] = await generate({ input: inRoot('src', `backend/sql/sqlite-${name}.ts`) }, { format: 'cjs' });
      return `export const ${name.toUpperCase()} = ${JSON.stringify(file?.code)};`;
    });
    return (await Promise.all(exports)).join('\n');
  },
};

/** Files that the code reads at run time, by a path relative to their module. */
const ASSETS = readdirSync(inRoot('src', 'cli/adopt/python'))
  .filter((name) => name.endsWith('.py'))
  .map((name) => `cli/adopt/python/${name}`);

/**
 * A file of dist. `moduleIds` are the paths of its sources, for the bill of materials.
 * @typedef {{ fileName: string, code: string | Buffer, moduleIds?: readonly string[], exports?: readonly string[] }} Output
 */

/** @returns {Promise<Output[]>} */
export async function bundle() {
  const groups = Object.entries(PARTS).map(([name, test], i) => ({ name, test, priority: 10 - i }));
  const packages = COPIES.reduce(
    (code, { name, file }) => code.replace(`require('${name}')`, `require('./${file}')`),
    readFileSync(inRoot('src', PACKAGES), 'utf8'),
  );
  const outputs = await Promise.all([
    esModules(ENTRIES, { groups }),
    ...THREADS.map((thread) => esModules([thread], false, [requireIoredis])),
    ...COPIES.map(({ module, file }) =>
      generate({ input: inRoot('node_modules', module) }, { format: 'cjs', entryFileNames: `util/${file}` }),
    ),
  ]);
  return [
    ...outputs.flat(),
    ...ASSETS.map((fileName) => ({ fileName, code: readFileSync(inRoot('src', fileName)) })),
    { fileName: PACKAGES, code: packages },
  ];
}

/**
 * @param {readonly string[]} entries
 * @param {import('rolldown').OutputOptions['codeSplitting']} codeSplitting
 * @param {import('rolldown').Plugin[]} plugins
 */
function esModules(entries, codeSplitting, plugins = []) {
  const input = Object.fromEntries(entries.map((name) => [name, inRoot('src', `${SOURCES[name] ?? name}.ts`)]));
  return generate(
    { input, plugins: [...plugins, ...sourcePlugins()] },
    { format: 'es', entryFileNames: '[name].js', chunkFileNames: 'parts/[name].js', codeSplitting },
  );
}

/**
 * @param {import('rolldown').InputOptions} input
 * @param {import('rolldown').OutputOptions} output
 * @returns {Promise<Output[]>}
 */
export async function generate(input, output) {
  const bundler = await rolldown({
    cwd: inRoot(),
    platform: 'node',
    tsconfig: false,
    transform: { target: 'node26' },
    logLevel: 'warn',
    ...input,
  });
  try {
    // keepNames: error classes and handler parameters are identified by their names.
    const { output: files } = await bundler.generate({ keepNames: true, comments: false, ...output });
    return files.flatMap((file) => {
      if (file.type !== 'chunk') return [];
      const { fileName, code, moduleIds, exports } = file;
      return [{ fileName, code: asAscii(withFreeImports(code)), moduleIds, exports }];
    });
  } finally {
    await bundler.close();
  }
}

/**
 * The plugins for every bundle of src.
 * @param {readonly string[]} copied - packages to copy into the bundle; all others stay imports
 * @returns {import('rolldown').Plugin[]}
 */
export function sourcePlugins(copied = []) {
  return [
    embedLua(inRoot('src')),
    embedSqlitePrograms,
    {
      name: 'celeriac',
      resolveId(id) {
        if (id.endsWith('/packages.cjs')) return { id: PACKAGES, external: true };
        const isPackage = !id.startsWith('.') && !id.startsWith('\0') && !isAbsolute(id);
        return isPackage && !copied.includes(id) ? { id, external: true } : null;
      },
      transform: { filter: { code: 'import.meta.' }, handler: keepPlace },
      renderChunk,
    },
  ];
}

/**
 * Rewrites `import.meta` to the path that the module would have in dist without bundling. Modules use it to find nearby
 * files, such as the entry points of threads.
 *
 * @param {string} code
 * @param {string} id - the module's path
 */
function keepPlace(code, id) {
  if (!id.startsWith(join(inRoot('src'), '/'))) return null;
  const place = `placeInDist('${relative(inRoot('src'), id).replaceAll('\\', '/').replace(/ts$/u, 'js')}')`;
  /** @type {Record<string, string>} */
  const values = {
    url: `${place}.href`,
    dirname: `process.getBuiltinModule('url').fileURLToPath(new URL('.', ${place}))`,
  };
  let [kept, from] = ['', 0];
  // Uses the syntax tree, because the code that `adopt` generates has `import.meta` inside a string.
  new Visitor({
    MemberExpression({ object, property, start, end }) {
      if (object.type !== 'MetaProperty' || property.type !== 'Identifier' || !(property.name in values)) return;
      kept += code.slice(from, start) + values[property.name];
      from = end;
    },
  }).visit(parseSync(id, code).program);
  return kept + code.slice(from);
}

/** @param {string} code @param {{ fileName: string }} chunk @param {{ format: string }} options */
function renderChunk(code, { fileName }, { format }) {
  const up = posix.relative(posix.dirname(fileName), '.') || '.';
  // The file prepares users' ES bundles for ioredis, so it must run before it.
  const ordered = code.replace(/^import .* from "ioredis";$/mu, `import "${PACKAGES}";\n$&`);
  const finished = ordered.replaceAll(`"${PACKAGES}"`, `"${up}/${PACKAGES}"`);
  if (!finished.includes('placeInDist(')) return finished;
  // Avoids `new URL(..., import.meta.url)`, which makes bundlers include all of dist, and the global `URL`, which makes
  // Next.js try to resolve the path as a module.
  return `${finished}
function placeInDist(path) {
  const { URL: Place } = process.getBuiltinModule('url');
  const here = ${format === 'cjs' ? "process.getBuiltinModule('url').pathToFileURL(__filename)" : 'import.meta.url'};
  return new Place(\`${up}/\${path}\`, here);
}
`;
}

/** Marks computed `import()` calls, so that users' bundlers do not try to resolve them. @param {string} code */
function withFreeImports(code) {
  return code.replace(/\bimport\((?!["'])/gu, 'import(/* webpackIgnore: true */ /* @vite-ignore */ ');
}

/** One curly quote makes V8 keep the whole file with two bytes per character. @param {string} code */
function asAscii(code) {
  return code.replace(/[\x80-\uffff]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`);
}
