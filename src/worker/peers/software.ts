/**
 * The software that monitors show for this worker, which does not claim to be Celery. Counterpart: SOFTWARE_INFO,
 * celery/worker/state.py.
 */
import { type } from 'node:os';
import { packageVersion } from '../../util/system/package-version.ts';

export const SOFTWARE = Object.freeze({ sw_ident: 'celeriac', sw_ver: packageVersion(), sw_sys: type() });
