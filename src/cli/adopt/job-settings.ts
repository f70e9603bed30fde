/** Adds the settings of jobs. They are not part of the Python app, so `--check` does not compare them. */
import { globalPrefixOf } from '../../backend/redis/keys.ts';
import type { Options } from '../../config/kinds.ts';
import { environmentVariable, type SettingName } from '../../config/table.ts';
import { CHECKPOINT_KEYWORDS } from '../../protocol/job-message.ts';
import type { Adoption } from './settings.ts';

const PREFIX = 'celeriac_job_prefix';
const KEYWORDS = 'celeriac_python_resumes';

/** @param earlier - the present settings.json. Its workers may have stored jobs, which another prefix would hide. */
export function withJobSettings(adoption: Adoption, earlier: Options): Adoption {
  const { variables, tasks, findings } = adoption;
  const keywords = tasks.flatMap(({ name: task, parameters, isBound }) => {
    const keyword = CHECKPOINT_KEYWORDS.find((each) => parameters.some(({ name }) => name === each));
    // A bound task may save a checkpoint under its own id. A resume would then pass `resume_from`, which a task without
    // `**kwargs` rejects, so it gets an entry of null.
    const refusesAny = isBound && !parameters.some(({ kind }) => kind === 'kwargs');
    return keyword === undefined && !refusesAny ? [] : [[task, keyword ?? null] as const];
  });
  // A job manager in Python passes these keywords, and writes its keys without a prefix.
  const hasManager = keywords.some(([, keyword]) => keyword !== null);
  const settings: Options = { ...adoption.settings, ...(hasManager && { [KEYWORDS]: Object.fromEntries(keywords) }) };
  const optionsOf = (name: SettingName): Options =>
    (settings[name] ?? variables[environmentVariable(name)] ?? {}) as Options;
  const prefix = globalPrefixOf(optionsOf('result_backend_transport_options'), optionsOf('broker_transport_options'));
  if (prefix === '' && !(PREFIX in earlier)) return { ...adoption, settings };
  const chosen = earlier[PREFIX] ?? (hasManager || Object.keys(earlier).length > 0 ? '' : prefix);
  const note = { kind: 'prefix', subject: PREFIX, details: [JSON.stringify(chosen)] } as const;
  return { ...adoption, settings: { ...settings, [PREFIX]: chosen }, findings: [...findings, note] };
}
