/**
 * The software name, version and OS that this worker reports to monitors. It identifies itself as celeriac, not as
 * Celery. Counterpart: SOFTWARE_INFO, celery/worker/state.py.
 */
import { type } from 'node:os';
import { packageVersion } from '../../util/system/package-version.ts';

export const SOFTWARE = Object.freeze({ sw_ident: 'celeriac', sw_ver: packageVersion(), sw_sys: type() });
