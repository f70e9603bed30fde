/** Names the setting to change when a check fails. */
import { isDeepStrictEqual } from 'node:util';
import { resolveConfig, type Config } from '../../../config/config.ts';
import { camelCase, SETTING_NAMES, type SettingName } from '../../../config/table.ts';
import { maskSecrets } from '../../../util/values/masked-url.ts';
import { jsonText } from '../../../util/values/json-text.ts';
import { spellOutNone } from '../explicit-tls.ts';
import type { Finding } from '../python-app.ts';
import { oneLine } from '../report.ts';
import { convertSettings } from '../settings.ts';
import { effectiveSettings } from '../versions.ts';
import { sorted } from '../stable-order.ts';
import type { PythonSettings } from './python-side.ts';

export type Topic = 'broker' | 'backend' | 'call' | 'priority' | 'result' | 'time' | 'serializer' | 'chain';

interface Suspects {
  /** The settings that are named if none differs from Python's. */
  readonly usual: readonly SettingName[];
  /** Further settings that are named if they differ. */
  readonly others: RegExp;
  /** The findings that would explain a failure. */
  readonly kinds: readonly Finding['kind'][];
}

const STORE_SETTINGS =
  /^(?:result_(?:backend.*|serializer|accept_content|compression|extended)|accept_content|redis_.*|database_.*|celeriac_(?:django_\w+_url|database_.*))$/u;

const SERIALIZER_ADVICE =
  "In tasks.ts, registerSerializer() must read and write the same format as Python's serializer.";

export class Advice {
  readonly #ours: Config;
  /** Python's present settings, as `adopt` would write them now. */
  readonly #theirs: Config;
  readonly #findings: readonly Finding[];

  constructor(ours: Config, python: PythonSettings) {
    const findings = [...python.findings];
    this.#ours = ours;
    this.#theirs = resolveConfig({
      explicit: spellOutNone(convertSettings(effectiveSettings(python, findings), findings)),
    });
    this.#findings = findings;
  }

  for(topic: Topic, problem: string): string {
    if (/^Python raised (?:ModuleNotFound|Import)Error\b/u.test(problem))
      return "Install that module for the app's Python, or name another Python with --python.";
    const { usual, others, kinds } = this.#suspects(topic);
    const isSuspect = (name: string): boolean => usual.some((each) => each === name) || others.test(name);
    const causes = this.#findings.filter(
      ({ kind, subject }) => kinds.includes(kind) || (kind === 'setting' && isSuspect(subject)),
    );
    const differences = SETTING_NAMES.filter(isSuspect).flatMap((name) => {
      const [ours, theirs] = [this.#ours, this.#theirs].map((config) => config[camelCase(name) as keyof Config]);
      if (isDeepStrictEqual(sorted(ours, name), sorted(theirs, name))) return [];
      const [here, there] = [ours, theirs].map((value) => jsonText(maskSecrets(value, name)));
      return [
        here === there ? `${name}, whose password differs from Python's` : `${name} from ${here} to Python's ${there}`,
      ];
    });
    const remedy = differences.length > 0 ? `Change ${differences.join(', and ')}.` : `Check ${usual.join(', ')}.`;
    return [...(topic === 'serializer' ? [SERIALIZER_ADVICE] : []), remedy, ...causes.map(oneLine)].join(' ');
  }

  #suspects(topic: Topic): Suspects {
    const backend = this.#ours.resultBackend ?? '';
    const isDjango = /^django[-_]/u.test(backend);
    const djangoUrl = /cache/iu.test(backend) ? 'celeriac_django_cache_url' : 'celeriac_django_database_url';
    const store: SettingName[] = isDjango ? ['result_backend', djangoUrl] : ['result_backend'];
    const storeKinds = ['table', 'store', 'backend', 'connection'] as const;
    switch (topic) {
      case 'broker':
        return { usual: ['broker_url'], others: /^broker_(?:\w*url|use_ssl|transport_options)$/u, kinds: [] };
      case 'priority':
        return { usual: ['broker_transport_options'], others: /^$/u, kinds: [] };
      case 'call':
        return {
          usual: ['broker_url', 'broker_transport_options', 'task_serializer', 'accept_content'],
          others: /^(?:broker_\w+_url|task_(?:compression|protocol)|security_.*)$/u,
          kinds: ['serializer'],
        };
      case 'serializer':
        return { usual: ['accept_content'], others: /^$/u, kinds: [] };
      case 'chain':
        return { usual: ['celeriac_scope_headers', 'celeriac_passed_headers'], others: /^$/u, kinds: [] };
      case 'backend':
        return { usual: store, others: STORE_SETTINGS, kinds: storeKinds };
      case 'result':
        return { usual: [...store, 'result_serializer'], others: STORE_SETTINGS, kinds: [...storeKinds, 'serializer'] };
      case 'time':
        return { usual: zoneSettings(backend), others: /^$/u, kinds: ['variable'] };
    }
  }
}

function zoneSettings(backend: string): SettingName[] {
  if (/^django[-_]/u.test(backend)) return ['celeriac_django_database_timezone'];
  // PostgreSQL converts times to the zone of the session, which `options` in the URL can set.
  return /^db\+postgres/u.test(backend) ? ['result_backend'] : ['timezone', 'enable_utc'];
}
