/**
 * The software name, version and OS that this worker reports to monitors. It identifies itself as celeriac, not as
 * Celery. Counterpart: SOFTWARE_INFO, celery/worker/state.py.
 */
import { type } from 'node:os';
import { findPackageVersion } from '../../util/system/package-version.ts';

/** This must not throw in a bundle, because a client loads the worker's modules too, as for results in a database. */
export const SOFTWARE = Object.freeze({ sw_ident: 'celeriac', sw_ver: findPackageVersion(), sw_sys: type() });
