/*
 * Bundles the console into one script and one style sheet. src/manager/api/operations/console-page.ts serves them.
 */
import { readFileSync } from 'node:fs';
import { rolldown } from 'rolldown';
import { inRoot } from '../bootstrap/paths.mjs';

const FOLDER = 'manager/api/operations/console';

/** @returns {Promise<import('./bundle.mjs').Output[]>} */
export async function bundleConsole() {
  const bundler = await rolldown({
    cwd: inRoot(),
    input: inRoot('src', 'console', 'main.tsx'),
    platform: 'browser',
    tsconfig: false,
    transform: { target: 'es2022', jsx: { runtime: 'automatic', importSource: 'preact' } },
    logLevel: 'warn',
  });
  try {
    const [{ code, moduleIds }] = (await bundler.generate({ format: 'es', minify: true })).output;
    const styles = [inRoot('node_modules', 'uplot', 'dist', 'uPlot.min.css'), inRoot('src', 'console', 'style.css')];
    return [
      { fileName: `${FOLDER}/main.js`, code, moduleIds },
      {
        fileName: `${FOLDER}/style.css`,
        code: styles.map((file) => readFileSync(file, 'utf8')).join('\n'),
        moduleIds: styles,
      },
      ...['index.html', 'icon.svg'].map((name) => ({
        fileName: `${FOLDER}/${name}`,
        code: readFileSync(inRoot('src', 'console', name)),
      })),
    ];
  } finally {
    await bundler.close();
  }
}
