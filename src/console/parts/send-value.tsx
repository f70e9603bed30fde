/** The button with which an admin sends a value to a job, such as an approval. */
import { useState } from 'preact/hooks';
import { path, post, useApi } from '../api.ts';
import type { ActionResult, Api, Job } from '../documents.ts';
import { jsonBody } from '../json-body.ts';
import { Action, Check, Warning, type Values } from './action.tsx';
import { labelOfJob } from './job-parts.tsx';
import { Advice } from './sentence.tsx';
import { argumentsOf } from './task-link.tsx';

const OTHER = 'other JSON';
const ARGUMENTS_EVERY_MS = 60_000;

/** Returns the names of the job's steps that wait for a value. */
export function awaitedValues({ status, steps, waiting }: Job): string[] {
  if (!['pending', 'running', 'paused'].includes(status)) return [];
  const waits = [
    ...steps.filter(({ state, has_value }) => state === 'running' && !has_value),
    ...(waiting?.steps ?? []),
  ];
  return [...new Set(waits.flatMap(({ kind, name }) => (kind === 'value' ? name : [])))];
}

/** @param props.job - a job with at least one step that waits for a value */
export function SendValue({ job }: { job: Job }) {
  const names = awaitedValues(job);
  // A form would change the line breaks in a step's name, so its field holds the name's index instead.
  const send = async ({ step = '0', choice, json }: Values): Promise<ActionResult> => {
    const name = names[Number(step)] as string;
    const body = jsonBody({ name }, { value: choice === OTHER ? json : choice });
    const { awaited, repeated } = await post<Api<'SentValueDocument'>>(path`jobs/${job.job_id}/values`, body);
    const late = awaited || repeated ? '' : ' The step no longer waits for it.';
    const verb = repeated ? 'already had' : 'has received';
    return { message: `The job ${labelOfJob(job)} ${verb} the value for step "${name}".${late}` };
  };
  const target = names.length === 1 ? `Step "${names[0]}"` : 'The step';
  return (
    <Action
      label="Send a value"
      on={labelOfJob(job)}
      asks={`${target} goes on with this value. It cannot be changed or taken back.`}
      run={send}
    >
      <Arguments id={job.job_id} />
      <Fields names={names} />
    </Action>
  );
}

/** Shows the job's masked arguments, which say what the value decides. The dialog cannot be confirmed while they load. */
function Arguments({ id }: { id: string }) {
  const request = useApi<Api<'ArgumentsDocument'>>(path`jobs/${id}/arguments`, ARGUMENTS_EVERY_MS);
  const { data, error } = request;
  if (data === undefined && error !== undefined)
    return (
      <Warning>
        The job's arguments could not be loaded: <Advice>{error.message}</Advice>
      </Warning>
    );
  const text = data === undefined ? '' : argumentsOf(data);
  return (
    <Check of={[request]}>
      {text === '' ? (
        <p class="quiet">
          {data?.args === null ? "The job's arguments are hidden or unknown." : 'The job has no arguments.'}
        </p>
      ) : (
        <>
          <p id="job-arguments">Arguments</p>
          <pre role="group" aria-labelledby="job-arguments" tabIndex={0}>
            {text}
          </pre>
        </>
      )}
    </Check>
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
