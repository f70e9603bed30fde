/**
 * `celery.accumulate` returns its arguments, which are the results of other tasks. Its handler, and the signals and
 * middleware around it, see their plain form, so the worker restores the verbatim form when it settles the task.
 */
import { forwarded } from '../../protocol/forwarding.ts';
import { EncodedJson } from '../../protocol/serializers/json.ts';
import { keepVerbatim, loadsVerbatim, plainForm } from '../../protocol/serializers/verbatim.ts';
import type { SuccessOutcome } from '../../tasks/outcome/outcome.ts';
import type { Request } from '../request/request.ts';

export function accumulated({ args, kwargs: { index } }: Request, outcome: SuccessOutcome): SuccessOutcome {
  const { value } = outcome;
  const returned = value instanceof EncodedJson ? plainForm(loadsVerbatim(value.text)) : value;
  const received = forwarded(args);
  return { ...outcome, value: keepVerbatim(returned, typeof index === 'number' ? received.at(index) : received) };
}
