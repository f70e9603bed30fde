import { expect, test } from '@jest/globals';
import { AdoptedFolder } from '../../../../src/cli/adopt/folder.ts';
import { describeStaleCommands } from '../../../../src/cli/adopt/stale-commands.ts';
import { tempFolder } from '../../../support/cleanup.ts';

function staleIn(file: string, text: string, queue = 'node'): string[] {
  const folder = new AdoptedFolder(tempFolder());
  folder.create(file, text);
  return describeStaleCommands(folder, { celeriac_python_queues: { [queue]: ['resize'], other: ['stays'] } }, [
    'resize',
  ]);
}

test.each([
  ['celeriac worker -n node@%h', 'node', 1],
  ['celeriac worker -Q nodes -n node', 'node', 1],
  ['celeriac worker -Q node', 'celery', 1],
  ['celeriac worker', 'celery', 0],
  ['celeriac -A dist/tasks.js worker --queues=web,node', 'node', 0],
  ["celeriac worker -Q 'web,big files'", 'big files', 0],
  ['celeriac worker -Q "$QUEUES"', 'node', 0],
  ['celery -A shop worker', 'node', 0],
])('the script `%s`, with a task in the queue %s, gets %d warnings', (worker, queue, count) => {
  expect(staleIn('package.json', JSON.stringify({ scripts: { worker } }), queue)).toHaveLength(count);
});

test.each([
  ['FROM celeriac\n# -Q node', 1],
  ['FROM celeriac\nCMD ["celeriac", "worker", "-Q", "web"]', 1],
  ['FROM celeriac\nCMD ["celeriac", "worker", "-Q", "web,node"]', 0],
  ['FROM celeriac\nCMD ["npm", "run", "worker"]', 0],
  ['FROM python', 0],
])('the Dockerfile %j gets %d warnings', (text, count) => {
  expect(staleIn('Dockerfile', text)).toHaveLength(count);
});

test.each(['{', 'null', '{"scripts":null}'])('the damaged package.json %s is skipped', (text) => {
  expect(staleIn('package.json', text)).toEqual([]);
});
