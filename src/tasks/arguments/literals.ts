/** Reads a parameter's default value from the source code if it is a literal. No code is evaluated. */
import type { AnyNode } from 'acorn';

/**
 * Parses the source text of a default value if it is `true`, `false`, `null`, `[]` or an integer. Returns undefined
 * for anything else.
 */
export function literalOfWord(word: string): unknown {
  if (word === 'null') return null;
  if (word === '[]') return [];
  if (word === 'true' || word === 'false') return word === 'true';
  return /^-?\d+$/u.test(word) ? Number(word) : undefined;
}

/**
 * Returns the value of a literal AST node, or undefined for any other expression. Non-literal members of an object or
 * array become undefined.
 */
export function literalOf(node: AnyNode | null): unknown {
  if (node?.type === 'Literal') return node.value;
  if (node?.type === 'TemplateLiteral') return node.expressions.length === 0 ? node.quasis[0]?.value.cooked : undefined;
  if (node?.type === 'UnaryExpression') {
    const value = literalOf(node.argument);
    if (typeof value !== 'number') return undefined;
    // Minifiers write true and false as !0 and !1.
    if (node.operator === '!') return value === 0;
    return node.operator === '-' ? -value : undefined;
  }
  if (node?.type === 'ArrayExpression')
    return node.elements.some((each) => each?.type === 'SpreadElement') ? undefined : node.elements.map(literalOf);
  if (node?.type !== 'ObjectExpression') return undefined;
  const entries: [string, unknown][] = [];
  for (const property of node.properties) {
    if (property.type !== 'Property' || property.computed) return undefined;
    const { key, value } = property;
    entries.push([key.type === 'Identifier' ? key.name : String(literalOf(key)), literalOf(value)]);
  }
  return Object.fromEntries(entries);
}
