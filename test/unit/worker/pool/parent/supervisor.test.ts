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

test('start() resolves when the first child process is ready, and a standby process is launched when all are ready', async () => {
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

test('the standby process replaces a dead child process immediately, and a new standby is launched', async () => {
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

test('start() rejects if all children fail one after another', async () => {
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

test('children that failed to start are replaced once another child is ready', async () => {
  const { crew, made, clock } = rig();
  const start = crew.start();
  made[0]?.exit({ exitCode: 1, signal: null });
  clock.advance(1000);
  ready(made[1]);
  await start;
  ready(made[2]);
  expect([made.length, crew.free]).toEqual([4, 2]);
});

test('a child that cannot start makes start() reject, and is relaunched with increasing backoff', async () => {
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

test('a child that is not ready within worker_proc_alive_timeout is killed', async () => {
  const { crew, made, clock, lines } = rig({ size: 1, spares: 0 });
  const start = crew.start();
  clock.advance(4000);
  await expect(start).rejects.toThrow('was not ready within 4 s (worker_proc_alive_timeout)');
  expect(lines.join()).toContain('worker_proc_alive_timeout');
  expect(made).toHaveLength(1);
});

test('children that crash as soon as they are ready are relaunched with increasing backoff', async () => {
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

test('simultaneous child failures count as one for the backoff, which resets after a long time', async () => {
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

test('a child process that is being replaced finishes its task while its replacement is already available', async () => {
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

test('the pool shrinks by stopping idle children, and grows by using the standby process', async () => {
  const { crew, made } = await started();
  crew.pick()?.occupy(1);
  crew.resize(1);
  expect(pids(crew)).toEqual([100]);
  expect(made[1]?.sent).toContain(FRAME.exit);
  crew.resize(3);
  expect(pids(crew)).toContain(102);
  expect(crew.members).toHaveLength(3);
});

test('a pool restart replaces each child only when a new child is ready', async () => {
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

test('a restart requested during a restart runs afterwards, because the modules may have changed again', async () => {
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

test('a restart completes if the pool shrinks until only new children remain', async () => {
  const { crew, made } = await started({ spares: 0 });
  const restarted = crew.restart();
  ready(made[2]);
  crew.resize(1);
  await restarted;
  expect(pids(crew)).toEqual([102]);
});

test('a restart keeps the old children running if the module fails to load', async () => {
  const { crew, made } = await started();
  const restarted = crew.restart();
  made[3]?.say(FRAME.failed, 'SyntaxError: no');
  made[3]?.exit({ exitCode: 1, signal: null });
  await expect(restarted).rejects.toThrow('the old processes keep running: SyntaxError: no');
  expect([pids(crew), crew.free]).toEqual([[100, 101], 2]);
});

test('a child that was sent a kill signal gets no new tasks, even while it is still alive', async () => {
  const { crew, made } = await started();
  const [doomed, other] = crew.members;
  (made[0] as FakeChild).kill = () => undefined;
  doomed?.kill('SIGKILL');
  expect([doomed?.free, crew.free, crew.pick()]).toEqual([0, 1, other]);
});

test('stop() asks idle children to exit and kills busy children', async () => {
  const { crew, made } = await started();
  crew.pick()?.occupy(1);
  await crew.stop();
  expect(made[1]?.sent).toContain(FRAME.exit);
  expect(made[0]?.sent).not.toContain(FRAME.exit);
  expect(pids(crew)).toEqual([]);
});

test('stop() kills a child that has not exited seven seconds after it was asked to', async () => {
  const { crew, made, clock } = await started();
  const hanging = made[0] as FakeChild;
  hanging.send = () => undefined;
  const stopped = crew.stop();
  clock.advance(6999);
  expect(hanging.signals).toEqual([]);
  clock.advance(1);
  await stopped;
  expect(hanging.signals).toEqual(['SIGKILL']);
});
