/**
 * Cuts the arguments out of a serialized `[args, kwargs, embed]`. The embed is found from the end, so the body may lack
 * its beginning. If the embed is not found whole, the result is no task body, or has no embed.
 */
import { JSON_TYPE, MSGPACK_TYPE, YAML_TYPE } from './serializers/serializers.ts';

const [QUOTE, BACKSLASH, OPEN_OBJECT, CLOSE_OBJECT] = Buffer.from('"\\{}');

const cut = (noArguments: string, findEmbed: (body: Buffer) => number) => (data: Buffer | string) => {
  const body = typeof data === 'string' ? Buffer.from(data) : data;
  return Buffer.concat([Buffer.from(noArguments, 'latin1'), body.subarray(findEmbed(body))]);
};

/** By content type. */
export const WITHOUT_ARGUMENTS = new Map<string | null, (body: Buffer | string) => Buffer>([
  [JSON_TYPE, cut('[[], {}, ', lastJsonObject)],
  // Only the items of the outermost list are not indented.
  [YAML_TYPE, cut('- []\n- {}', (body) => body.lastIndexOf('\n- '))],
  // msgpack cannot be read backward. Celery and celeriac write the embed as a map of four keys, with this one first.
  [MSGPACK_TYPE, cut('\x93\x90\x80', (body) => body.lastIndexOf('\x84\xa9callbacks', body.length, 'latin1'))],
]);

/** Returns the offset of the object that closes last, or the length of the text if it has no whole one. */
function lastJsonObject(text: Buffer): number {
  for (let at = text.length - 1, depth = 0, isInString = false; at >= 0; at -= 1) {
    // A quote within a string always follows a backslash, and the opening one never does.
    if (text[at] === QUOTE) isInString = !isInString || text[at - 1] === BACKSLASH;
    else if (isInString) continue;
    else if (text[at] === CLOSE_OBJECT) depth += 1;
    else if (text[at] === OPEN_OBJECT && (depth -= 1) === 0) return at;
  }
  return text.length;
}
