import { expect, test } from '@jest/globals';
import { pid1Warning } from '../../../../src/cli/process/pid1.ts';

const status = (name: string, caught: string, blocked = '0000000000000000'): string =>
  `Name:\t${name}\nPid:\t1\nSigBlk:\t${blocked}\nSigIgn:\t0000000000000000\nSigCgt:\t${caught}\n`;

test.each([
  [
    'a shell without a trap',
    status('sh', '0000000000010002'),
    /^Process 1 of this container is a shell \(sh\) .*`exec celeriac worker`$/u,
  ],
  ['a shell with a trap for TERM', status('bash', '0000000000014002'), null],
  ['an init that waits for signals', status('busybox', '0000000000000000', '0000000000004000'), null],
  ['another program', status('tini', '0000000000000000'), null],
  ['another system than Linux', '', null],
])('pid1Warning warns only about a shell that drops SIGTERM: %s', (_name, text, advice) => {
  if (advice === null) expect(pid1Warning(text)).toBeUndefined();
  else expect(pid1Warning(text)).toMatch(advice);
});
