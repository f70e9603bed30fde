/** The routes that lead from a job to its parent and children, and those that show what one of its steps has stored. */
import { z } from 'zod';
import { readChildFailure, readStepResult } from '../../../features/jobs/store/journal/step-outcomes.ts';
import { FAILURE, REVOKED } from '../../../protocol/states.ts';
import { maskedText, STARS } from '../../../util/values/masked-text.ts';
import { isSecretLabel, type SecretNames } from '../../../util/values/secret-names.ts';
import { errorOf } from '../../job.ts';
import { principalOf } from '../context.ts';
import { JobLinksDocument, StepErrorDocument, StepResultDocument } from '../documents.ts';
import type { Source } from '../to-document.ts';
import { seesAll } from '../principal.ts';
import { jsonReplacer } from '../schemas.ts';
import { operation, type Call, type JobCall } from './operation.ts';

const MAX_RESULT_LENGTH = 2000;

const StepQuery = z.strictObject({ name: z.string().min(1).describe('The name of the step') });
type StepQuery = z.output<typeof StepQuery>;

export const JOB_STEP_OPERATIONS = [
  operation({
    id: 'getJobLinks',
    path: '/jobs/{id}/links',
    summary: "Get the parent of a job, and those of its steps' calls that are jobs",
    access: 'owner',
    output: JobLinksDocument,
    docs: { responses: { 200: 'The parent and the child jobs' } },
    handle: links,
  }),
  operation({
    id: 'getStepError',
    path: '/jobs/{id}/step-error',
    summary: 'Get the error and traceback of the task with which a step has failed',
    access: 'owner',
    input: StepQuery,
    output: StepErrorDocument,
    docs: { responses: { 200: 'The error, if there is one' } },
    handle: stepError,
  }),
  operation({
    id: 'getStepResult',
    path: '/jobs/{id}/step-result',
    summary: "Get a step's result, or the value that was sent to it, as a shortened text with its secrets masked",
    access: 'admins',
    subject: 'reading the result of a step',
    input: StepQuery,
    output: StepResultDocument,
    docs: { responses: { 200: 'The result, if there is one' } },
    handle: stepResult,
  }),
];

async function links({ manager, request, id, job }: JobCall): Promise<Source<typeof JobLinksDocument>> {
  const { store } = await manager.parts();
  const principal = principalOf(request);
  const parentId = (await store.messageIfValid(id))?.parentId ?? null;
  const children = (job.steps ?? []).flatMap(({ taskId }) => taskId ?? []);
  const ids = parentId === null ? children : [parentId, ...children];
  const others = new Set(await store.index.unlisted(ids, seesAll(principal) ? undefined : principal.user));
  const isShown = parentId !== null && (seesAll(principal) || !others.has(parentId));
  return {
    jobId: id,
    parent: isShown ? { id: parentId, isJob: !others.has(parentId) } : null,
    childJobIds: children.filter((child) => !others.has(child)),
  };
}

async function stepError({ manager, id, job, input }: JobCall<StepQuery>): Promise<Source<typeof StepErrorDocument>> {
  const { store, backend } = await manager.parts();
  const { name } = input;
  const childId = job.steps?.find((step) => step.name === name && step.state === 'failed')?.taskId;
  if (childId === undefined) return { jobId: id, name, error: null };
  // The journal's copy outlasts the child's result, but not a retry or the job's completion.
  const outcome = (await readChildFailure(store, id, name, childId)) ?? (await backend.fetchMany([childId]))[0];
  const hasFailed = outcome !== undefined && !(outcome instanceof Error) && [FAILURE, REVOKED].includes(outcome.status);
  return { jobId: id, name, error: hasFailed ? errorOf('failed', outcome) : null };
}

/** Unlike other responses, this one is masked for admins too. */
async function stepResult({ app, manager, id, input }: Call<StepQuery>): Promise<Source<typeof StepResultDocument>> {
  const { celeriacHideArguments: isHidden, celeriacSecretNames: secretNames } = app.config;
  const { name } = input;
  const stored = isHidden ? undefined : await readStepResult((await manager.parts()).store, id, name);
  if (stored?.value === undefined)
    return { jobId: (await manager.getJob(id)).jobId, name, result: null, received: false };
  // The result of a step such as "get token" is the secret itself.
  const result = shownText(isSecretLabel(name, secretNames) ? STARS : stored.value, secretNames);
  return { jobId: id, name, result, received: stored.isReceived };
}

/** Returns JSON with a space after each comma and colon, at which a page can break the line. */
function shownText(value: unknown, secretNames: SecretNames): string {
  const json = JSON.stringify(value, function (this: Record<string, unknown>, key, item: unknown) {
    // Bytes can hold anything, in any encoding.
    return ArrayBuffer.isView(this[key]) ? STARS : jsonReplacer(key, item);
  });
  const spaced = json
    .slice(0, 2 * MAX_RESULT_LENGTH)
    .replace(/("(?:[^"\\]|\\.)*"?)|[,:]/gu, (sign, text?: string) => text ?? `${sign} `);
  return maskedText(spaced, MAX_RESULT_LENGTH, secretNames).replaceAll(`'${STARS}'`, `"${STARS}"`);
}
