/** Detects private members from the source of a class, because reflection does not show them. */
import { acorn } from '../packages.cjs';

/** A private member as compilers write it for older targets, or as a `WeakMap` by hand. */
const COMPILED_MEMBER = /_classPrivate|_class_private|__private|\.get\(this\)/u;
/** The same with minified names, and so without spaces: `o(this,t,0)`. */
const MINIFIED_MEMBER = /[{;,][\w$]{1,3}\(this,[\w$]{1,3}[,)]/u;

const known = new WeakMap<object, boolean>();

/** Returns true if a class, without its parents, has private members. */
export function hasPrivateMembers(type: unknown): boolean {
  if (typeof type !== 'function') return false;
  if (!known.has(type)) {
    const source = Function.prototype.toString.call(type);
    const isCompiled = [COMPILED_MEMBER, MINIFIED_MEMBER].some(
      (form) => form.test(source) && form.test(codeOf(source)),
    );
    known.set(type, isCompiled || (source.includes('#') && declaresPrivateMember(source)));
  }
  return known.get(type) === true;
}

/** Static members and those of inner classes do not count. A source whose syntax is unknown counts as having one. */
function declaresPrivateMember(source: string): boolean {
  const options = { ecmaVersion: 'latest', checkPrivateFields: false, allowImportExportEverywhere: true } as const;
  try {
    const type = acorn().parseExpressionAt(source, 0, options);
    const members = type.type === 'ClassExpression' ? type.body.body : [];
    return members.some((member) => 'key' in member && member.key.type === 'PrivateIdentifier' && !member.static);
  } catch {
    return true;
  }
}

/**
 * Returns a source without its spaces, comments, strings and regular expressions, or all of it if its syntax is
 * unknown.
 */
export function codeOf(source: string): string {
  const { tokenizer, tokTypes } = acorn();
  const texts = [tokTypes.string, tokTypes.template, tokTypes.invalidTemplate, tokTypes.regexp];
  try {
    const tokens = [...tokenizer(source, { ecmaVersion: 'latest' })];
    return tokens.map(({ type, start, end }) => (texts.includes(type) ? '' : source.slice(start, end))).join('');
  } catch {
    return source;
  }
}
