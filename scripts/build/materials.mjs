/*
 * Lists the third-party code that is copied into dist. `npm ls`, `npm audit` and `npm sbom` cannot see it, so the
 * package ships a bill of materials (CycloneDX) and the licenses. Both are generated from the sources of the built
 * files, so a new copy cannot be forgotten.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { inRoot } from '../bootstrap/paths.mjs';

const SWAGGER_FILES = [
  'swagger-ui.css',
  'swagger-ui-bundle.js',
  'swagger-ui-bundle.js.LICENSE.txt',
  'LICENSE',
  'NOTICE',
];

/**
 * Swagger UI, for the job manager's page (src/manager/api/page.ts). As a dependency it would bring a script that reports
 * each installation.
 *
 * @returns {import('./bundle.mjs').Output[]}
 */
export function swaggerUi() {
  return SWAGGER_FILES.map((name) => {
    const source = inRoot('node_modules', 'swagger-ui-dist', name);
    return { fileName: `manager/api/swagger-ui/${name}`, code: readFileSync(source), moduleIds: [source] };
  });
}

/**
 * @param {readonly import('./bundle.mjs').Output[]} outputs
 * @returns {import('./bundle.mjs').Output[]}
 */
export function billOfMaterials(outputs) {
  const copies = copiedPackages(outputs);
  const bill = {
    bomFormat: 'CycloneDX',
    specVersion: '1.5',
    version: 1,
    metadata: { component: componentOf(inRoot()) },
    components: copies.map(({ folder, files }) => ({
      ...componentOf(folder),
      evidence: { occurrences: files.map((file) => ({ location: `dist/${file}` })) },
    })),
  };
  const licences = copies.map(({ folder }) => licenceOf(folder)).join('\n---\n\n');
  return [
    { fileName: 'bom.cdx.json', code: `${JSON.stringify(bill, null, 2)}\n` },
    { fileName: 'LICENSES.txt', code: `These files contain parts of the following packages.\n\n${licences}` },
  ];
}

/** The folders of the copied packages, each with the files of dist that contain it. */
function copiedPackages(/** @type {readonly import('./bundle.mjs').Output[]} */ outputs) {
  /** @type {Map<string, Set<string>>} */
  const copies = new Map();
  for (const { fileName, moduleIds = [] } of outputs) {
    for (const id of moduleIds.filter((path) => !path.startsWith(inRoot('src')))) {
      const [folder] = /^.*\/node_modules\/(?:@[^/]+\/)?[^/]+/u.exec(id) ?? [];
      if (folder !== undefined) copies.set(folder, (copies.get(folder) ?? new Set()).add(fileName));
    }
  }
  return [...copies.keys()].sort().map((folder) => ({ folder, files: [...(copies.get(folder) ?? [])].sort() }));
}

/** @param {string} folder */
function componentOf(folder) {
  const { name, version, license } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'));
  const purl = `pkg:npm/${name.replace('@', '%40')}@${version}`;
  return { type: 'library', name, version, purl, licenses: [{ license: { id: license } }] };
}

/** @param {string} folder */
function licenceOf(folder) {
  const { name, version } = componentOf(folder);
  const file = readdirSync(folder).find((entry) => /^licen[cs]e/iu.test(entry));
  if (file === undefined) throw new Error(`${name} is copied into dist, but has no licence file`);
  return `${name} ${version}\n\n${readFileSync(join(folder, file), 'utf8').trim()}\n`;
}
