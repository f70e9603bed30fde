/** The supervisor with fake children: starting them, replacing them, and backing off. */
import { expect, test } from '@jest/globals';
import { Supervisor, type SupervisorOptions } from '../../../../../src/worker/pool/parent/supervisor.ts';
import type { Child } from '../../../../../src/worker/pool/parent/child.ts';
import { FRAME } from '../../../../../src/worker/pool/wire/frames.ts';
import { FakeClock } from '../../../../support/fake-clock.ts';
import { keepingLogger } from '../../../../support/quiet-logger.ts';
import { fakeLaunch, ready, type FakeChild } from '../fake-child.ts';

function rig(given: Partial<SupervisorOptions> = {}): {
  crew: Supervisor;
  made: FakeChild[];
  clock: FakeClock;
  lines: string[];
  gone: Child[];
} {
  const made: FakeChild[] = [];
  const lines: string[] = [];
  const gone: Child[] = [];
  const clock = new FakeClock();
  const crew = new Supervisor({
    pool: 'prefork',
    title: 'ForkPoolWorker',
    launch: fakeLaunch(made),
    size: 2,
    spares: 1,
    slots: 1,
    aliveTimeoutSeconds: 4,
    init: (name) => name,
    logger: keepingLogger(lines),
    clock,
    onFrame: () => undefined,
    onGone: (child) => gone.push(child),
    onChange: () => undefined,
    ...given,
  });
  return { crew, made, clock, lines, gone };
}
const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));
const pids = (crew: Supervisor): number[] => crew.members.map(({ pid }) => pid);

async function started(given: Partial<SupervisorOptions> = {}): Promise<ReturnType<typeof rig>> {
  const all = rig(given);
  const start = all.crew.start();
  ready(all.made[0], all.made[1]);
  await start;
  ready(all.made[2]);
  return all;
}

test('it starts with the first that is ready; the spare comes when all are', async () => {
  const { crew, made } = rig();
  const start = crew.start();
  expect(made).toHaveLength(2);
  ready(made[0]);
  await start;
  expect(made).toHaveLength(2);
  ready(made[1]);
  expect(made.map(({ name }) => name)).toEqual(['ForkPoolWorker-1', 'ForkPoolWorker-2', 'ForkPoolWorker-3']);
  expect([pids(crew), crew.free]).toEqual([[100, 101], 2]);
});

test('a lost one is replaced by the spare at once, and the spare by a new one', async () => {
  const { crew, made, lines, gone } = await started();
  const child = crew.pick() as Child;
  child.occupy(7);
  child.runCount = 1;
  made[0]?.exit({ exitCode: null, signal: 'SIGKILL' });
  expect([pids(crew), crew.free]).toEqual([[101, 102], 2]);
  expect(made).toHaveLength(4);
  expect(gone).toHaveLength(1);
  expect(lines).toContain("ERROR Process 'ForkPoolWorker-1' pid:100 exited with 'signal 9 (SIGKILL)'");
});

test('a start where one fails after the other comes to an end', async () => {
  const { crew, made, clock } = rig();
  const start = crew.start();
  made[0]?.exit({ exitCode: null, signal: 'SIGABRT' });
  clock.advance(3000);
  expect(made).toHaveLength(2);
  made[1]?.exit({ exitCode: null, signal: null, reason: 'spawn node EAGAIN' });
  await expect(start).rejects.toThrow(
    /none of its processes could start: spawn node EAGAIN: Node.js got too few threads.*ulimit -u/,
  );
});

test('a start that succeeds makes up for those that failed', async () => {
  const { crew, made, clock } = rig();
  const start = crew.start();
  made[0]?.exit({ exitCode: 1, signal: null });
  clock.advance(1000);
  ready(made[1]);
  await start;
  ready(made[2]);
  expect([made.length, crew.free]).toEqual([4, 2]);
});

test('what cannot start is started again after pauses that grow; at the start it is told', async () => {
  const { crew, made, clock, lines } = rig({ size: 1, spares: 0 });
  const start = crew.start();
  made[0]?.say(FRAME.failed, 'SyntaxError: no');
  made[0]?.exit({ exitCode: 1, signal: null });
  await expect(start).rejects.toThrow('none of its processes could start: SyntaxError: no');
  const launched: number[] = [];
  for (let second = 0; second < 64; second += 0.5) {
    clock.advance(500);
    const last = made.at(-1) as FakeChild;
    if (made.length > launched.length + 1) {
      launched.push(second);
      last.exit({ exitCode: 1, signal: null });
    }
  }
  expect(launched.map((at, i) => at - (launched[i - 1] ?? -0.5))).toEqual([0.5, 1, 2, 4, 8, 16, 30]);
  expect(lines.some((line) => line.includes('could not start: exitcode 1'))).toBe(true);
});

test('one that is not ready in time is killed', async () => {
  const { crew, made, clock, lines } = rig({ size: 1, spares: 0 });
  const start = crew.start();
  clock.advance(4000);
  await expect(start).rejects.toThrow('was not ready within 4 s (worker_proc_alive_timeout)');
  expect(lines.join()).toContain('worker_proc_alive_timeout');
  expect(made).toHaveLength(1);
});

test('those that crash as soon as they are ready count as ones that do not start, and the pauses grow', async () => {
  const { made, clock } = await started({ size: 1, spares: 0 });
  for (const pauseMs of [500, 1000, 2000, 4000]) {
    const { length } = made;
    made.at(-1)?.exit({ exitCode: 1, signal: null });
    clock.advance(pauseMs - 1);
    expect(made).toHaveLength(length);
    clock.advance(1);
    expect(made).toHaveLength(length + 1);
    ready(made.at(-1));
  }
});

test('several that fail together make one pause; a failure much later is the first again', async () => {
  const { made, clock, lines } = await started({ spares: 0 });
  const crash = (...children: (FakeChild | undefined)[]): void => {
    for (const child of children) child?.exit({ exitCode: 1, signal: null });
  };
  crash(made[0], made[1]);
  clock.advance(500);
  expect(made).toHaveLength(4);
  ready(made[2], made[3]);
  clock.advance(3_600_000);
  made[2]?.say(FRAME.failed, 'no');
  crash(made[2]);
  clock.advance(500);
  expect(made).toHaveLength(5);
  expect(lines.filter((line) => line.includes('in a row'))).toEqual([]);
});

test('a retired one finishes what it runs while its successor is there', async () => {
  const { crew, made } = await started();
  const child = crew.pick() as Child;
  child.occupy(1);
  crew.retire(child);
  expect([pids(crew).length, crew.free]).toEqual([3, 2]);
  expect(made[0]?.sent).not.toContain(FRAME.exit);
  child.vacate(1);
  expect(made[0]?.sent).toContain(FRAME.exit);
  expect(pids(crew)).toEqual([101, 102]);
});

test('it shrinks by those that do nothing, and grows by the spare', async () => {
  const { crew, made } = await started();
  crew.pick()?.occupy(1);
  crew.resize(1);
  expect(pids(crew)).toEqual([100]);
  expect(made[1]?.sent).toContain(FRAME.exit);
  crew.resize(3);
  expect(pids(crew)).toContain(102);
  expect(crew.members).toHaveLength(3);
});

test('a restart replaces each when another is ready', async () => {
  const { crew, made } = await started();
  const restarted = crew.restart();
  expect(made).toHaveLength(5);
  expect(crew.free).toBe(2);
  ready(made[3]);
  expect(crew.free).toBe(2);
  ready(made[4]);
  await restarted;
  expect(pids(crew)).toEqual([103, 104]);
});

test('a restart during a restart follows it, since the modules may have changed again', async () => {
  const { crew, made } = await started();
  const [first, second, third] = [crew.restart(), crew.restart(), crew.restart()];
  ready(made[3], made[4]);
  await first;
  expect(pids(crew)).toEqual([103, 104]);
  await turn();
  ready(...made.slice(5));
  ready(...made.slice(5));
  await Promise.all([second, third]);
  expect(pids(crew).some((pid) => pid < 105)).toBe(false);
  expect(crew.free).toBe(2);
});

test('a restart ends too where the pool shrinks to those that are new', async () => {
  const { crew, made } = await started({ spares: 0 });
  const restarted = crew.restart();
  ready(made[2]);
  crew.resize(1);
  await restarted;
  expect(pids(crew)).toEqual([102]);
});

test('a restart whose module does not load leaves the old ones at work', async () => {
  const { crew, made } = await started();
  const restarted = crew.restart();
  made[3]?.say(FRAME.failed, 'SyntaxError: no');
  made[3]?.exit({ exitCode: 1, signal: null });
  await expect(restarted).rejects.toThrow('the old processes keep running: SyntaxError: no');
  expect([pids(crew), crew.free]).toEqual([[100, 101], 2]);
});

test('one that was sent a signal is given nothing more, though it still lives', async () => {
  const { crew, made } = await started();
  const [doomed, other] = crew.members;
  (made[0] as FakeChild).kill = () => undefined;
  doomed?.kill('SIGKILL');
  expect([doomed?.free, crew.free, crew.pick()]).toEqual([0, 1, other]);
});

test('a stop asks those that do nothing, and kills the others', async () => {
  const { crew, made } = await started();
  crew.pick()?.occupy(1);
  await crew.stop();
  expect(made[1]?.sent).toContain(FRAME.exit);
  expect(made[0]?.sent).not.toContain(FRAME.exit);
  expect(pids(crew)).toEqual([]);
});
