/** Decides which names of settings, arguments, fields, URL parameters and HTTP headers belong to secrets. */

/** The value of the setting `celeriac_secret_names`. */
export type SecretNames = readonly string[];

/** Matches the names of settings that Celery hides (app/utils.py HIDDEN_SETTINGS), also as parts of words. */
const PARTS = /(?:^|[._-])api|token|key|secret|pass|signature|credential/iu;

/** Matched as whole words, because they are also parts of ordinary words, such as `author`. */
const WORDS =
  'o?auth|authori[sz]ation|cookies?|pwd?|psw|jwt|bearer|t?otp|[cx]srf|cv[vc]2?|ssn|j?session_?id|phpsessid|' +
  'credit_?card|card_?number';
/** The last words of the names that `isSecretName` accepts, if the value is the secret itself. */
const NOUNS = '[a-z]*(?:token|secret|password)|(?:api)?key|pass(?:wd|phrase)?|signature|credentials?';

/** Parts of names whose values are not secret, such as Redis key names, routing keys and paths of key files. */
const HARMLESS =
  /key_?prefix|routing_?key|unacked_(?:index_|mutex_)?key|keyfile|keepalive|pass(?:es|ed|ing)|jwt_(?=issuer|audience|[a-z]+_claim)/giu;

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

/** Returns true if the value of a setting, key or keyword argument with this name is to be masked. */
export function isSecretName(name: string, secretNames: SecretNames = []): boolean {
  const rest = name.replace(HARMLESS, '_');
  return (
    PARTS.test(rest) || HAS_WORD.test(wordsOf(rest)) || (secretNames.length > 0 && isListed(wordsOf(name), secretNames))
  );
}

/**
 * A stricter test, for a string that may not be a name at all, such as an item of a tuple. It accepts `X-Api-Key`, but
 * not `password_reset`.
 */
export function isSecretLabel(name: string, secretNames: SecretNames): boolean {
  const words = wordsOf(name);
  return (ENDS_IN_WORD.test(words) && isSecretName(name, secretNames)) || isListed(words, secretNames);
}

/** Matches names that usually hold no credential: the key of a file, cache or row, a task's `signature`, and `pass`. */
const ORDINARY =
  /^_(?:pass|signature)_$|(?<!_(?:api|app|access|account|auth|client|encryption|license|master|private|secret|signing|subscription|anthropic|aws|mailgun|openai|sendgrid|stripe))_key_$/u;

/** Matches each text in which a credential can have a name, and few others. */
const STEMS = new RegExp(`token|key|secret|pass|signature|credential|pin|${WORDS.replaceAll('_?', '.?')}`, 'iu');

/** A quick test that spares most texts the search for names. */
export function mayNameCredential(text: string, secretNames: SecretNames): boolean {
  return secretNames.length > 0 || STEMS.test(text);
}

/** The strictest test, for masks that cannot be lifted, as in logs. It accepts `apiKey`, but not `cacheKey`. */
export function isCredentialName(name: string, secretNames: SecretNames): boolean {
  if (!mayNameCredential(name, secretNames)) return false;
  const words = wordsOf(name);
  return ORDINARY.test(words) ? isListed(words, secretNames) : isSecretLabel(name, secretNames);
}
