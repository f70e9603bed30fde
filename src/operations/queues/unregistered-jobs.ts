/**
 * A job in a canvas, or one that was sent by name or from Python, is registered only when a worker receives it. A purge does
 * that instead, so that it can cancel the job like any other.
 */
import type { Message } from '../../broker/places/place.ts';
import { base64Forms } from '../../broker/places/places.ts';
import { bodyOf } from '../../canvas/unsent-ids.ts';
import { registerIn } from '../../features/jobs/sent-jobs.ts';
import type { JobStore } from '../../features/jobs/store/access/store.ts';
import { isJobMessage, METADATA_HEADER, METADATA_KEYWORD } from '../../protocol/job-message.ts';
import { annotated } from '../../tasks/annotations.ts';
import type { OperationsPorts } from '../base/ports.ts';

/** Substrings of the messages that their sender has marked as jobs. */
export const METADATA_MARKERS = [`"${METADATA_HEADER}"`, ...base64Forms(METADATA_KEYWORD)];

export function definesJobs(ports: OperationsPorts): boolean {
  return ports.tasks.names().some((name) => definesJob(ports, name));
}

/** Returns false unless the message, or this app's definition of its task, shows that it is a job. */
export async function registerIfJob(ports: OperationsPorts, store: JobStore, message: Message): Promise<boolean> {
  const { raw, envelope, taskId, taskName } = message;
  const isDefined = definesJob(ports, taskName ?? '');
  if (taskId === null || !(isDefined || METADATA_MARKERS.some((marker) => raw.includes(marker)))) return false;
  const body = await bodyOf(envelope, ports.config);
  if (body === null || !(isDefined || isJobMessage(envelope.headers, body.kwargs))) return false;
  await registerIn(store, envelope, ports.config.celeriacMaxMessageBytes);
  return true;
}

function definesJob({ tasks, config }: OperationsPorts, name: string): boolean {
  const definition = tasks.find(name);
  return definition !== undefined && annotated(definition, config.taskAnnotations).options.job === true;
}
