/** Chooses `celeriac_job_prefix` for an app with a `global_keyprefix`. */
import { environmentVariable, type SettingName } from '../../config/table.ts';
import { globalPrefixOf } from '../../features/jobs/store/format/job-prefix.ts';
import { CHECKPOINT_KEYWORDS } from '../../protocol/job-message.ts';
import type { Adoption } from './settings.ts';

type Options = Readonly<Record<string, unknown>>;

const SETTING = 'celeriac_job_prefix';

/**
 * Returns the adoption as it is written. The setting is no part of the Python app, so `--check` does not compare it.
 *
 * @param earlier - the present settings.json. Its workers may have stored jobs, which another prefix would hide.
 */
export function withJobPrefix(adoption: Adoption, earlier: Options): Adoption {
  const { settings, variables, tasks } = adoption;
  const optionsOf = (name: SettingName): Options =>
    (settings[name] ?? variables[environmentVariable(name)] ?? {}) as Options;
  const prefix = globalPrefixOf(optionsOf('result_backend_transport_options'), optionsOf('broker_transport_options'));
  if (SETTING in settings || (prefix === '' && !(SETTING in earlier))) return adoption;
  // A job manager in Python passes these keywords, and writes its keys without a prefix.
  const hasManager = tasks.some(({ parameters }) =>
    parameters.some(({ name }) => CHECKPOINT_KEYWORDS.some((keyword) => keyword === name)),
  );
  const chosen = earlier[SETTING] ?? (hasManager || Object.keys(earlier).length > 0 ? '' : prefix);
  const note = { kind: 'prefix', subject: SETTING, details: [JSON.stringify(chosen)] } as const;
  return { ...adoption, settings: { ...settings, [SETTING]: chosen }, findings: [...adoption.findings, note] };
}
