/**
 * Keeps Python's concurrency. A task that is safe at two calls at once can write duplicates at celeriac's default of 100.
 * The value is the user's to tune, so `--check` does not compare it.
 */
import type { AdoptedFolder } from './folder.ts';
import type { Adoption } from './settings.ts';

const SETTING = 'worker_concurrency';

/**
 * Adds Python's concurrency to the settings of a new folder. An existing folder keeps its value, or stays without one.
 */
export function withConcurrency(adoption: Adoption, folder: AdoptedFolder): Adoption {
  const isNew = !folder.has('adopt.lock') || !folder.has('settings.json');
  // The first value is in the .new file if the folder had a settings.json of its own.
  const earlier = { ...folder.readJson('settings.json.new'), ...folder.readJson('settings.json') };
  if (!(SETTING in earlier) && !isNew) return adoption;
  const value = SETTING in earlier ? earlier[SETTING] : adoption.concurrency;
  // The setting comes first, so that adding or removing it changes no comma on another line of the file.
  return { ...adoption, settings: { [SETTING]: value, ...adoption.settings } };
}
