import { expect, test } from '@jest/globals';
import type { Demand } from '../../../../src/broker/fetching/demand.ts';
import {
  afterOpening,
  afterRound,
  FIRST_TURNS,
  isCutShort,
  nextSource,
  type Round,
  type Source,
  type Turns,
} from '../../../../src/broker/fetching/turns.ts';

const FREE: Demand = { free: 1, room: 3, ahead: 0 };
const BUSY: Demand = { free: 0, room: 3, ahead: 0 };
const FULL: Demand = { free: 0, room: 0, ahead: 3 };

/** Plays one round in which the sources give these answers. The others have no reason to try. */
function play(turns: Turns, demand: Demand, answers: Round): { round: Round; next: Turns } {
  const round: Round = {};
  for (let source; (source = nextSource(turns, round, demand)) !== undefined;) round[source] = answers[source] ?? null;
  return { round, next: afterRound(turns, round, demand) };
}

const delivering = (round: Round): string => Object.keys(round).find((source) => round[source as Source]) ?? 'none';

test.each<[string, Partial<Turns>, Demand, Round, string]>([
  ['a slot is free', {}, FREE, {}, 'waitLists refill arrivals parked lists'],
  ['the worker can only prefetch', {}, BUSY, {}, 'waitLists surplus refill parked lists'],
  ['the worker is full', {}, FULL, {}, 'waitLists surplus'],
  ['the wait lists had their turn', { waitLists: false }, FREE, {}, 'refill arrivals parked lists'],
  ['the wait lists had their turn, but no slot is free', { waitLists: false }, FULL, {}, 'waitLists surplus'],
  ['a refill had its turn', { refill: false }, FREE, {}, 'waitLists arrivals parked lists'],
  ['parked messages had their turn', { parked: false }, FREE, {}, 'waitLists refill arrivals lists'],
  ['the wait lists deliver', {}, FREE, { waitLists: 1 }, 'waitLists'],
  ['the polls find nothing', {}, FREE, { waitLists: 0, parked: 0 }, 'waitLists refill arrivals parked lists'],
  ['a surplus is requeued', {}, BUSY, { surplus: 0 }, 'waitLists surplus'],
  ['a refill finds nothing', {}, FREE, { refill: 0 }, 'waitLists refill'],
  ['a blocking pop delivers', {}, FREE, { arrivals: 1 }, 'waitLists refill arrivals'],
  ['parked messages are due', {}, FREE, { parked: 2 }, 'waitLists refill arrivals parked'],
])('a round asks its sources in order if %s', (_case, turns, demand, answers, asked) => {
  expect(Object.keys(play({ ...FIRST_TURNS, ...turns }, demand, answers).round).join(' ')).toBe(asked);
});

test('a round does not return to an earlier source if the demand changes', () => {
  const turns = { ...FIRST_TURNS, waitLists: false };
  expect(nextSource(turns, { refill: null }, BUSY)).toBe('parked');
});

test.each<[Round, boolean]>([
  [{ waitLists: 1 }, true],
  [{ surplus: 0 }, true],
  [{ surplus: null, refill: 0 }, true],
  [{ parked: 1 }, true],
  [{ arrivals: 1 }, false],
  [{ waitLists: 0, surplus: null, refill: null, parked: 0, lists: 0 }, false],
])('the round %j is followed by another without a wait: %s', (round, expected) => {
  expect(isCutShort(round)).toBe(expected);
});

test.each<[string, Demand, Round, string]>([
  ['wait lists and lists', FREE, { waitLists: 1, lists: 1 }, 'waitLists lists waitLists lists waitLists lists'],
  ['a throttled task and lists', FREE, { refill: 1, lists: 1 }, 'refill lists refill lists refill lists'],
  [
    'a throttled task and arrivals',
    FREE,
    { refill: 1, arrivals: 1 },
    'refill arrivals refill arrivals refill arrivals',
  ],
  ['parked messages and lists', FREE, { parked: 1, lists: 1 }, 'parked lists parked lists parked lists'],
  ['parked messages alone', FREE, { parked: 1, lists: 0 }, 'parked none parked none parked none'],
  ['parked messages and a backlog, when busy', BUSY, { parked: 1, lists: 1 }, 'parked lists parked lists parked lists'],
  ['parked messages alone, when busy', BUSY, { parked: 1, lists: 0 }, 'parked none none none none none'],
  [
    'all that can have a backlog',
    FREE,
    { waitLists: 1, refill: 1, parked: 1, lists: 1 },
    'waitLists refill waitLists parked waitLists refill waitLists lists',
  ],
])('sources that never run dry take turns: %s', (_case, demand, answers, expected) => {
  let turns = FIRST_TURNS;
  const served = expected.split(' ').map(() => {
    const { round, next } = play(turns, demand, answers);
    turns = next;
    return delivering(round);
  });
  expect(served.join(' ')).toBe(expected);
});

test('each source in turn fills the room of a queue that has its own concurrency', () => {
  let turns = FIRST_TURNS;
  const served = Array.from({ length: 4 }, () => {
    const { round, next } = play(afterOpening(turns), FREE, { waitLists: 1, parked: 1, lists: 1 });
    turns = next;
    return delivering(round);
  });
  expect(served).toEqual(['waitLists', 'parked', 'lists', 'waitLists']);
});

test('the fronts of queues that are held back come first at every second fetch from the lists', () => {
  let turns = FIRST_TURNS;
  const fronts = [{ lists: 1 }, { parked: 1 }, { lists: 0 }, { lists: 1 }].map(
    (round) => (turns = afterRound(turns, round, FREE)).fronts,
  );
  expect(fronts).toEqual([false, false, true, false]);
});
