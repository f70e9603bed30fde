/** Finds the positional arguments whose parameters have secret names. */
import type { Parameter } from './parameters.ts';

/** Returns a test of an argument's index, or undefined if no positional parameter is secret. */
export function secretPositions(
  parameters: readonly Pick<Parameter, 'name' | 'kind'>[],
  isSecret: (name: string) => boolean,
): ((index: number) => boolean) | undefined {
  const positional = parameters.filter(({ kind }) => kind !== 'keywords');
  const secrets = positional.map(({ name }) => isSecret(name));
  if (!secrets.includes(true)) return undefined;
  const restAt = positional.findIndex(({ kind }) => kind === 'rest' || kind === 'varargs');
  return (index) => secrets[restAt === -1 ? index : Math.min(index, restAt)] === true;
}
