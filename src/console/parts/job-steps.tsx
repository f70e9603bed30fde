/** Shows a job's steps as a timeline: a tree of steps, each with a bar for the time in which it ran or waited. */
import { useContext, useState } from 'preact/hooks';
import type { Job } from '../documents.ts';
import { absolute, count, duration, shortId } from '../format.ts';
import { link } from '../route.ts';
import { shortened, timelineOf, type StepRow } from '../step-rows.ts';
import { Caller } from './action.tsx';
import { Card, State, toneOf } from './basics.tsx';

/** So many rows fit on a laptop's screen below the head of the page. */
const FIRST_ROWS = 10;
const MAX_INDENTS = 6;

export function JobSteps({ job }: { job: Job }) {
  const [showsAll, setShowsAll] = useState(false);
  const { rows, fromMs, toMs } = timelineOf(job, Date.now());
  if (rows.length === 0) return null;
  const shown = showsAll ? rows : shortened(rows, FIRST_ROWS, job.status);
  // An error is shown at the step that threw it, and not again at each step around that one.
  const isPassedOn = (row: StepRow): boolean =>
    shown.some(({ parent, step }) => parent === row && step.error === row.step.error);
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
                <tr key={step.name}>
                  <td>
                    <div class={depth > 0 ? 'nested' : undefined} style={{ '--depth': Math.min(depth, MAX_INDENTS) }}>
                      <strong>{step.name}</strong> <Remarks row={row} />
                      {step.error !== null && !isPassedOn(row) && <code class="bad">{step.error}</code>}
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
                          <span style={{ marginLeft: share(startMs - fromMs), width: share((seconds ?? 0) * 1000) }} />
                        </div>
                      )}
                    </td>
                  )}
                </tr>
              );
            })}
          </tbody>
        </table>
      </div>
    </Card>
  );
}

function Remarks({ row: { step, state } }: { row: StepRow }) {
  const { kind, until, attempts, task_id: child } = step;
  const deadline = state === 'waiting' && until != null && `until ${absolute(until)}`;
  const wait = kind === 'value' ? 'wait for a value' : kind === 'sleep' && 'sleep';
  const remarks = [wait, deadline, attempts > 1 && `${count(attempts)} attempts`].filter(Boolean).join(' · ');
  return (
    <>
      {child !== undefined && <ChildLink id={child} />} <span class="quiet">{remarks}</span>
    </>
  );
}

/** The role `user` has no pages of tasks, but owns the child jobs of its jobs. */
function ChildLink({ id }: { id: string }) {
  return (
    <a href={link(useContext(Caller).role === 'user' ? 'jobs' : 'tasks', id)}>
      task <span class="id">{shortId(id)}</span>
    </a>
  );
}
