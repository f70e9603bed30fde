/** Shows a step's result or received value, and its child's failure. Each takes a request of its own. */
import { useState } from 'preact/hooks';
import { path, query, useApi } from '../api.ts';
import type { Api, Job } from '../documents.ts';
import { Code, Loaded } from './basics.tsx';

interface Props {
  readonly job: Job;
  readonly step: Job['steps'][number];
  /** If false, nothing is loaded before a click, because a job can have a thousand steps. */
  readonly isEager: boolean;
}

const PREVIEW_LENGTH = 36;
const RARELY_MS = 60_000;
/** Another sender's value can come at any time. */
const VALUE_MS = 5000;

/** True if the journal may have a result or a value for the step. */
export const mayHaveResult = ({ status }: Job, { state, kind }: Props['step']): boolean =>
  status !== 'completed' && (state === 'completed' ? kind !== 'sleep' : state === 'running' && kind === 'value');

export function StepResult({ job, step: { name, state, kind }, isEager }: Props) {
  const [isOpen, setOpen] = useState(false);
  const route = isEager || isOpen ? path`jobs/${job.job_id}/step-result` + query({ name }) : null;
  const { data, error } = useApi<Api<'StepResultDocument'>>(route, state === 'running' ? VALUE_MS : RARELY_MS, state);
  const toggle = (label: string) => (
    <button aria-label={`${label}: ${name}`} onClick={() => setOpen(!isOpen)}>
      {label}
    </button>
  );
  if (route === null) return toggle('Show result');
  const result = data?.result ?? null;
  if (result === null) return isOpen ? <span class="quiet">{error?.message ?? (data && 'no result')}</span> : null;
  const verb = kind === 'value' ? (data?.received === true ? 'received' : 'timed out, with the default') : 'returned';
  const isCut = !isOpen && result.length > PREVIEW_LENGTH;
  return (
    <span class={isOpen && result.length > PREVIEW_LENGTH ? 'result whole' : 'result'}>
      <span class="quiet">{verb}</span> <code>{isCut ? `${result.slice(0, PREVIEW_LENGTH)}…` : result}</code>
      {result.length > PREVIEW_LENGTH && toggle(isOpen ? 'Less' : 'More')}
    </span>
  );
}

export function ChildFailure({ job, step: { name, task_id: childId }, isEager }: Props) {
  const [chosen, setOpen] = useState<boolean>();
  const isOpen = chosen ?? isEager;
  const route = isOpen ? path`jobs/${job.job_id}/step-error` + query({ name }) : null;
  const resource = useApi<Api<'StepErrorDocument'>>(route, RARELY_MS, childId);
  return (
    <details open={isOpen} onToggle={({ currentTarget }) => setOpen(currentTarget.open)}>
      <summary>Traceback of its task</summary>
      {isOpen && (
        <Loaded from={resource}>
          {({ error }) =>
            error === null ? <p class="quiet">No failure of that task is stored.</p> : <Code>{errorText(error)}</Code>
          }
        </Loaded>
      )}
    </details>
  );
}

/** A traceback usually has the message, which the steps of a completed job lack. */
function errorText({ type, message, traceback }: NonNullable<Job['error']>): string {
  return [traceback?.trimEnd(), traceback?.includes(message) !== true && `${type}: ${message}`]
    .filter(Boolean)
    .join('\n');
}
