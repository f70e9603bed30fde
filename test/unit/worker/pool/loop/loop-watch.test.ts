import { expect, jest, test } from '@jest/globals';
import { LoopWatch } from '../../../../../src/worker/pool/loop/loop-watch.ts';
import type { Request } from '../../../../../src/worker/request/request.ts';
import { FakeClock } from '../../../../support/fake-clock.ts';
import { keepingLogger } from '../../../../support/quiet-logger.ts';
import { makeRequest } from '../../requests.ts';

function rig(): { watch: LoopWatch; clock: FakeClock; lines: string[]; running: Request[] } {
  const clock = new FakeClock();
  const lines: string[] = [];
  const running: Request[] = [];
  const watch = new LoopWatch({ logger: keepingLogger(lines), clock, running: () => running });
  return { watch, clock, lines, running };
}

test('a task that blocks the event loop for over a second as it starts is logged with advice, once a minute', () => {
  const { watch, clock, lines } = rig();
  const { request } = makeRequest();
  const step = (ms: number): void => {
    const since = clock.now();
    clock.advance(ms);
    watch.stepped(request, since);
  };
  step(900);
  expect(lines).toEqual([]);
  step(1500);
  step(1500);
  expect(lines).toEqual([expect.stringMatching(/blocked for 1\.5s by task t\.t\[id-1\].*--pool prefork/)]);
  clock.advance(60_000);
  step(2000);
  expect(lines).toHaveLength(2);
});

test('a late timer tick logs a blocked event loop and names the running task', () => {
  const { watch, clock, lines, running } = rig();
  running.push(makeRequest().request);
  clock.advance(500);
  watch.tick();
  clock.advance(3500);
  watch.tick();
  expect(lines).toEqual([expect.stringMatching(/blocked for 3\.0s by task t\.t\[id-1\]/)]);
});

test('a late timer tick on an idle event loop is logged as a suspended process, not blamed on a task', () => {
  const { watch, clock, lines, running } = rig();
  running.push(makeRequest().request);
  const spy = jest.spyOn(performance, 'eventLoopUtilization');
  const beat = (ms: number, idle: number): void => {
    spy.mockReturnValue({ idle, active: 0, utilization: 0 });
    clock.advance(ms);
    watch.tick();
  };
  beat(500, 400);
  beat(45_500, 45_800);
  beat(500, 46_200);
  spy.mockRestore();
  expect(lines).toEqual([expect.stringMatching(/process was suspended for 45\.0s.*paused/)]);
});
