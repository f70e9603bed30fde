/** Builds the Express router for `/me` and for the routes declared in `OPERATIONS`. */
import { Router, type Request } from 'express';
import { cutText } from '../../../util/values/cut-text.ts';
import { pathId, principalOf, queryOf, type ApiContext } from '../context.ts';
import { read } from '../input.ts';
import { audited } from '../audited.ts';
import { notAllowed } from '../jobs.ts';
import { mustBeAdmin, mustSeeAll } from '../principal.ts';
import { toMiddleware, toReadMiddleware } from '../reply.ts';
import type { Operation } from './operation.ts';
import { OPERATIONS } from './operations.ts';

export function operationRoutes(context: ApiContext): Router {
  const router = Router();
  router
    .route('/me')
    .get((request, response) => {
      const { user, role } = principalOf(request);
      response.json({ user, role });
    })
    .all(notAllowed('GET'));
  for (const operation of OPERATIONS) {
    const route = router.route(operation.path.replace('{id}', ':id'));
    if (operation.method === 'get')
      route.get(toReadMiddleware(context.redisHealth, (request) => handleRead(context, operation, request)));
    else
      route.post(
        toMiddleware(
          context.redisHealth,
          audited(context, operation.id, (request) => handleChange(context, operation, request), false),
        ),
      );
    route.all(notAllowed(operation.method.toUpperCase()));
  }
  return router;
}

async function handleRead(context: ApiContext, operation: Operation, request: Request) {
  mustSeeAll(principalOf(request), 'this view');
  return { body: await perform(context, operation, request, read(operation.input, queryOf(request), 'the query')) };
}

async function handleChange(context: ApiContext, operation: Operation, request: Request) {
  mustBeAdmin(principalOf(request), 'this change');
  const input = read(operation.input, request.body ?? {}, 'the body');
  const body = await perform(context, operation, request, input);
  // Keep task arguments out of the audit log.
  const { args: _args, kwargs: _kwargs, ...auditedInput } = input;
  const detail = `${pathId(request)} ${JSON.stringify(auditedInput)} ${String((body as { message?: unknown }).message)}`;
  return { jobId: null, detail: cutText(detail.trim(), 2000), reply: { body } };
}

async function perform(
  { manager, mayRun, examine }: ApiContext,
  operation: Operation,
  request: Request,
  input: Record<string, unknown>,
) {
  const id = pathId(request);
  const maySend = (taskName: string): void => mayRun(principalOf(request), taskName);
  const body = await operation.handle({ app: manager.app, id, input, maySend, examine });
  if (body === null) throw Object.assign(new Error(`${JSON.stringify(id)} was not found`), { status: 404 });
  return body;
}
