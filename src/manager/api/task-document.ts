/** JSON representation of a past task, shared by `celeriac tasks --json` and the HTTP API. */
import type { z } from 'zod';
import type { PastTask } from '../../operations/history/history.ts';
import * as documents from './documents.ts';
import { toDocument, type Source } from './to-document.ts';

/** Adds the fields that follow from others. */
export function taskSource(task: PastTask): Source<typeof documents.PastTask> {
  const steps = task.steps.map((step) => ({ ...step, formerName: step.name === task.name ? null : step.name }));
  return { ...task, rootId: task.rootId ?? task.id, steps };
}

export function taskDocument(task: PastTask): z.output<typeof documents.PastTask> {
  return toDocument(documents.PastTask, taskSource(task));
}
