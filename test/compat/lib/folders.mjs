/** Finds the dumps of the formats. */
import { existsSync, readdirSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';

const DATA = fileURLToPath(new URL('../data', import.meta.url));
const FOLDERS = process.env.COMPAT_DUMPS?.split(',') ?? readdirSync(DATA);

/** Returns the folders that have a dump of this name. COMPAT_DUMPS lists the folders to look in, by name or absolute path. */
export const foldersWith = (name) =>
  FOLDERS.map((folder) => resolve(DATA, folder)).filter((folder) => existsSync(join(folder, name)));
