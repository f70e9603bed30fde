/** Decides which names of arguments, fields and HTTP headers belong to secrets. */
import { isSecretName } from '../../util/values/masked-url.ts';

/** The value of the setting `celeriac_secret_names`. */
export type SecretNames = readonly string[];

/** Matched as whole words, because they are also parts of ordinary words, such as `author`. */
const WORDS =
  'o?auth|authori[sz]ation|cookies?|pwd?|psw|jwt|bearer|t?otp|[cx]srf|cv[vc]2?|ssn|j?session_?id|phpsessid|' +
  'credit_?card|card_?number';
/** The last words of the names that `isSecretName` accepts, if the value is the secret itself. */
const NOUNS = '[a-z]*(?:token|secret|password)|(?:api)?key|pass(?:wd|phrase)?|signature|credentials?';

const HAS_WORD = new RegExp(`_(?:${WORDS})_|^_pin_(?:code_)?$`, 'u');
const ENDS_IN_WORD = new RegExp(`_(?:${WORDS}|${NOUNS})_$`, 'u');

/** Converts `X-Auth-Token`, `xAuthToken` and `X_AUTH_TOKEN` to `_x_auth_token_`. */
function wordsOf(name: string): string {
  return `_${name.replace(/(?<=[\p{Ll}\d])(?=\p{Lu})|(?<=\p{Lu})(?=\p{Lu}\p{Ll})/gu, '_')}_`
    .toLowerCase()
    .replace(/[^\p{L}\d]+/gu, '_');
}

function isListed(words: string, secretNames: SecretNames): boolean {
  return secretNames.some((name) => words.includes(wordsOf(name)));
}

/** Returns true if the value of a key or keyword argument with this name is to be masked. */
export function isSecretKey(name: string, secretNames: SecretNames): boolean {
  if (isSecretName(name)) return true;
  const words = wordsOf(name);
  return HAS_WORD.test(words) || isListed(words, secretNames);
}

/**
 * A stricter test, for a string that may not be a name at all, such as an item of a tuple. It accepts `X-Api-Key`, but
 * not `password_reset`.
 */
export function isSecretLabel(name: string, secretNames: SecretNames): boolean {
  const words = wordsOf(name);
  return (ENDS_IN_WORD.test(words) && isSecretKey(name, secretNames)) || isListed(words, secretNames);
}
