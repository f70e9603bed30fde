/** The arguments with which a run has started. They cannot be taken from its request later, because the handler may have changed that. */
import type { Config } from '../../config/config.ts';
import { RESUMES_HEADER } from '../../protocol/job-message.ts';
import { restoreOmitted } from '../../protocol/omitted.ts';
import { readWholeMessage } from '../../protocol/read-message.ts';
import { acceptSet } from '../../protocol/serializers/serializers.ts';
import { snapshot } from '../../protocol/snapshot.ts';
import { asText } from '../../protocol/values/as-text.ts';
import type { TaskRequest } from '../outcome/request.ts';
import { partsOf, type TaskContext } from './context.ts';

type Arguments = Pick<TaskRequest, 'args' | 'kwargs'>;

export class SentArguments {
  readonly #task: TaskContext;
  readonly #copy: Arguments | undefined;

  constructor(task: TaskContext) {
    const { args, kwargs, headers } = task.request;
    this.#task = task;
    // The arguments are normally read from the message, if they are ever needed. The message of a resume may leave some
    // out, which the worker has filled in, so they are copied now.
    if (partsOf(task).raw === undefined || RESUMES_HEADER in headers) this.#copy = snapshot({ args, kwargs });
  }

  async read(): Promise<Arguments> {
    if (this.#copy !== undefined) return this.#copy;
    const { config } = this.#task.app as { config: Config };
    const options = { accept: acceptSet(config.acceptContent), maxBytes: config.celeriacMaxMessageBytes };
    const { headers, body } = await readWholeMessage(partsOf(this.#task).raw as string, options);
    return { args: restoreOmitted(body.args, headers.custom), kwargs: body.kwargs };
  }

  /** Undoes the handler's changes, so that a retry repeats the call as it was sent. */
  async restore(): Promise<void> {
    Object.assign(this.#task.request, asText(await this.read()));
  }
}
