/**
 * Orders sleeps and values by their times, and not by when a run notices them. A value that came in time then beats its
 * deadline, and a late one loses. A wait's note gets its order here, before the step ends.
 */
import type { OpenWaitNote } from '../../store/format/journal-fields.ts';
import type { Journal } from '../journal/journal.ts';
import type { Activity } from '../tree/activity.ts';
import type { Turns } from './turns.ts';

/** A run that begins a wait has long noticed the waits that ended this much earlier, unless a deploy has removed them. */
const MAX_UNNOTICED_MS = 5000;

interface Due {
  readonly name: string;
  readonly wait: OpenWaitNote;
  /** When the wait has ended, or will at the latest. */
  readonly atMs: number;
}

export class DueWaits {
  readonly #journal: Journal;
  readonly #turns: Turns;
  /** The names of the waits that this run has begun. The journal also has open waits that no code asks for. */
  readonly #awaited = { sleep: new Map<string, Activity>(), value: new Map<string, Activity>() };
  #ordering: Promise<void> | undefined;

  constructor(journal: Journal, turns: Turns) {
    this.#journal = journal;
    this.#turns = turns;
  }

  /** Orders the waits that have ended while no run was there. Call this once, when the journal is read. */
  orderStored(): void {
    const journal = this.#journal;
    const open = [...journal.notes('wait')];
    if (open.length < 2) return;
    const fromMs = open.reduce((latest, [, { sinceMs }]) => Math.max(latest, sinceMs), 0) - MAX_UNNOTICED_MS;
    const due = this.#inOrder(open.flatMap(([name, { kind }]) => (kind === 'call' ? [] : name)));
    for (const each of due)
      if (Math.max(each.atMs, each.wait.sinceMs) >= fromMs && each.atMs <= Date.now()) this.#number(each);
  }

  /** Call this at the start of a step, before any await. */
  begin(step: Activity): void {
    if (step.kind === 'sleep' || step.kind === 'value') this.#awaited[step.kind].set(step.name, step);
  }

  /** Call this when a step has ended or is abandoned. */
  forget({ kind, name }: Activity): void {
    if (kind === 'sleep' || kind === 'value') this.#awaited[kind].delete(name);
  }

  /** Call this before a sleep or a wait for a value ends. Returns a promise if another may have to end first. */
  beforeEnd(step: Activity): Promise<void> | undefined {
    const isContested =
      this.#awaited.value.size > 0 && step.hasRivals && this.#isUnordered(step.name) && this.#dueSleeps().length > 0;
    if (!isContested) return undefined;
    this.#ordering ??= this.#orderAwaited().finally(() => (this.#ordering = undefined));
    // A sleep may have become due during the read.
    return this.#ordering.then(() => this.beforeEnd(step));
  }

  async #orderAwaited(): Promise<void> {
    const { value: values } = this.#awaited;
    const sleeps = this.#dueSleeps();
    await this.#journal.readValues([...values.keys()]);
    const due = this.#inOrder([...namesOf(values), ...sleeps.filter((name) => this.#awaited.sleep.has(name))]);
    // Later values get their orders when they end.
    for (const each of due.slice(0, due.findLastIndex(({ wait }) => wait.kind === 'sleep') + 1))
      this.#turns.expect({ order: this.#number(each), item: this.#journal.notes('item').get(each.name) });
  }

  #dueSleeps(): string[] {
    const waits = this.#journal.notes('wait');
    const isDue = (name: string): boolean => (waits.get(name)?.untilMs ?? Infinity) <= Date.now();
    return namesOf(this.#awaited.sleep).filter((name) => this.#isUnordered(name) && isDue(name));
  }

  #isUnordered(name: string): boolean {
    const wait = this.#journal.notes('wait').get(name);
    return wait !== undefined && wait.order === undefined;
  }

  /** Sorts the waits that have no order yet by their ends. */
  #inOrder(names: readonly string[]): Due[] {
    const journal = this.#journal;
    const due = names.flatMap((name) => {
      const wait = journal.notes('wait').get(name);
      if (wait === undefined || wait.order !== undefined) return [];
      const hasValue = wait.kind === 'value' && journal.values.has(name);
      const arrivalMs = hasValue ? sentAt(journal.arrivalOf(name), wait) : Infinity;
      const atMs = Math.min(arrivalMs, wait.untilMs ?? Infinity);
      return atMs === Infinity ? [] : { name, wait, atMs };
    });
    return due.sort((a, b) => a.atMs - b.atMs);
  }

  #number({ name, wait }: Due): number {
    const order = this.#journal.nextOrder();
    // This write precedes those of the outcomes, which report an outage.
    this.#journal.saveNote('wait', name, { ...wait, order }).catch(() => undefined);
    return order;
  }
}

/** A step whose start has failed is closed without an end. */
function namesOf(steps: ReadonlyMap<string, Activity>): string[] {
  return [...steps.values()].flatMap(({ name, isOpen }) => (isOpen ? name : []));
}

/**
 * Returns when a value arrived. One that was sent before its wait began is dated no later than that start, even if
 * Redis' clock is ahead. Format 8 stores no time for such a value.
 */
function sentAt(arrivalMs: number | undefined, { sinceMs }: OpenWaitNote): number {
  if (arrivalMs === undefined) return sinceMs;
  return arrivalMs < 0 ? Math.min(-arrivalMs, sinceMs) : arrivalMs;
}
