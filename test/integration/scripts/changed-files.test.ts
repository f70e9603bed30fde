/** What `--changed` and `--watch` see in a real Git repository. */
import { expect, test } from '@jest/globals';
import { execFileSync } from 'node:child_process';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { onCleanup, tempFolder } from '../../support/fixture.ts';
import { keptLog, script } from '../../support/scripts.ts';
import { until } from '../../support/until.ts';

const { changedFiles } = await script('test/changed');
const { watch } = await script('test/watch');

function repository(branch = 'main') {
  const checkout = tempFolder();
  const settings = ['user.name=Test', 'user.email=test@example.com', 'commit.gpgsign=false'];
  const git = (...args: string[]) =>
    execFileSync('git', [...settings.flatMap((setting) => ['-c', setting]), ...args], { cwd: checkout, stdio: 'pipe' });
  const write = (name: string, text = name) => writeFileSync(join(checkout, name), text);
  const commit = (...names: string[]) => {
    for (const name of names) write(name);
    git('add', '--all');
    git('commit', '--message', 'change');
  };
  git('init', '--initial-branch', branch);
  write('.gitignore', 'ignored\n');
  commit('same', 'edited', 'deleted');
  return { checkout, git, write, commit };
}

test('committed, edited, deleted and new files count as changed, but not later changes on main', async () => {
  const { checkout, git, write, commit } = repository();
  git('branch', 'work');
  commit('later');
  git('checkout', 'work');
  commit('committed');
  for (const name of ['edited', 'new file é', 'ignored']) write(name, 'text');
  rmSync(join(checkout, 'deleted'));
  expect(await changedFiles(checkout)).toEqual(['committed', 'deleted', 'edited', 'new file é']);
});

test('without the branch main, the error says what to do', async () => {
  await expect(changedFiles(repository('trunk').checkout)).rejects.toThrow(/the branch main .* by a path/);
});

test('watching runs at once and after each change, also if a run fails', async () => {
  const { checkout, write } = repository();
  const runs = join(checkout, 'ignored');
  const log = keptLog();
  let isStopping = false;
  const program = `require('node:fs').appendFileSync(${JSON.stringify(runs)}, 'x'); process.exit(1)`;
  const watching = watch(['--eval', program], {
    checkout,
    log,
    lifetime: { defer: () => undefined, isStopping: () => isStopping },
  });
  onCleanup(() => {
    isStopping = true;
    return watching;
  });
  for (const count of [1, 2, 3]) {
    await until(`run ${count}`, () => log.lines.length >= count);
    expect(readFileSync(runs, 'utf8').length).toBeGreaterThanOrEqual(count);
    write('edited', `version ${count}`);
  }
});
