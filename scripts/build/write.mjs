/* Updates a folder while programs may be starting from it. Each file is replaced atomically. */
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

/**
 * Replaces each changed file by a rename, leaves the unchanged ones alone, and then removes the files of earlier builds.
 *
 * @param {string} folder
 * @param {readonly import('./bundle.mjs').Output[]} outputs
 * @param {(fileName: string) => boolean} isKept - selects files to keep although they are not among the outputs
 */
export function writeFolder(folder, outputs, isKept) {
  for (const { fileName, code } of outputs) replaceFile(join(folder, fileName), Buffer.from(code));
  const written = new Set(outputs.map(({ fileName }) => fileName));
  for (const fileName of readdirSync(folder, { recursive: true, encoding: 'utf8' })) {
    const path = join(folder, fileName);
    if (!written.has(fileName) && !isKept(fileName) && statSync(path).isFile()) rmSync(path);
  }
}

/** @param {string} path @param {Buffer} content */
function replaceFile(path, content) {
  if (existsSync(path) && readFileSync(path).equals(content)) return;
  mkdirSync(dirname(path), { recursive: true });
  const draft = `${path}.${process.pid}.tmp`;
  writeFileSync(draft, content, { mode: content.toString('latin1', 0, 2) === '#!' ? 0o755 : 0o644 });
  renameSync(draft, path);
}
