/**
 * Builds the HTTP API as an Express application. It does not listen on a port, so the caller can either serve it or
 * mount it in another application.
 */
import cors from 'cors';
import express, { Router, type NextFunction, type Request, type RequestHandler, type Response } from 'express';
import helmet from 'helmet';
import type { JobManager } from '../manager.ts';
import { servingManagers } from '../outages.ts';
import { startRecording } from '../recording.ts';
import { ConfigError, UnauthenticatedError } from '../../errors.ts';
import { setTimeout } from '../../util/async/timers.ts';
import { errorMessage } from '../../util/values/error-message.ts';
import { Authenticator } from './auth.ts';
import type { ApiContext } from './context.ts';
import { EventSenders } from './event-senders.ts';
import { describeAudience } from './exit.ts';
import { byAddress, byUser, rateLimiter } from './limits.ts';
import { isLocalRequest } from './loopback.ts';
import { Health } from './health.ts';
import { addGauges, measureRequests } from './metrics.ts';
import { coalesce } from './coalesced-inspect.ts';
import { openApiDocument } from './openapi.ts';
import { consoleRoutes } from './operations/console-page.ts';
import { OPERATIONS } from './operations/operations.ts';
import { notAllowed, operationRoutes } from './operations/routes.ts';
import { workersWithoutEvents } from './operations/workers.ts';
import { pageRoutes } from './page.ts';
import { problem, problemHandler, sendProblem } from './problem.ts';
import { RedisHealth } from './redis-health.ts';
import { JobStreams } from './stream.ts';
import { System } from './system.ts';
import { isUpgrade } from './upgrade.ts';
import { JobSockets, withSubProtocol } from './websocket.ts';
import { Registry } from 'prom-client';

export interface Api {
  readonly app: express.Express;
  /**
   * Starts the background work: maintaining the job index, tracking worker heartbeats and recording the task history.
   */
  start(): Promise<void>;
  /** Closes all open server-sent event streams and WebSockets, which otherwise stay open until their job finishes. */
  closeStreams(): void;
  stop(): Promise<void>;
}

export interface ApiOptions {
  /** Runs the setup checks of `celeriac doctor`, whose warnings the web console displays. @defaultValue none */
  readonly examine?: ApiContext['examine'];
  /** Keeps the task events of all workers on, by broadcasting `enable_events` periodically. @defaultValue false */
  readonly enableEvents?: boolean;
}

/** Matches the health check and documentation paths, which need no authentication. */
const PUBLIC_PATHS = /^\/(?:api\/v1\/)?(?:health-check|docs|openapi\.json)(?:\/|$)/iu;
const PUBLIC_OPERATIONS = OPERATIONS.filter(({ access }) => access === 'public');
const AUTHENTICATED_OPERATIONS = OPERATIONS.filter(({ access }) => access !== 'public');

/**
 * Creates the HTTP API for a job manager.
 * @throws ConfigError if no authentication method is configured.
 */
export async function createApi(
  manager: JobManager,
  { examine = async () => [], enableEvents = false }: ApiOptions = {},
): Promise<Api> {
  servingManagers.add(manager);
  const { config, logger, broker } = manager.app;
  const authenticator = new Authenticator(config, logger);
  authenticator.logAudienceWarning();
  // Job data is kept in the result backend's Redis.
  const hasJobs = (await manager.app.backend()).redis !== null;
  const store = hasJobs ? (await manager.parts()).store : null;
  const redis = store?.redis ?? broker;
  const system = new System(manager.app, broker);
  const senders = new EventSenders(manager.app, enableEvents);
  const isPending = async (id: string): Promise<boolean> => (await manager.findJob(id))?.status === 'pending';
  const jobs = store && { store, isPending };
  const conditions = new Health(manager.app, system, () => workersWithoutEvents(manager.app, senders), jobs);
  const context: ApiContext = {
    manager,
    hasJobs,
    auditRedis: redis,
    system,
    eventSenders: senders,
    health: conditions,
    metrics: new Registry(),
    redisHealth: new RedisHealth([redis, broker]),
    sockets: new JobSockets(manager),
    streams: new JobStreams(manager),
    examine: coalesce(examine),
  };
  const app = express();
  app.disable('x-powered-by');
  app.set('query parser', 'simple');
  trustProxies(app, config.celeriacManagerTrustedProxies);
  app.use(measureRequests(context.metrics), closeOnUnreadBody);
  addGauges(context);
  app.use(
    helmet({
      contentSecurityPolicy: { directives: { 'upgrade-insecure-requests': null, 'img-src': ["'self'", 'data:'] } },
      // Do not send the Strict-Transport-Security header. It would make browsers insist on HTTPS for a year, for every
      // service on this domain, which is a decision for the domain's owner.
      strictTransportSecurity: false,
    }),
  );
  // Responses depend on who is authenticated and can change at any time. `private` keeps proxies from serving one to
  // another user, and `no-cache` makes browsers revalidate before reusing one.
  app.use((_request: Request, response: Response, next: NextFunction) => {
    response.set('Cache-Control', 'private, no-cache');
    next();
  });
  if (config.celeriacManagerCorsOrigins.length > 0) app.use(allowOrigins(config.celeriacManagerCorsOrigins));
  if (authenticator.isOpen) app.use(loopbackOnly);
  const perCaller = rateLimiter(config.celeriacManagerRateLimit, byUser);
  // These count apart, because failed logins must not use up the quota of a probe.
  const pageViews = rateLimiter(config.celeriacManagerRateLimit, byAddress);
  const failedLogins = rateLimiter(config.celeriacManagerRateLimit, byAddress);
  const document = openApiDocument();
  const publicRouter = Router();
  const health = operationRoutes(context, PUBLIC_OPERATIONS);
  // Mount the health checks before the rate limiter, so that they are never limited. A load balancer or Kubernetes
  // would take a 429 response to mean that the manager is unhealthy.
  publicRouter.use('/', health).use('/api/v1', health);
  // The documentation pages need no login, so rate-limit them by IP address. The limiter is on this router, not on the
  // app, so that authenticated API requests are limited only per user, even if many users share an address.
  publicRouter.use(pageViews);
  for (const base of ['/', '/api/v1']) {
    publicRouter.use(base, pageRoutes(base === '/' ? '.' : '../..'));
    publicRouter
      .route(base === '/' ? '/openapi.json' : `${base}/openapi.json`)
      .get(
        ({ baseUrl }: Request, response: Response) =>
          void response.json({ ...document, servers: [{ url: baseUrl || '/' }] }),
      )
      .all(notAllowed('GET'));
  }
  // Enter the router for unauthenticated routes only if the path matches PUBLIC_PATHS. All other requests skip its rate
  // limiter and cost one regex test instead of one per route.
  app.use((request, response, next) =>
    PUBLIC_PATHS.test(request.path) ? publicRouter(request, response, next) : next(),
  );
  app.use(consoleRoutes());
  const authenticate = async (request: Request, response: Response, next: NextFunction): Promise<void> => {
    try {
      const headers = isUpgrade(request) ? withSubProtocol(request.headers) : request.headers;
      const principal = await authenticator.authenticate(headers);
      // Until a job is read, the answer to a change can only quote the caller's own input.
      const owner = request.method === 'POST' ? principal.user : null;
      describeAudience(request, { principal, owner, secretNames: config.celeriacSecretNames });
    } catch (error) {
      if (!(error instanceof UnauthenticatedError)) throw error;
      // Authentication failed, so count the request against its IP address, which slows down guessing of keys. Requests
      // with valid credentials never reach this limiter, so a guessing client cannot lock out users at the same
      // address.
      failedLogins(request, response, () => next(error));
      return;
    }
    next();
  };
  const routes = [...(hasJobs ? [] : [noJobRoutes()]), operationRoutes(context, AUTHENTICATED_OPERATIONS)];
  app.use('/api/v1', authenticate, perCaller, ...routes);
  app.use('/metrics', authenticate, perCaller, (request: Request, response: Response) =>
    response.redirect(308, request.baseUrl.replace(/metrics$/iu, 'api/v1/metrics')),
  );
  app.use((_request: Request, response: Response) =>
    sendProblem(response, problem(404, 'there is nothing at this path')),
  );
  app.use(problemHandler(logger, config.celeriacManagerLegacyConflicts));
  return { app, ...createLifecycle(context) };
}

function createLifecycle({ manager, hasJobs, system, eventSenders, sockets, streams }: ApiContext): Omit<Api, 'app'> {
  let stopRecording: (() => Promise<void>) | undefined;
  return {
    async start() {
      if (hasJobs) await manager.start();
      system.workers.start((event) => eventSenders.observe(event));
      eventSenders.start();
      stopRecording = startRecording(manager.app, eventSenders, () => system.queueNames());
    },
    closeStreams() {
      sockets.close();
      streams.close();
    },
    async stop() {
      eventSenders.stop();
      await Promise.all([stopRecording?.(), system.workers.stop(), manager.close()]);
    },
  };
}

function noJobRoutes(): Router {
  const detail = 'jobs require a Redis result backend: set result_backend to a redis:// URL';
  return Router().use('/jobs', (_request: Request, response: Response) => sendProblem(response, problem(501, detail)));
}

/**
 * Configures the `trust proxy` setting of Express.
 * @throws ConfigError if Express rejects one of the addresses.
 */
function trustProxies(app: express.Express, proxies: readonly string[]): void {
  try {
    app.set('trust proxy', [...proxies]);
  } catch (cause) {
    const reason = errorMessage(cause);
    throw new ConfigError(`celeriac_manager_trusted_proxies: ${reason}`, { cause });
  }
}

/**
 * Time that a client gets to finish sending its request body after the response was sent. The connection is then
 * closed.
 */
const UNREAD_BODY_GRACE_MS = 500;

function closeOnUnreadBody(request: Request, response: Response, next: NextFunction): void {
  response.on('finish', () => {
    if (request.complete) return;
    setTimeout(() => {
      if (!request.complete) request.socket.destroy();
    }, UNREAD_BODY_GRACE_MS).unref();
  });
  next();
}

function loopbackOnly(request: Request, response: Response, next: NextFunction): void {
  if (isLocalRequest(request.headers)) next();
  else sendProblem(response, problem(403, 'open access only allows requests from this machine'));
}

/**
 * Returns middleware for CORS. It answers a preflight itself, because browsers send that without credentials, and allows
 * the headers that it lists, because tracing tools add their own. `*` is safe, because the API uses no cookies.
 */
function allowOrigins(origins: readonly string[]): RequestHandler {
  return cors({
    origin: origins.includes('*') || [...origins],
    methods: 'GET, POST, DELETE',
    exposedHeaders: 'ETag, Idempotent-Replayed, Location, RateLimit, RateLimit-Policy, Retry-After',
    maxAge: 600,
  });
}
