/** Shows a job's steps as a timeline: a tree of steps, each with a bar for the time in which it ran or waited. */
import { Fragment } from 'preact';
import { useContext, useState } from 'preact/hooks';
import type { Job } from '../documents.ts';
import { absolute, count, duration, shortId } from '../format.ts';
import { errorOfStep, shortened, timelineOf, type StepRow } from '../step-rows.ts';
import { Caller } from './action.tsx';
import { Card, State, toneOf } from './basics.tsx';
import { ChildFailure, mayHaveResult, StepResult } from './step-outcomes.tsx';
import { TaskLink } from './task-link.tsx';

/** So many rows fit on a laptop's screen below the head of the page. */
const FIRST_ROWS = 10;
const MAX_INDENTS = 6;

/** @param props.childJobs - the ids of the children that are jobs */
export function JobSteps({ job, childJobs }: { job: Job; childJobs: readonly string[] }) {
  const { role } = useContext(Caller);
  const [showsAll, setShowsAll] = useState(false);
  const { rows, fromMs, toMs } = timelineOf(job, Date.now());
  if (rows.length === 0) return null;
  const shown = showsAll ? rows : shortened(rows, FIRST_ROWS, job.status);
  // An error is shown at the step that threw it, and not again at each step around that one.
  const isPassedOn = (row: StepRow): boolean =>
    shown.some(({ parent, step }) => parent === row && step.error === row.step.error);
  const lastFailedCall = shown.findLast(isFailedCall);
  const hasBars = Number.isFinite(fromMs);
  const share = (ms: number): string => `${(100 * ms) / (toMs - fromMs || 1)}%`;
  const hasDay = new Date(fromMs).toDateString() !== new Date().toDateString();
  const toggle = (
    <>
      <span class="quiet">
        {count(shown.length)} of {count(rows.length)}
      </span>
      <button onClick={() => setShowsAll(!showsAll)}>{showsAll ? 'Show fewer' : 'Show all'}</button>
    </>
  );
  return (
    <Card title="Steps" aside={(showsAll || shown.length < rows.length) && toggle}>
      <div role="group" aria-label="Steps">
        <table class="steps">
          <thead>
            <tr>
              <th scope="col">Step</th>
              <th scope="col">State</th>
              <th scope="col" class="number">
                Duration
              </th>
              {hasBars && (
                <th scope="col">
                  <span class="axis">
                    <span>{absolute(fromMs, { hasDay })}</span> <span>{absolute(toMs, { hasDay })}</span>
                  </span>
                </th>
              )}
            </tr>
          </thead>
          <tbody>
            {shown.map((row) => {
              const { step, state, depth, startMs, seconds, isWait } = row;
              return (
                <Fragment key={step.name}>
                  <tr>
                    <td>
                      <div class={depth > 0 ? 'nested' : undefined} style={{ '--depth': Math.min(depth, MAX_INDENTS) }}>
                        <strong>{step.name}</strong> <Remarks row={row} childJobs={childJobs} />{' '}
                        {role === 'admin' && mayHaveResult(job, step) && (
                          <StepResult job={job} step={step} isEager={!showsAll} />
                        )}
                        {step.error !== null && !isPassedOn(row) && <code class="bad">{errorOfStep(step)}</code>}
                      </div>
                    </td>
                    <td>
                      <State of={state} />
                    </td>
                    <td class="number">{duration(seconds)}</td>
                    {hasBars && (
                      <td>
                        {startMs !== null && (
                          <div
                            class={`bar ${toneOf(state)} ${isWait ? 'waits' : ''}`}
                            title={`Started ${absolute(startMs)}`}
                          >
                            <span
                              style={{ marginLeft: share(startMs - fromMs), width: share((seconds ?? 0) * 1000) }}
                            />
                          </div>
                        )}
                      </td>
                    )}
                  </tr>
                  {isFailedCall(row) && (
                    <tr class="traceback">
                      <td colSpan={hasBars ? 4 : 3}>
                        <ChildFailure
                          job={job}
                          step={step}
                          isEager={job.status === 'failed' && row === lastFailedCall}
                        />
                      </td>
                    </tr>
                  )}
                </Fragment>
              );
            })}
          </tbody>
        </table>
      </div>
    </Card>
  );
}

const isFailedCall = ({ step }: StepRow): boolean => step.state === 'failed' && step.task_id !== undefined;

function Remarks({ row: { step, state }, childJobs }: { row: StepRow; childJobs: readonly string[] }) {
  const { kind, until, attempts, retry_at: retryAt, task_id: child, has_value: hasValue } = step;
  const deadline = state === 'waiting' && !hasValue && until != null && `until ${absolute(until)}`;
  const wait = hasValue ? 'has its value' : kind === 'value' ? 'wait for a value' : kind === 'sleep' && 'sleep';
  const retry =
    state === 'waiting' && retryAt !== undefined && `attempt ${count(attempts + 1)} at ${absolute(retryAt)}`;
  const remarks = [wait, deadline, retry || (attempts > 1 && `${count(attempts)} attempts`)]
    .filter(Boolean)
    .join(' · ');
  return (
    <>
      {child !== undefined && <ChildLink id={child} isJob={childJobs.includes(child)} />}{' '}
      <span class="quiet">{remarks}</span>
    </>
  );
}

/** The role `user` has no pages of tasks, but owns the child jobs of its jobs. */
function ChildLink({ id, isJob }: { id: string; isJob: boolean }) {
  const { role } = useContext(Caller);
  if (isJob || role !== 'user') return <TaskLink id={id} isJob={isJob} />;
  return (
    <span class="quiet">
      task <span class="id">{shortId(id)}</span>
    </span>
  );
}
