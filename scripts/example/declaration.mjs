/*
 * Reads example.yaml, which defines an example. Its fields are explained in examples/README.md.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { parse } from 'yaml';
import { z } from 'zod';
import { BootstrapError } from '../bootstrap/log.mjs';
import { inRoot } from '../bootstrap/paths.mjs';
import { PROGRAMS } from './programs.mjs';

const Declaration = z.strictObject({
  about: z.string(),
  needs: z.array(z.enum(PROGRAMS)).default([]),
  env: z.record(z.string().regex(/^[A-Z_][A-Z0-9_]*$/u), z.coerce.string()).default({}),
  start: z.record(z.string().regex(/^[a-z][a-z0-9-]*$/u), z.string()),
  show: z.union([z.string().transform((command) => [command]), z.array(z.string()).min(1)]),
});

/** @typedef {z.infer<typeof Declaration> & { name: string, folder: string }} Example */

const FILE = 'example.yaml';

/** @returns {Example[]} */
export const listExamples = () =>
  readdirSync(inRoot('examples'))
    .filter((name) => existsSync(inRoot('examples', name, FILE)))
    .map(readExample);

/**
 * @param {string} name
 * @returns {Example}
 */
export function readExample(name) {
  const folder = inRoot('examples', name);
  const path = inRoot('examples', name, FILE);
  if (!existsSync(path)) {
    const known = listExamples().map((example) => example.name);
    throw new BootstrapError(`there is no example ${name} (there are: ${known.join(', ')})`);
  }
  const { success, data, error } = Declaration.safeParse(parse(readFileSync(path, 'utf8')));
  if (!success) throw new BootstrapError(`examples/${name}/${FILE}:\n${z.prettifyError(error)}`);
  return { ...data, name, folder };
}
