/** Customers and the rules for their attributes, in PostgreSQL. */
import postgres, { type Fragment } from 'postgres';
import type { Rule } from '../rules.ts';

export const sql = postgres(process.env['DATABASE_URL'] ?? 'postgres://localhost/synapse', {
  max: 1, // PGlite's connection limit
  onnotice: () => undefined,
});

/** Describes an attribute to the language model: the shapes of its values, and its most frequent values. */
export interface Profile {
  attribute: string;
  shapes: string[];
  frequentValues: string[];
}

export async function profileOf(attribute: string): Promise<Profile> {
  const value = sql(attribute);
  const shapes = await sql<{ shape: string }[]>`
    select regexp_replace(regexp_replace(${value}, '[0-9]', '9', 'g'), '[^9[:space:][:punct:]]', 'a', 'g') as shape
    from celeriac_example.customers where ${value} <> '' group by 1 order by count(*) desc limit 20`;
  const frequent = await sql<{ value: string }[]>`
    select ${value} as value from celeriac_example.customers where ${value} <> '' group by 1 having count(*) > 100`;
  return { attribute, shapes: shapes.map((row) => row.shape), frequentValues: frequent.map((row) => row.value) };
}

export async function saveRules(versionId: string, attribute: string, rules: Rule[]): Promise<void> {
  await sql`
    insert into celeriac_example.rules values (${versionId}, ${attribute}, ${sql.json(rules)})
    on conflict (version_id, attribute) do update set rules = excluded.rules`;
}

export async function rulesOf(versionId: string, attribute: string): Promise<Rule[]> {
  const [row] = await sql<{ rules: Rule[] }[]>`
    select rules from celeriac_example.rules where version_id = ${versionId} and attribute = ${attribute}`;
  if (row === undefined) throw new Error(`version ${versionId} has no rules for ${attribute}`);
  return row.rules;
}

export async function countBroken(attribute: string, rule: Rule): Promise<number> {
  const [row] = await sql<{ count: number }[]>`
    select count(*)::int from celeriac_example.customers where ${breaks(attribute, rule)}`;
  return row?.count ?? 0;
}

export async function pickBroken(attribute: string, rule: Rule, limit: number): Promise<string[]> {
  const rows = await sql<{ customer_id: string }[]>`
    select customer_id from celeriac_example.customers where ${breaks(attribute, rule)}
    order by md5(customer_id) limit ${limit}`;
  return rows.map((row) => row.customer_id);
}

function breaks(attribute: string, rule: Rule): Fragment {
  const value = sql`trim(coalesce(${sql(attribute)}, ''))`;
  switch (rule.kind) {
    case 'filled':
      return sql`${value} = ''`;
    case 'unique':
      return sql`${value} in (select ${value} from celeriac_example.customers group by 1 having count(*) > 1)`;
    case 'one_of':
      return sql`${value} <> '' and ${value} <> all(${rule.values})`;
    case 'matches':
      return sql`${value} <> '' and ${value} !~ ${rule.pattern}`;
  }
}
