/**
 * Reduces a failing scenario to a small one that fails in the same way. fast-check's own shrinking takes thousands of
 * tries, and each try here starts workers. This one leaves out large parts first, and stops at a deadline.
 */
import type { Kind, Setup } from './model.ts';
import type { Scenario } from './steps.ts';

const PLAIN_SETUP: Partial<Setup> = {
  replies: 'prompt',
  workers: 1,
  isFair: false,
  hasDeadLetters: false,
  prefetchMultiplier: 4,
};
const PLAIN_KIND: Kind = {
  limit: 'none',
  hasRate: false,
  rateLimit: 'none',
  unique: 'none',
  until: 'done',
  acksLate: false,
  isJob: false,
};

/**
 * @param retry - plays a scenario. If it fails in the same way, returns it without the steps that were not needed to get
 * there, and otherwise null.
 * @param isLate - returns true when no further try is to be made.
 */
export async function shrink(
  failing: Scenario,
  retry: (scenario: Scenario) => Promise<Scenario | null>,
  isLate: () => boolean,
): Promise<Scenario> {
  let best = failing;
  const keepIfFailing = async (candidate: Scenario): Promise<boolean> => {
    const failed = isLate() ? null : await retry(candidate);
    best = failed ?? best;
    return failed !== null;
  };
  for (let size = Math.ceil(best.steps.length / 2); size >= 1; size = size === 1 ? 0 : Math.ceil(size / 2)) {
    for (let at = 0; at < best.steps.length;)
      if (!(await keepIfFailing({ ...best, steps: best.steps.toSpliced(at, size) }))) at += size;
  }
  for (const simplify of simplifications(best.setup)) {
    const setup = simplify(best.setup);
    if (JSON.stringify(setup) !== JSON.stringify(best.setup)) await keepIfFailing({ ...best, setup });
  }
  return best;
}

/** Returns one change for each option, which sets it to its plainest value. */
function simplifications({ kinds }: Setup): ((setup: Setup) => Setup)[] {
  const ofSetup = Object.entries(PLAIN_SETUP).map(([name, value]) => (setup: Setup) => ({ ...setup, [name]: value }));
  const ofKinds = kinds.flatMap((_, i) =>
    Object.entries(PLAIN_KIND).map(([name, value]: [string, unknown]) => (setup: Setup) => ({
      ...setup,
      kinds: setup.kinds.map((kind, at) => (at === i ? { ...kind, [name]: value } : kind)),
    })),
  );
  return [...ofSetup, ...ofKinds];
}
