/** Gives user code a request with strings for UUIDs, dates and times. `forwarded` returns a field with its types. */
import { isForwarder, received } from '../protocol/forwarding.ts';
import { mayHaveTextType } from '../protocol/values/as-text.ts';
import { MAP_TASKS } from './map-slices.ts';
import type { TaskRequest } from './outcome/request.ts';

/** Converts a request in place. Returns false if it has left it alone. */
export function receiveRequest(request: TaskRequest): boolean {
  if (!mayHaveTextType(request)) return false;
  // These tasks only pass their arguments on.
  if (isForwarder(request.task) || MAP_TASKS.has(request.task)) return false;
  const { args, kwargs, headers, stamps, properties, chord, chain, callbacks, errbacks } = request;
  Object.assign(request, {
    args: received(args),
    kwargs: received(kwargs),
    headers: received(headers),
    stamps: received(stamps),
    properties: received(properties),
    chord: received(chord),
    // Each signature is converted by itself, so that it keeps its types if user code adds to its list or removes from it.
    chain: chain?.map(received) ?? null,
    callbacks: callbacks?.map(received) ?? null,
    errbacks: errbacks?.map(received) ?? null,
  });
  return true;
}
