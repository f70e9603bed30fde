/** How `adopt --verify` reports a side that fails. Shell scripts stand in for a broken Python. */
import { expect, jest, test } from '@jest/globals';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Advice } from '../../../../src/cli/adopt/verify/advice.ts';
import { checkChain } from '../../../../src/cli/adopt/verify/app-checks.ts';
import { CheckRun, ProblemLog } from '../../../../src/cli/adopt/verify/check-run.ts';
import { checkBackends, expectCall } from '../../../../src/cli/adopt/verify/checks.ts';
import { newProbe, newProbes, type Probe, type Side } from '../../../../src/cli/adopt/verify/probes.ts';
import { PythonSide } from '../../../../src/cli/adopt/verify/python-side.ts';
import { resolveConfig } from '../../../../src/config/config.ts';
import { autoClose, onCleanup, tempFolder } from '../../../support/cleanup.ts';

function pythonSide(script: string): PythonSide {
  const file = join(tempFolder(), 'python');
  writeFileSync(file, `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  return autoClose(new PythonSide(file, 'shop', 'probes'));
}

function checkRun(): { run: CheckRun; log: ProblemLog; lines: string[] } {
  const lines: string[] = [];
  const write = jest.spyOn(process.stdout, 'write').mockImplementation((text) => lines.push(String(text)) > 0);
  onCleanup(() => write.mockRestore());
  const log = new ProblemLog();
  const advice = new Advice(resolveConfig(), { celery: '5.7.0', settings: {}, findings: [] });
  return { run: new CheckRun(advice, log, new AbortController().signal), log, lines };
}

test('an interpreter that does not exist is reported with the option that names another', async () => {
  const file = join(tempFolder(), 'python');
  const { loaded } = autoClose(new PythonSide(file, 'shop', 'probes'));
  await expect(loaded).rejects.toThrow(/^Error: cannot run .*python \(.+\)\. Name the app's Python with --python$/u);
});

test.each([
  ['echo "ImportError: no shop" >&2; exit 1', 'ImportError: no shop'],
  ['exit 3', 'Python exited with code 3 and returned no result.'],
  ['kill -KILL $$', 'Python exited with SIGKILL and returned no result.'],
])('a Python that ends with %j while it loads the app is reported as %j', async (script, reason) => {
  await expect(pythonSide(script).loaded).rejects.toMatchObject({
    exitCode: 2,
    message: expect.stringMatching(
      `^${reason}\n\nError: .* cannot load the app shop\\. Nothing was written\\. .* --workdir THAT_FOLDER --out "\\$PWD"\\.$`,
    ),
  });
});

test('if Python exits during a check, that check and the later ones fail instead of waiting', async () => {
  const python = pythonSide(`head -n 1 >/dev/null; echo '{"answer": {}}'; read -r command; exit 4`);
  await python.loaded;
  await expect(python.connectBroker()).rejects.toThrow('Python exited with code 4');
  await expect(python.purge('probes')).rejects.toThrow('Python exited with code 4');
});

test('a call that arrives changed is shown beside the call that was sent', async () => {
  const probe = newProbe({ id: 'a', args: [7], kwargs: {} });
  const receive: Side['receive'] = () => Promise.resolve({ id: 'a', args: ['7'], kwargs: {}, headers: {} });
  await expect(expectCall({ name: 'Python', receive } as Side, probe)).rejects.toThrow(
    "Python got { id: 'a', args: [ '7' ], kwargs: {} } instead of { id: 'a', args: [ 7 ], kwargs: {} }",
  );
});

test('the check fails if only one side stores results', async () => {
  const { run, lines } = checkRun();
  const side = (name: Side['name'], stores: boolean) =>
    ({ name, connectBackend: () => Promise.resolve(stores) }) as Side;
  expect(await checkBackends(run, [side('Python', true), side('celeriac', false)])).toBe('one side stores no results');
  expect([run.hasPassed, lines.at(-1)]).toEqual([
    false,
    expect.stringMatching(/^FAILED {2}both sides store results: only Python does\. .*result_backend/u),
  ]);
});

test('a check that times out shows the last problem that a task logged', async () => {
  const { run, log, lines } = checkRun();
  const limit = new AbortController();
  const timeout = jest.spyOn(AbortSignal, 'timeout').mockReturnValue(limit.signal);
  onCleanup(() => timeout.mockRestore());
  await run.always('cleanup', () => {
    log.child().error('the disk is full');
    limit.abort();
    return new Promise(() => undefined);
  });
  expect(lines).toEqual(['FAILED  cleanup: no answer within 30 s; celeriac logged: the disk is full\n']);
});

test.each([
  ['celeriac_scope_headers', /^ok /u],
  ['celeriac_passed_headers', /^FAILED .*: tenant is passed on, but is not part of the scope\. /u],
])("the chain's check of Python's scope header, if celeriac has it in %s, prints %s", async (setting, line) => {
  const { run, lines } = checkRun();
  let sent: Probe;
  const side = {
    purge: () => Promise.resolve(),
    store: () => Promise.resolve(),
    send: (probe: Probe) => Promise.resolve(void (sent = probe)),
    receive: ({ id, args, kwargs }: Probe) => Promise.resolve({ id, args, kwargs, headers: sent.headers }),
  } as unknown as Side;
  const ours = resolveConfig({ explicit: { [setting]: ['tenant'] } });
  const theirs = { celery: '5.7.0', settings: { celeriac_scope_headers: ['tenant'] }, findings: [] };
  await checkChain(run, { from: side, to: side, probes: newProbes(), moreProbes: [] }, { ours, theirs }, null);
  expect(lines).toEqual([expect.stringMatching(line)]);
});
