/**
 * Differential test: a Python producer runs the same programs on a Python worker and on a celeriac worker with
 * equivalent tasks. All observable behavior must match: results, exceptions, keys left in Redis, follow-up messages and
 * events.
 * For a longer search with other programs, set for example TWIN_PROGRAMS=2000 TWIN_SEED=7 TWIN_LEVELS=3. A failing
 * program is shrunk before it is reported.
 */
import { beforeAll, expect, test } from '@jest/globals';
import { seededRandom } from '../../support/random.ts';
import { makeProgram, type Program, type Spec } from './programs.ts';
import { Troupe } from './troupe.ts';

const SEED = Number(process.env['TWIN_SEED'] ?? 20_261_224);
const PROGRAMS = Number(process.env['TWIN_PROGRAMS'] ?? 15);
const LEVELS = Number(process.env['TWIN_LEVELS'] ?? 2);

let troupe: Troupe;

beforeAll(async () => {
  troupe = await Troupe.gather();
});

async function expectTheSame(program: Program, what = JSON.stringify(program)): Promise<void> {
  const played = await troupe.play(program);
  if (played.differences.length === 0) return;
  const [smallest, { differences }] = await troupe.smallest(program, played);
  expect({ what, smallest, differences }).toEqual({ what, smallest, differences: [] });
}

const task = (name: string, ...args: unknown[]): Spec => ({ kind: 'task', task: `t.${name}`, args });
const chord = (parts: readonly Spec[], body: Spec): Spec => ({ kind: 'chord', parts, body });

/** Regression cases. */
test.each<[string, Spec]>([
  ['a chord of a task that was rejected', chord([task('reject')], task('echo'))],
  ['a failed header before a group', chord([task('fail')], { kind: 'group', parts: [task('echo', 1)] })],
  [
    'a task after a failed chord',
    { kind: 'pipe', parts: [task('echo', 1), chord([task('fail')], task('echo')), task('echo', 2)] },
  ],
  ['a chord that follows a failure', { kind: 'chain', parts: [task('fail'), chord([task('echo', 1)], task('echo'))] }],
  [
    'errbacks of a chord that failed',
    chord([task('fail')], { ...task('echo'), link_error: [{ kind: 'task', task: 't.err' }] }),
  ],
  ['a replacement signature passed as JSON', { ...task('replace'), sig: task('echo', 1) }],
])('celeriac and Celery behave identically for %s', (_what, spec) => expectTheSame({ spec }));

test(`celeriac and Celery behave identically for ${PROGRAMS} random programs (seed ${SEED})`, async () => {
  for (let each = 0; each < PROGRAMS; each += 1) {
    await expectTheSame(makeProgram(seededRandom(SEED + each), LEVELS), `seed ${SEED + each}`);
  }
}, 3_600_000);
