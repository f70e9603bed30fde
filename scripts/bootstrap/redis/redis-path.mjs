/*
 * Creates a folder for the PATH in which `redis-server` and `valkey-server` run the server that the bootstrap found, so
 * that tests can start it by name. Adds `redis-cli` if a client is next to the server binary.
 */
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { writeLauncher } from '../launcher.mjs';
import { inCache } from '../paths.mjs';

/**
 * @param {string} binary
 * @param {string | undefined} libraryPath
 * @param {string} [folder]
 * @returns {string} the folder
 */
export function putOnPath(binary, libraryPath, folder = inCache('bin')) {
  const client = ['redis-cli', 'valkey-cli']
    .map((name) => join(dirname(binary), name))
    .find((path) => existsSync(path));
  const programs = {
    'redis-server': binary,
    'valkey-server': binary,
    ...(client === undefined ? {} : { 'redis-cli': client }),
  };
  for (const [name, program] of Object.entries(programs)) writeLauncher(folder, name, { binary: program, libraryPath });
  return folder;
}
