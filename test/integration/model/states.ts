/**
 * Finds all stable states that the model can reach, by trying each order of transitions and each answer of `choose`.
 */
import { apply } from './actions.ts';
import { makeMove, movesOf, type Move } from './gates.ts';
import { AMPLE_SLOTS, isThrottled, isWaiting, type Action, type Call, type Choose, type Model } from './model.ts';

/**
 * `before` are the states that fit what was last seen. A worker may have prefetched more since then. The actions follow
 * each other without a pause, so the system may make any number of moves between two of them.
 */
export function statesAfter(before: readonly Model[], actions: readonly Action[]): Model[] {
  let found = reachable(before, ({ gate }) => gate !== 'start');
  for (const action of actions) {
    const models = found.map(({ model }) => copyOf(model));
    for (const model of models) apply(model, action);
    found = reachable(models, () => true);
  }
  return found.flatMap(({ model, isAtRest }) => (isAtRest ? [model] : []));
}

function reachable(from: readonly Model[], isTried: (move: Move) => boolean): { model: Model; isAtRest: boolean }[] {
  const found = new Map(from.map((model) => [idOf(model), { model, isAtRest: true }]));
  // The loop also visits the states that it adds.
  for (const [id, state] of found) {
    for (const move of movesOf(state.model).filter(isTried)) {
      const next = outcomesOf(state.model, move).map((model) => ({ model, nextId: idOf(model) }));
      for (const { model, nextId } of next) if (!found.has(nextId)) found.set(nextId, { model, isAtRest: true });
      // A call that waits for a key asks again, and may get the same answer.
      if (!move.isCertain || next.some(({ nextId }) => nextId === id)) continue;
      state.isAtRest = false;
      if (move.gate !== 'admit' && competesForNothing(state.model)) break;
    }
  }
  return [...found.values()];
}

/** True if only the order within a wait list matters, so that one order of the other moves is enough. */
function competesForNothing(model: Model): boolean {
  const endsByItself = (call: Call): boolean => call.isTimeLimited && (isWaiting(call) || call.place === 'running');
  const competes = (call: Call): boolean =>
    isThrottled(model, call) || endsByItself(call) || (call.isRerun && isWaiting(call));
  return model.setup.slots === AMPLE_SLOTS && !model.calls.some(competes);
}

function outcomesOf(before: Model, move: Move): Model[] {
  const outcomes: Model[] = [];
  const untried: number[][] = [[]];
  for (let answers; (answers = untried.pop()) !== undefined;) {
    const given: number[] = [];
    const planned = answers;
    const choose: Choose = (options) => {
      const isNew = given.length >= planned.length;
      for (let other = 1; isNew && other < options.length; other += 1) untried.push([...given, other]);
      given.push(planned[given.length] ?? 0);
      return options[given.at(-1) ?? 0] as never;
    };
    const model = copyOf(before);
    makeMove(model, move, choose);
    outcomes.push(model);
  }
  return outcomes;
}

function copyOf(model: Model): Model {
  return { ...model, calls: model.calls.map((call) => ({ ...call })) };
}

function idOf({ calls, releases, usedRates, usedTokens }: Model): string {
  return JSON.stringify([calls.map((call): unknown[] => Object.values(call)), releases, usedRates, usedTokens]);
}
