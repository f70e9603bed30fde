/** Rules for the values of an attribute. A language model chooses among these kinds, so it never writes SQL. */
import { z } from 'zod';

const Rule = z.discriminatedUnion('kind', [
  z.object({ kind: z.literal('filled') }),
  z.object({ kind: z.literal('unique') }),
  z.object({ kind: z.literal('one_of'), values: z.array(z.string()) }),
  z.object({ kind: z.literal('matches'), pattern: z.string() }),
]);

export const Rules = z.object({ rules: z.array(Rule) });

export type Rule = z.infer<typeof Rule>;

export interface Finding {
  attribute: string;
  rule: Rule;
  /** The number of rows that violate the rule. */
  broken: number;
}
