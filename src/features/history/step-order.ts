/**
 * Puts the steps of a task in causal order without comparing timestamps, because the clocks of senders differ.
 *
 * The events of one sender arrive in order. Those of different senders can overtake each other, because each sends in
 * chunks. Steps are therefore grouped into attempts, each with up to four phases: sent, received, started and an
 * outcome. A new step is appended, unless it belongs to an earlier attempt that lacks its phase.
 */

interface Step {
  readonly state: string;
  readonly worker: string;
  readonly retries?: number;
}

type Attempt<S extends Step = Step> = S[];

const [SENT, RECEIVED, STARTED, OUTCOME] = [0, 1, 2, 3];
const PHASES: Readonly<Record<string, number>> = { PENDING: SENT, RECEIVED, STARTED };

const phaseOf = ({ state }: Step): number => PHASES[state] ?? OUTCOME;
const stepIn = (attempt: Attempt | undefined, phase: number): Step | undefined =>
  attempt?.find((step) => phaseOf(step) === phase);
/** True for the outcomes after which the task's message is delivered again. */
const continues = (step: Step | undefined): boolean => step?.state === 'RETRY' || step?.state === 'REJECTED';

/** Returns the number of retries before the attempt, or NaN if no event has reported it. */
function retriesOf(attempt: Attempt | undefined): number {
  const step = stepIn(attempt, RECEIVED) ?? stepIn(attempt, SENT);
  return step === undefined ? NaN : (step.retries ?? 0);
}

/**
 * Returns the steps with a new one in its position.
 * @param mayBeLate - false if the step arrived so long after the others that it cannot belong to a finished attempt
 */
export function withStep<S extends Step>(steps: readonly S[], step: S, mayBeLate: boolean): S[] {
  const last = steps.at(-1);
  const isNext = last?.worker === step.worker && phaseOf(step) === phaseOf(last) + 1 && !continues(step);
  if (last === undefined || isNext) return [...steps, step];
  const attempts = attemptsOf(steps);
  let attempt = attemptFor(attempts, step, mayBeLate);
  if (attempt === undefined) attempts.push((attempt = []));
  attempt.splice(attempt.findLastIndex((earlier) => phaseOf(earlier) <= phaseOf(step)) + 1, 0, step);
  if (continues(step)) moveBeforeSuccessors(attempts, attempt);
  return attempts.flat();
}

/** Returns the step that gives a task its state. */
export function currentStep<S extends Step>(steps: readonly S[]): S | undefined {
  const last = steps.at(-1);
  if (last === undefined || phaseOf(last) === STARTED) return last;
  // A worker that drops the message of a failed task reports that as a rejection.
  const previous = steps.at(-2);
  if (last.state === 'REJECTED' && previous?.state === 'FAILURE' && previous.worker === last.worker) return previous;
  if (phaseOf(last) === OUTCOME) return last;
  // As in the result backend, RETRY and SUCCESS last until the next attempt starts.
  const outcome = steps.findLast((step) => phaseOf(step) >= STARTED);
  return outcome?.state === 'RETRY' || outcome?.state === 'SUCCESS' ? outcome : last;
}

function attemptsOf<S extends Step>(steps: readonly S[]): Attempt<S>[] {
  const attempts: Attempt<S>[] = [];
  for (const step of steps) {
    const attempt = attempts.at(-1);
    if (attempt !== undefined && follows(step, attempt)) attempt.push(step);
    else attempts.push([step]);
  }
  return attempts;
}

/** True if the step can be the next one of the attempt. */
function follows(step: Step, attempt: Attempt): boolean {
  const last = attempt.at(-1) as Step;
  if (phaseOf(step) === OUTCOME) return phaseOf(last) < STARTED || (last.worker === step.worker && !continues(last));
  if (phaseOf(step) === RECEIVED && (step.retries ?? 0) !== retriesOf(attempt)) return false;
  return phaseOf(step) > phaseOf(last);
}

/** Returns the attempt that lacks this step, or undefined if the step begins a new one. */
function attemptFor<S extends Step>(attempts: Attempt<S>[], step: S, mayBeLate: boolean): Attempt<S> | undefined {
  const phase = phaseOf(step);
  if (phase === OUTCOME) {
    const run = attempts.findLast((each) => each.at(-1)?.state === 'STARTED' && each.at(-1)?.worker === step.worker);
    // A final outcome comes last, unless the steps after its run are the late ones of an earlier attempt.
    return continues(step) || retriesOf(run) > retriesOf(attempts.at(-1)) ? run : undefined;
  }
  if (phase === STARTED) {
    const waiting = attempts.filter(
      (each, at) => phaseOf(each.at(-1) as Step) < STARTED && retriesOf(attempts[at + 1]) !== retriesOf(each),
    );
    const last = attempts.at(-1);
    const own = waiting.find((each) => stepIn(each, RECEIVED)?.worker === step.worker);
    return own ?? waiting.find((each) => each === last);
  }
  const lacking = attempts.filter(
    (each) =>
      stepIn(each, phase) === undefined &&
      (mayBeLate || stepIn(each, OUTCOME) === undefined) &&
      (phase === SENT || !each.some((other) => phaseOf(other) > phase && other.worker === step.worker)),
  );
  return (
    lacking.findLast((each) => retriesOf(each) === (step.retries ?? 0)) ??
    lacking.find((each) => each === attempts.at(-1) && Number.isNaN(retriesOf(each)))
  );
}

/** Moves an attempt that was retried or requeued before the attempts that it caused, if their events came first. */
function moveBeforeSuccessors(attempts: Attempt[], attempt: Attempt): void {
  const [from, retries, outcome] = [attempts.indexOf(attempt), retriesOf(attempt), attempt.at(-1) as Step];
  let to = from;
  while (retriesOf(attempts[to - 1]) > retries) to -= 1;
  const before = attempts[from - 1]?.at(-1);
  if (to === from && before?.state === 'SUCCESS' && before.worker !== outcome.worker) to -= 1;
  // If those attempts have their cause already, this one is a rerun, which counts its retries anew.
  const cause = attempts[to - 1];
  if (to === from || (continues(cause?.at(-1)) && !(retriesOf(cause) < retries))) return;
  attempts.splice(from, 1);
  attempts.splice(to, 0, attempt);
}
