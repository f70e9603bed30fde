/** Chooses the fetcher's next source. A round asks the sources in a fixed order, and ends when one delivers. */
import type { Demand } from './demand.ts';

/** `surplus` requeues what blocking pops brought while no slot is free. `refill` fetches one throttled task. */
const SOURCES = ['waitLists', 'surplus', 'refill', 'arrivals', 'parked', 'lists'] as const;
export type Source = (typeof SOURCES)[number];

/** For each source that has been asked: the number of messages that it took, or null if it had no reason to try. */
export type Round = Partial<Record<Source, number | null>>;

/** A source that had its turn sits out a round, so that it cannot starve those behind it. */
export interface Turns extends Readonly<Record<'waitLists' | 'refill' | 'parked', boolean>> {
  /** Under backpressure: true if the fronts of the queues that are held back come before the other queues. */
  readonly fronts: boolean;
  /** Counts how often a queue that had used up its concurrency got room again. */
  readonly openings: number;
}

export const FIRST_TURNS: Turns = { waitLists: true, refill: true, parked: true, fronts: true, openings: 0 };

/** Returns undefined at the end of the round. */
export function nextSource(turns: Turns, round: Round, { free, room }: Demand): Source | undefined {
  if (isCutShort(round) || round.arrivals) return undefined;
  const hasRoom = free > 0 || room > 0;
  const mayAsk = {
    waitLists: turns.waitLists || free <= 0,
    surplus: free <= 0,
    refill: hasRoom && turns.refill,
    arrivals: free > 0,
    parked: hasRoom && turns.parked,
    lists: hasRoom,
  };
  const last = SOURCES.findLastIndex((source) => source in round);
  return SOURCES.find((source, i) => i > last && mayAsk[source]);
}

/** True if the round ended before the lists were asked, so the next one must follow without a wait. */
export function isCutShort({ waitLists, surplus, refill, parked }: Round): boolean {
  return Boolean(waitLists || parked) || (surplus ?? refill ?? null) !== null;
}

export function afterRound(turns: Turns, round: Round, { free }: Demand): Turns {
  const { waitLists = null, refill = null, arrivals, parked, lists } = round;
  return {
    waitLists: waitLists === null,
    refill: refill === null && (turns.refill || Boolean(arrivals || parked) || lists !== undefined),
    // A busy worker prefetches due messages only if the lists have a backlog. Otherwise a peer is probably idle.
    parked: lists === undefined ? turns.parked && !parked : free > 0 || Boolean(lists),
    fronts: turns.fronts === (lists === undefined),
    openings: turns.openings,
  };
}

/** The first source fills the room that a queue has got, so they take turns at being first. */
export function afterOpening(turns: Turns): Turns {
  const first = (['waitLists', 'parked', 'lists'] as const)[turns.openings % 3];
  return { ...turns, waitLists: first === 'waitLists', parked: first !== 'lists', openings: turns.openings + 1 };
}
