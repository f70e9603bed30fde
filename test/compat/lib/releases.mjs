/** Finds the stored data of the releases. */
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

const DATA = fileURLToPath(new URL('../data', import.meta.url));
const RELEASES = process.env.COMPAT_RELEASES?.split(',') ?? readdirSync(DATA);

/** Returns the folders of the releases that have a dump of this name. COMPAT_RELEASES narrows them to a list of commits. */
export const foldersWith = (name) =>
  RELEASES.map((release) => join(DATA, release)).filter((folder) => existsSync(join(folder, name)));
