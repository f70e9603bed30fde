/** The code blocks of docs/start/django.md, and a shell in which to type them. */
import { readFileSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { COMMAND, Project, type Ended } from './adopting.ts';

export const page = readFileSync(join(import.meta.dirname, '..', '..', 'docs', 'start', 'django.md'), 'utf8');
const blocks = [...page.matchAll(/^```\w+\n([^]*?)^```/gmu)].map(([, code = '']) => code);

export function block(start: RegExp): string {
  const code = blocks.find((each) => start.test(each));
  if (code === undefined) throw new Error(`docs/start/django.md has no block like ${String(start)}`);
  return code;
}

/** The celery.py that Celery's manual recommends for a Django project. */
export const CELERY_PY = `import os
from celery import Celery
os.environ.setdefault("DJANGO_SETTINGS_MODULE", "mysite.settings")
app = Celery("mysite")
app.config_from_object("django.conf:settings", namespace="CELERY")
app.autodiscover_tasks()
`;

export function activeProject(python: string): Project {
  return new Project({ PATH: `${dirname(python)}${delimiter}${process.env['PATH'] ?? ''}` });
}

export const inShell = (line: string): string => line.replace('npx celeriac', `"${process.execPath}" "${COMMAND}"`);

export async function type(project: Project, line: string): Promise<string> {
  const { code, stdout, stderr }: Ended = await project.run('sh', ['-c', inShell(line)]);
  if (code !== 0) throw new Error(`${line}\n${stdout}${stderr}`);
  return stdout;
}
