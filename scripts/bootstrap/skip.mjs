/*
 * CELERIAC_BOOTSTRAP_SKIP is a comma-separated list of sources that the bootstrap skips. It allows testing a fallback
 * on a machine where an earlier source works.
 * Redis: url, path, cache, deb, conda, apt, docker, stand-in. Pip: pip-bundled, pip-module, pip-apt, pip-index.
 * Python: python (none at all), venv, system-celery.
 */

/** @param {string} way */
export const isSkipped = (way) =>
  (process.env.CELERIAC_BOOTSTRAP_SKIP ?? '')
    .split(',')
    .map((entry) => entry.trim())
    .includes(way);

export const SKIPPED = 'skipped by CELERIAC_BOOTSTRAP_SKIP';
