/** `celeriac adopt` ranks the tasks of an app by reading their source. It needs no Redis. */
import { beforeAll, expect, test } from '@jest/globals';
import { existsSync } from 'node:fs';
import { adoptedApp, Project, type Ended } from '../../support/adopting.ts';
import { findPython } from '../../support/processes.ts';

const project = new Project();
const adopt = (...flags: string[]): Promise<Ended> =>
  project.celeriac(['adopt', 'ranked', '--python', findPython() as string, ...flags]);

let first: Ended;
let report: string;

beforeAll(async () => {
  project.write('ranked.py', adoptedApp('ranked'));
  project.write('late.py', "open('ran', 'w')\ndef work(): pass");
  project.write(
    'site-packages/requests.py',
    'class Session: pass\nclass Timeout(Exception): pass\ndef post(url): pass',
  );
  project.write('site-packages/imaging.py', 'def shrink(path): pass');
  first = await adopt();
  report = project.read('adopt-report.md');
});

/** Returns the tasks under a title, in their order, each with its reason. */
function ranked(title: string, text = report): string[] {
  const [, list = ''] = new RegExp(`### ${title}: \\d+\n\n([^]*?)\n\n`, 'u').exec(text) ?? [];
  return list.split('\n').map((line) => line.replace(/^\d+\. `ranked\.(\w+)`(.*)\.$/u, '$1$2'));
}

test('tasks without the ORM can move whole, and those with network I/O come first', () => {
  const free = 'shows no use of the ORM or of a Python-only package';
  expect(ranked('Can move whole')).toEqual([
    `download does network I/O (urlopen), and ${free}`,
    `ping does network I/O (requests.post), and ${free}`,
    `notify does network I/O (session.get, through fetch), and ${free}`,
    ...['add', 'fan_out', 'recursive', 'shadowed'].map((name) => `${name} ${free}`),
  ]);
});

test('tasks with network I/O beside the ORM can be ported or split, the nearest I/O first', () => {
  expect(ranked('Port their queries or packages, or split them')).toEqual([
    'mail does network I/O (send_mail) and uses the ORM (User, through a decorator)',
    'thumbnail does network I/O (urlopen) and needs a Python package (imaging.shrink)',
    'Sync does network I/O (requests.post, through self.push) and uses the ORM (User.objects.all)',
    'deliver does network I/O (session.get, through relay > fetch) and uses the ORM (User.objects.get, through load)',
  ]);
});

test('tasks that are tied to Python, with no network I/O within two calls, are listed with what to port', () => {
  expect(ranked('Port their queries or packages')).toEqual([
    `by_name uses the ORM (model.objects.all)`,
    `catches uses the ORM (User.objects.get, through load)`,
    `class_method uses the ORM (Item.resolve_all), but some code was not read (Item.resolve_all)`,
    `direct uses the ORM (User.objects.get, through catches > load)`,
    `each_item uses the ORM (Item.objects.all), but some code was not read (item.update)`,
    `far uses the ORM (transaction.atomic), but some code was not read (fetch, through far_relay > relay)`,
    `inherited uses the ORM (User.objects.get, through load), but some code was not read (load().email_user)`,
    `method uses the ORM (Item.objects.filter), but some code was not read (item.resolve)`,
    `unpickle needs a Python package (pickle.loads)`,
  ]);
});

test('a task that depends on code that was not read is never said to move whole', () => {
  const [ownClient, ...others] = ranked('Read these yourself');
  expect(ownClient).toBe('own_client does network I/O (Shop), and depends on code that was not read (Shop().sync)');
  expect(others).toEqual(
    [
      ['computed', 'a computed function'],
      ['deep', 'load, through outer > inner'],
      ['each_handler', 'handler.resolve'],
      ['each_pickled', 'user.save'],
      ['generated', 'code whose source is missing'],
      ['imports_late', 'work'],
      ['lazy', 'client.send'],
      ['pickled', 'user.save, an attribute of an argument'],
      ['service', 'Service().run'],
    ].map(([name, code]) => `${name} depends on code that was not read (${code})`),
  );
});

test('a task that passes its work on is not advised to move', () => {
  expect(ranked('Already split')).toEqual([
    'chained passes its work on to other tasks (node.post)',
    'replaced passes its work on to other tasks (self.replace)',
  ]);
});

test('the groups come from the easiest, and none says to stay in Python', () => {
  expect(report.match(/^### .*(?=: \d+$)/gmu)).toEqual(
    [
      'Can move whole',
      'Read these yourself',
      'Port their queries or packages, or split them',
      'Port their queries or packages',
      'Already split',
    ].map((title) => `### ${title}`),
  );
});

test('ranking runs no task, lazy object or import, and says that it is an estimate', () => {
  expect(first).toMatchObject({ code: 0, stderr: '' });
  expect(existsSync(project.path('ran'))).toBe(false);
  expect(first.stdout).toContain('This ranking is an estimate');
});

test('the printed report has the first five tasks of each group', () => {
  expect(ranked('Can move whole', first.stdout)).toEqual(ranked('Can move whole').slice(0, 5));
  expect(first.stdout).toMatch(/### Can move whole: 7\n[^#]*And 2 more \(see adopt-report\.md\)/u);
});

test('another ranking does not fail --check', async () => {
  project.write('ranked.py', adoptedApp('ranked').replace('return x + y', 'return load(x)'));
  expect(await adopt('--check')).toMatchObject({ code: 0 });
});
