/*
 * Writes dist from src, in a second or two and without checking types. The declarations are those of the compiler's last
 * run; `npm run build` runs the compiler first (scripts/bootstrap/build.mjs).
 *
 * Usage: node scripts/build/main.mjs
 */
import { withLock } from '../bootstrap/lock.mjs';
import { inCache, inRoot } from '../bootstrap/paths.mjs';
import { bundle } from './bundle.mjs';
import { bundleForJest, commonJsEntries } from './commonjs.mjs';
import { bundleConsole } from './console.mjs';
import { declarations, isCurrentDeclaration } from './declarations.mjs';
import { billOfMaterials, swaggerUi } from './materials.mjs';
import { writeFolder } from './write.mjs';

const [modules, forJest, page] = await Promise.all([bundle(), bundleForJest(), bundleConsole()]);
const code = [...modules, ...forJest, ...commonJsEntries(modules), ...page, ...swaggerUi()];
const types = declarations();
const outputs = [...code, ...billOfMaterials(code), ...types];
// Without the compiler's output, dist keeps the declarations that it has.
const isKept = (/** @type {string} */ fileName) => types.length === 0 && isCurrentDeclaration(fileName);
await withLock(inCache('dist.lock'), async () => writeFolder(inRoot('dist'), outputs, isKept));
