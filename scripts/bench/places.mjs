/** Paths that the benchmark uses, independent of the current directory. */
import { fileURLToPath } from 'node:url';

export const projectRoot = fileURLToPath(new URL('../../', import.meta.url));
export const recording = fileURLToPath(new URL('traffic/realistic.json.gz', import.meta.url));
export const workers = fileURLToPath(new URL('workers/', import.meta.url));
