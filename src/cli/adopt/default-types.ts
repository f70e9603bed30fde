/** Python does not check a default against its type hint, as in `force: bool = 0`, but TypeScript does. */
import { isObjectNotArray } from '../../util/values/objects.ts';
import { exactJson } from './exact-json.ts';
import { literal } from './typescript.ts';

/** Returns the type, with the value as a further member unless the type is known to include it. */
export function typeIncluding(type: string, value: unknown): string {
  return includes(type, value) ? type : `${type} | ${typeof value === 'bigint' ? 'bigint' : literal(value)}`;
}

function includes(type: string, value: unknown): boolean {
  return split(type, '|').some((member) => {
    if (['unknown', typeof value, exactJson(value, { suffix: 'n' })].includes(member)) return true;
    const [, item, field, tuple] = /^(?:Array<(.*)>|Record<string, (.*)>|\[(.*)\])$/su.exec(member) ?? [];
    if (field !== undefined)
      return isObjectNotArray(value) && Object.values(value).every((each) => includes(field, each));
    if (!Array.isArray(value)) return false;
    if (item !== undefined) return value.every((each) => includes(item, each));
    const items = tuple === undefined ? undefined : split(tuple, ',');
    return items?.length === value.length && items.every((each, i) => includes(each, value[i]));
  });
}

/** Splits a type at each separator that is outside of brackets and strings. */
function split(type: string, separator: string): string[] {
  const parts: string[] = [];
  let [depth, start] = [0, 0];
  for (const { 0: token, index } of type.matchAll(/"(?:[^"\\]|\\.)*"|[<>[\]{}|,]/gu)) {
    depth += Number('<[{'.includes(token)) - Number('>]}'.includes(token));
    if (depth > 0 || token !== separator) continue;
    parts.push(type.slice(start, index).trim());
    start = index + 1;
  }
  return [...parts, type.slice(start).trim()];
}
