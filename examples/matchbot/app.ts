/** The workers' app. It shares its settings with the Python side. */
import { mkdirSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Celeriac } from 'celeriac';

if (process.env['SENTRY_DSN']) await import('./sentry.ts');

export const app = new Celeriac('matchbot');
app.configFromObject(new URL('settings.json', import.meta.url));
app.autodiscoverTasks(['./tasks'], { from: import.meta.url });

/** The folder of the reports. */
export const REPORTS = process.env['MATCHBOT_REPORTS'] ?? join(tmpdir(), 'matchbot');
mkdirSync(REPORTS, { recursive: true });
