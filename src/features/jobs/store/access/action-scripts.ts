/** Typed wrappers for the scripts that pause, resume, restart and cancel a job. lua/action.lua documents what they share. */
import type { RedisArgument } from '../../../../redis/base/port.ts';
import * as reply from '../../../../redis/scripting/reply.ts';
import { defineScript, type ScriptCall } from '../../../../redis/scripting/script.ts';
import { STEP_COUNT } from '../format/journal-fields.ts';
import type { JobKeys } from '../format/keys.ts';
import { createArguments, type NewJob } from './scripts.ts';
import { argumentsOf, snapshot, type MetaChange } from './transition-scripts.ts';

/** Identifies a job and its task's state as they were read. */
export interface Versions {
  readonly job: string;
  readonly state: string;
}

export interface Action extends MetaChange {
  readonly stateKey: string;
  readonly versions: Versions;
  /** The task's new state, if it gets one. */
  readonly state?: { readonly value: string | Buffer; readonly expiresSeconds: number } | undefined;
}

export interface Successor {
  readonly id: string;
  /** `as sent` is for a job on a Python worker, which has the checkpoint in its message. */
  readonly start: 'from progress' | 'anew' | 'as sent';
  /** The job to create, unless its message comes from another sender. */
  readonly job?: NewJob;
}

function actionKeys(keys: JobKeys, id: string, stateKey: string): string[] {
  return [
    keys.meta(id),
    keys.legacyMeta(id),
    keys.pause(id),
    keys.record(id),
    keys.indexPrefix,
    stateKey,
    keys.checkpoint(id),
    keys.results(id),
  ];
}

function callOf(
  keys: JobKeys,
  action: Action,
  args: readonly RedisArgument[] = [],
  otherKeys: readonly string[] = [],
): ScriptCall {
  const { id, stateKey, versions, state } = action;
  const common = [id, versions.job, versions.state, state?.value ?? '', state?.expiresSeconds ?? 0];
  return {
    keys: [...actionKeys(keys, id, stateKey), ...otherKeys],
    args: [...argumentsOf(action, keys.settings.metaSeconds), ...common, ...args],
  };
}

const isDone = (found: unknown): boolean => reply.text(found) === 'done';

export const INSPECT = defineScript({
  file: 'features/jobs/store/lua/job-inspect.lua',
  call: (keys: JobKeys, id: string, stateKey: string) => ({ keys: actionKeys(keys, id, stateKey) }),
  binary: true,
  reply: reply.record({ snapshot, payload: reply.optional(reply.bytes), job: reply.text, state: reply.text }),
});

export const PAUSE = defineScript({
  file: 'features/jobs/store/lua/job-pause.lua',
  call: (keys: JobKeys, action: Action, emptyCheckpoint: string) =>
    callOf(keys, action, [keys.settings.pauseSeconds, emptyCheckpoint, keys.settings.checkpointSeconds]),
  reply: isDone,
});

export const UNPAUSE = defineScript({
  file: 'features/jobs/store/lua/job-unpause.lua',
  call: (keys: JobKeys, action: Action) => callOf(keys, action),
  reply: isDone,
});

export const SHELVE = defineScript({
  file: 'features/jobs/store/lua/job-shelve.lua',
  call: (keys: JobKeys, action: Action, checkpoint: string, fields: readonly string[]) =>
    callOf(keys, action, [checkpoint, STEP_COUNT, ...fields]),
  reply: reply.text as reply.Reader<'shelved' | 'runs on' | 'changed'>,
});

export const RESUME = defineScript({
  file: 'features/jobs/store/lua/job-resume.lua',
  call: (keys: JobKeys, action: Action, { id, start, job }: Successor) => {
    const own = [keys.meta(id), keys.record(id), keys.checkpoint(id), keys.results(id)];
    return callOf(keys, action, [id, start, ...(job === undefined ? [] : createArguments(job))], own);
  },
  reply: isDone,
});

export const RESTART = defineScript({
  file: 'features/jobs/store/lua/job-restart.lua',
  call: (keys: JobKeys, action: Action, job: NewJob, givenId: string) => {
    const { id } = job.entry;
    return callOf(keys, action, [id, ...createArguments(job)], [keys.meta(id), keys.record(id), keys.record(givenId)]);
  },
  reply: isDone,
});

export const REQUEUE = defineScript({
  file: 'features/jobs/store/lua/job-requeue.lua',
  call: (keys: JobKeys, action: Action, fields: readonly string[]) => callOf(keys, action, fields),
  reply: isDone,
});

export const FAIL = defineScript({
  file: 'features/jobs/store/lua/job-fail.lua',
  call: (keys: JobKeys, action: Action) => callOf(keys, action),
  reply: isDone,
});

export const CANCEL = defineScript({
  file: 'features/jobs/store/lua/job-cancel.lua',
  call: (keys: JobKeys, action: Action, fields: readonly string[]) =>
    callOf(keys, action, [keys.settings.pauseSeconds, ...fields]),
  reply: isDone,
});
