/** Tells from the source of a class whether it has private members, which nothing else shows. */
import { acorn } from '../packages.cjs';

/** A private member, also as compilers write it for older targets, or as a `WeakMap` by hand. */
const PRIVATE_MEMBER = /#[\p{ID_Start}_$]|_classPrivate|_class_private|__private|\.get\(this\)/u;

const known = new WeakMap<object, boolean>();

/** Returns true if a class, without its parents, has private members. */
export function hasPrivateMembers(type: unknown): boolean {
  if (typeof type !== 'function') return false;
  if (!known.has(type)) {
    const source = Function.prototype.toString.call(type);
    known.set(type, PRIVATE_MEMBER.test(source) && PRIVATE_MEMBER.test(codeOf(source)));
  }
  return known.get(type) === true;
}

/** Returns a source without its spaces, comments, texts and regular expressions, or all of it if its syntax is unknown. */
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
