/*
 * Removes the user's `CELERY_*` variables from the environment of the programs that the scripts start. Otherwise demos
 * and tests would send their tasks to the user's broker.
 */

/**
 * @param {NodeJS.ProcessEnv} env
 * @returns {NodeJS.ProcessEnv}
 */
export const withoutCelerySettings = (env) =>
  Object.fromEntries(Object.entries(env).filter(([name]) => !name.startsWith('CELERY_')));
