/** Generates the OpenAPI 3.1 document from the operations. */
import { OpenAPIRegistry, OpenApiGeneratorV31, type RouteConfig } from '@asteasolutions/zod-to-openapi';
import { z } from 'zod';
import { packageVersion } from '../../util/system/package-version.ts';
import { ProblemDocument } from './documents.ts';
import { accessOf, type Access, type Operation } from './operations/operation.ts';
import { OPERATIONS } from './operations/operations.ts';

const ROLE_NOTES: Partial<Record<Access, string>> = { viewers: 'For admins and viewers', admins: 'For admins' };

export function openApiDocument(): object {
  const registry = new OpenAPIRegistry();
  registry.registerComponent('securitySchemes', 'bearer', { type: 'http', scheme: 'bearer' });
  registry.registerComponent('securitySchemes', 'apiKey', { type: 'apiKey', in: 'header', name: 'X-API-Key' });
  for (const operation of OPERATIONS) {
    const { id, method, path, summary } = operation;
    const access = accessOf(operation);
    const roleNote = ROLE_NOTES[access];
    registry.registerPath({
      method,
      path: `/api/v1${path}`,
      operationId: id,
      summary: roleNote === undefined ? summary : `${summary}. ${roleNote}`,
      ...(access !== 'public' && { security: [{ bearer: [] }, { apiKey: [] }] }),
      request: requestOf(operation),
      responses: responsesOf(operation),
    });
  }
  return new OpenApiGeneratorV31(registry.definitions).generateDocument({
    openapi: '3.1.0',
    info: { title: 'celeriac job manager', version: packageVersion(), description: 'Jobs on top of Celery tasks.' },
    servers: [{ url: '/' }],
  });
}

function requestOf({ method, path, access, input, docs = {} }: Operation): NonNullable<RouteConfig['request']> {
  const { headers, id: description = access === 'owner' ? "The job's id" : undefined } = docs;
  const id = z.string().min(1);
  const request = {
    ...(path.includes('{id}') && {
      params: z.object({ id: description === undefined ? id : id.describe(description) }),
    }),
    ...(headers && { headers }),
  };
  if (input === undefined) return request;
  if (method !== 'post') return { ...request, query: input };
  const required = !input.safeParse({}).success;
  // Some clients write null if they have no body, and the routes read it as none.
  const schema = required ? input : input.nullable();
  return { ...request, body: { required, content: { 'application/json': { schema } } } };
}

function responsesOf(operation: Operation): RouteConfig['responses'] {
  const { method, path, summary, input, output, status: success = 200, docs = {} } = operation;
  const access = accessOf(operation);
  const descriptions: Record<number, string | null> = {
    [success]: summary,
    ...(access !== 'public' && {
      400: 'The request is invalid. `errors` has the details',
      401: 'No valid API key or token',
    }),
    403: ROLE_NOTES[access] ?? null,
    ...(path.includes('{id}') && { 404: 'Nothing with this id was found' }),
    ...(access === 'owner' && { 403: 'The job belongs to another user', 404: 'There is no such job' }),
    ...(method === 'post' && input && { 413: 'The body is too large', 415: 'The body must be JSON' }),
    429: 'Too many requests',
    500: 'An internal error',
    503: 'Redis is unavailable',
    ...docs.responses,
  };
  const contentOf = (status: number) => {
    if (status === success) return { content: { [docs.contentType ?? 'application/json']: { schema: output } } };
    return status < 400 ? {} : { content: { 'application/problem+json': { schema: ProblemDocument } } };
  };
  return Object.fromEntries(
    Object.entries(descriptions).flatMap(([status, description]) =>
      description === null ? [] : [[status, { description, ...contentOf(Number(status)) }]],
    ),
  );
}
