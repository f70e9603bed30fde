/**
 * Spells out the broker's `ssl_cert_reqs: None`. It turns the certificate check off in redis-py, whereas celeriac takes
 * null for the default, and checks. Celery refuses None for the result backend.
 */
import { environmentVariable } from '../../config/table.ts';
import { isObjectNotArray } from '../../util/values/objects.ts';
import type { Adoption } from './settings.ts';

type Options = Adoption['settings'];

const SETTING = 'broker_use_ssl';

const hasNone = (tls: unknown): tls is Options => isObjectNotArray(tls) && tls['ssl_cert_reqs'] === null;

/** Returns the settings with `"none"` in place of null. */
export function spellOutNone(settings: Options, name = SETTING): Options {
  const tls = settings[name];
  return hasNone(tls) ? { ...settings, [name]: { ...tls, ssl_cert_reqs: 'none' } } : settings;
}

/**
 * Returns the adoption as it is written, with a note if the check is off. The hashes for `--check` are taken without this
 * step, because it depends on the present settings.json.
 *
 * @param earlier - the present settings.json. It keeps its null, because its workers check, and must not stop doing so.
 */
export function withExplicitTls(adoption: Adoption, earlier: Options): Adoption {
  if (hasNone(earlier[SETTING])) return adoption;
  const settings = spellOutNone(adoption.settings);
  // With the password of a key, the setting is in a variable.
  const variables = spellOutNone(adoption.variables, environmentVariable(SETTING));
  if (settings === adoption.settings && variables === adoption.variables) return adoption;
  const findings: Adoption['findings'] = [...adoption.findings, { kind: 'tls', subject: SETTING, details: [] }];
  return { ...adoption, settings, variables, findings };
}
