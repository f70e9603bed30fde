/** Masks the credentials in what the app and Sentry's other integrations report, such as console lines and the URLs of requests. */
import type { Event } from '@sentry/node';
import { withoutCredentials } from '../util/values/credentials.ts';

export function maskedEvent(event: Event): Event {
  for (const thrown of event.exception?.values ?? []) maskFields(thrown, 'value');
  maskFields(event, 'message', 'breadcrumbs', 'extra', 'contexts', 'spans');
  return event;
}

/** Masks a streamed span, which is part of no event. */
export function maskSpan(span: { name: string; attributes?: unknown }): void {
  maskFields(span, 'name', 'attributes');
}

function maskFields<Holder>(holder: Holder, ...fields: (keyof Holder)[]): void {
  for (const field of fields) holder[field] &&= withoutCredentials(holder[field]) as never;
}
