/**
 * Spells out the broker's `ssl_cert_reqs: None`. It turns the certificate check off in redis-py, whereas celeriac takes
 * null for the default, and checks. Celery refuses None for the result backend.
 */
import type { Options } from '../../config/kinds.ts';
import { environmentVariable } from '../../config/table.ts';
import { isObjectNotArray } from '../../util/values/objects.ts';
import type { Adoption } from './settings.ts';

const SETTING = 'broker_use_ssl';

const hasNone = (tls: unknown): tls is Options => isObjectNotArray(tls) && tls['ssl_cert_reqs'] === null;

/** Returns the settings with `"none"` in place of null. */
export function spellOutNone(settings: Options, name = SETTING): Options {
  const tls = settings[name];
  return hasNone(tls) ? { ...settings, [name]: { ...tls, ssl_cert_reqs: 'none' } } : settings;
}

/**
 * Returns the adoption to write, with a note if the certificate check is off. The hashes for `--check` are taken before
 * this change, because it depends on the present settings.json.
 *
 * @param earlier - the present settings.json. A null in it is kept, because its workers already check certificates.
 */
export function withExplicitTls(adoption: Adoption, earlier: Options): Adoption {
  if (hasNone(earlier[SETTING])) return adoption;
  const settings = spellOutNone(adoption.settings);
  // If the setting contains the password of a key, it is in a variable instead of settings.json.
  const variables = spellOutNone(adoption.variables, environmentVariable(SETTING));
  if (settings === adoption.settings && variables === adoption.variables) return adoption;
  const findings: Adoption['findings'] = [...adoption.findings, { kind: 'tls', subject: SETTING, details: [] }];
  return { ...adoption, settings, variables, findings };
}
