/**
 * Loads user modules that are written in TypeScript. If the module's project has tsx, that is used. It is resolved from
 * the module, so that the project's own version applies. Otherwise, Node's built-in type stripping is
 * used. tsx is preferred because type stripping supports neither enums nor importing a `.ts` file by its
 * `.js` name.
 */
import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';

export function isTypeScript(file: string): boolean {
  return /\.[mc]?ts$/u.test(file);
}

/** True if this Node.js process runs TypeScript without a loader. `--no-strip-types` turns that off. */
const isNative = Boolean(process.features.typescript);

/**
 * Returns true if `import` can load the file. JavaScript always works, and TypeScript needs native support or tsx in
 * the project.
 */
export const canImport = (file: string): boolean => isNative || !isTypeScript(file) || find('tsx', file) !== null;

/** Prepares a file for `import` by loading tsx if needed. Loading tsx twice, or after `--import tsx`, has no effect. */
export async function prepareImport(file: string): Promise<void> {
  const loader = isTypeScript(file) ? find('tsx', file) : null;
  if (loader !== null) await import(pathToFileURL(loader).href);
}

/**
 * Prepares a file for `require` by loading tsx if needed. Without a loader, `require` would parse TypeScript as
 * JavaScript. Returns true if the file can be loaded.
 */
export function prepareRequire(file: string): boolean {
  const require = createRequire(file);
  // oxlint-disable-next-line typescript/no-deprecated -- loaders of TypeScript still tell that way that they are there
  if (!isTypeScript(file) || (!isNative && '.ts' in require.extensions)) return true;
  const loader = find('tsx/cjs', file);
  if (loader === null) return isNative;
  require(loader);
  return true;
}

/** Advice for the user when Node.js cannot load a TypeScript file. */
export const TYPESCRIPT_ADVICE =
  'this Node.js does not run TypeScript by itself; install tsx in the project, or compile the module first';

/**
 * Returns advice if an import failed because Node.js cannot run TypeScript that tsx could run. Returns undefined for
 * any other error.
 *
 * @param error - the error thrown by `import`
 * @param folder - the project's directory
 */
export function adviceOn(error: unknown, folder: string): string | undefined {
  if (!(error instanceof Error) || find('tsx', join(folder, 'any.js')) !== null) return undefined;
  const { code, url } = error as NodeJS.ErrnoException & { readonly url?: string };
  if (code === 'ERR_UNSUPPORTED_TYPESCRIPT_SYNTAX')
    return 'Node.js can only strip types and does not support this TypeScript syntax: install tsx in the project';
  if (code !== 'ERR_MODULE_NOT_FOUND' || !/^file:.*\.[mc]?js$/u.test(url ?? '')) return undefined;
  const source = fileURLToPath(url as string).replace(/js$/u, 'ts');
  return existsSync(source)
    ? `there is ${source}, which Node.js imports by this name only: install tsx in the project`
    : undefined;
}

function find(loader: string, file: string): string | null {
  try {
    return createRequire(file).resolve(loader);
  } catch {
    return null;
  }
}
