/** CORS middleware. Sends the headers defined by the Fetch standard to the origins that the settings allow. */
import type { RequestHandler } from 'express';

const PREFLIGHT_HEADERS = {
  'Access-Control-Allow-Methods': 'GET, POST, DELETE',
  'Access-Control-Max-Age': '600',
};
const ALLOWED_HEADERS = 'Authorization, Content-Type, Idempotency-Key, If-None-Match, Last-Event-ID, X-API-Key';
const EXPOSED_HEADERS = 'ETag, Idempotent-Replayed, Location, RateLimit, RateLimit-Policy, Retry-After';

/**
 * Returns middleware that allows cross-origin requests.
 * @param origins - the setting `celeriac_manager_cors_origins`. Allowing `*` is safe, because the API uses no cookies.
 */
export function cors(origins: readonly string[]): RequestHandler {
  const isAny = origins.includes('*');
  return (request, response, next) => {
    const {
      origin,
      'access-control-request-method': requestedMethod,
      'access-control-request-headers': requestedHeaders,
    } = request.headers;
    response.vary('Origin');
    if (origin === undefined || !(isAny || origins.includes(origin))) {
      next();
      return;
    }
    response.set({ 'Access-Control-Allow-Origin': origin, 'Access-Control-Expose-Headers': EXPOSED_HEADERS });
    // Pass ordinary requests on. A preflight (OPTIONS with `Access-Control-Request-Method`) is answered below instead,
    // because browsers send it without credentials and it would fail authentication.
    if (request.method !== 'OPTIONS' || requestedMethod === undefined) {
      next();
      return;
    }
    // Besides the API's own headers, allow whichever ones the preflight lists. Tracing tools add headers such as
    // `traceparent` to every request of a page, and the browser would block the request if one were not allowed.
    const headers = requestedHeaders === undefined ? ALLOWED_HEADERS : `${ALLOWED_HEADERS}, ${requestedHeaders}`;
    response
      .set({ ...PREFLIGHT_HEADERS, 'Access-Control-Allow-Headers': headers })
      .status(204)
      .end();
  };
}
