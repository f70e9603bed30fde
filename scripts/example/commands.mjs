/*
 * Creates the `celeriac`, `celery` and `python` commands, so that examples can use them as a reader would type them.
 * They run this checkout and its Python environment.
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { inCache, inRoot } from '../bootstrap/paths.mjs';

/**
 * @param {string} python the interpreter that has Celery
 * @returns {string} the folder to prepend to the PATH
 */
export function commandsFolder(python) {
  const folder = inCache('example', 'bin');
  mkdirSync(folder, { recursive: true });
  for (const [name, command] of Object.entries({
    celeriac: [process.execPath, inRoot('dist', 'cli', 'main.js')],
    celery: [python, '-m', 'celery'],
    python: [python],
  })) {
    const words = command.map((word) => `'${word.replaceAll("'", "'\\''")}'`);
    writeFileSync(`${folder}/${name}`, `#!/bin/sh\nexec ${words.join(' ')} "$@"\n`, { mode: 0o755 });
  }
  return folder;
}
