/** The button with which an admin sends a value to a job, such as an approval. */
import { useState } from 'preact/hooks';
import { path, post } from '../api.ts';
import type { ActionResult, Api, Job } from '../documents.ts';
import { jsonBody } from '../json-body.ts';
import { Action, type Values } from './action.tsx';
import { labelOfJob } from './job-parts.tsx';

const OTHER = 'other JSON';

/** Renders nothing unless a step waits for a value. */
export function SendValue({ job }: { job: Job }) {
  const waits = [...job.steps.filter(({ state }) => state === 'running'), ...(job.waiting?.steps ?? [])];
  const names = [...new Set(waits.flatMap(({ kind, name }) => (kind === 'value' ? name : [])))];
  if (names.length === 0 || !['pending', 'running', 'paused'].includes(job.status)) return null;

  // A form would change the line breaks in a name, so it has the name's index.
  const send = async ({ step = '0', choice, json }: Values): Promise<ActionResult> => {
    const name = names[Number(step)] as string;
    const body = jsonBody({ name }, { value: choice === OTHER ? json : choice });
    const { awaited, repeated } = await post<Api<'SentValueDocument'>>(path`jobs/${job.job_id}/values`, body);
    const late = awaited || repeated ? '' : ' The step no longer waits for it.';
    return { message: `The job ${repeated ? 'already had' : 'has received'} the value for step "${name}".${late}` };
  };
  const target = names.length === 1 ? `Step "${names[0]}"` : 'The step';
  return (
    <Action
      label="Send a value"
      on={labelOfJob(job)}
      asks={`${target} goes on with this value. It cannot be changed or taken back.`}
      run={send}
    >
      <Fields names={names} />
    </Action>
  );
}

function Fields({ names }: { names: readonly string[] }) {
  const [choice, setChoice] = useState('');
  return (
    <>
      {names.length > 1 && (
        <label>
          Step
          <select name="step">
            {names.map((name, i) => (
              <option value={i}>{name}</option>
            ))}
          </select>
        </label>
      )}
      <fieldset class="choices">
        <legend>Value</legend>
        {['true', 'false', OTHER].map((each) => (
          <label class="check">
            <input type="radio" name="choice" value={each} required onChange={() => setChoice(each)} /> {each}
          </label>
        ))}
      </fieldset>
      {choice === OTHER && (
        <label>
          Value, as JSON
          <input
            name="json"
            required
            pattern=".*\S.*"
            placeholder={'{"amount": 20}'}
            autocomplete="off"
            spellcheck={false}
          />
        </label>
      )}
    </>
  );
}
