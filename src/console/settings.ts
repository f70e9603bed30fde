/** The reference of the settings, which the manager serves beside the page. It is loaded once, when first needed. */
import { useEffect } from 'preact/hooks';
import { ApiError, type Resource } from './api.ts';
import type { Setting } from './documents.ts';
import { Store } from './store.ts';

const settings = new Store<Resource<readonly Setting[]>>({ data: undefined, error: undefined });
let loading: Promise<void> | undefined;

async function load(): Promise<void> {
  try {
    const response = await fetch('console/settings.json');
    const reference = (await response.json()) as { settings?: Setting[] };
    if (reference.settings === undefined) throw new Error(response.statusText);
    settings.set({ data: reference.settings, error: undefined });
  } catch {
    // The next component that needs the reference tries again.
    loading = undefined;
    settings.set({ data: undefined, error: new ApiError(0, 'The reference of the settings could not be loaded.') });
  }
}

export function useSettings(): Resource<readonly Setting[]> {
  useEffect(() => void (loading ??= load()), []);
  return settings.use();
}
