/** The HTTP API as an Express application that does not listen: whoever has it can serve it, or put it into another. */
import express, { Router, type NextFunction, type Request, type Response } from 'express';
import helmet from 'helmet';
import type { JobManager } from '../manager.ts';
import { startRecording } from '../recording.ts';
import { ConfigError, UnauthenticatedError } from '../../errors.ts';
import { setTimeout } from '../../util/async/timers.ts';
import { Audit } from './audit.ts';
import { Authenticator } from './auth.ts';
import { jsonBody } from './body.ts';
import { setPrincipal, type ApiContext } from './context.ts';
import { cors } from './cors.ts';
import { ApiMetrics, healthRoutes, systemRoutes } from './health.ts';
import { jobRoutes, notAllowed } from './jobs.ts';
import { limits } from './limits.ts';
import { isOfThisMachine } from './loopback.ts';
import { knownForAMoment } from './coalesced-inspect.ts';
import { openApiDocument } from './openapi.ts';
import { consoleRoutes } from './operations/console-page.ts';
import { operationRoutes } from './operations/routes.ts';
import { pageRoutes } from './page.ts';
import { taskRule } from './principal.ts';
import { problem, problemHandler, sendProblem } from './problem.ts';
import { Pulse } from './redis-health.ts';
import { jsonReplacer } from './schemas.ts';
import { JobStreams } from './stream.ts';
import { System } from './system.ts';
import { isUpgrade } from './upgrade.ts';
import { JobSockets, withSubProtocol } from './websocket.ts';

export interface Api {
  readonly app: express.Express;
  /** Begins the work beside the requests: the index of jobs, heartbeats of workers, the history. */
  start(): Promise<void>;
  /** Ends the answers that last as long as a job does. */
  hangUp(): void;
  stop(): Promise<void>;
}

export interface ApiOptions {
  /** The checks of `celeriac doctor`, for the console. @defaultValue none */
  readonly examine?: ApiContext['examine'];
}

/** Paths that are open to all. */
const OPEN = /^\/(?:api\/v1\/)?(?:health-check|docs|openapi\.json)(?:\/|$)/iu;

/** @throws ConfigError when the settings let nobody in. */
export async function createApi(manager: JobManager, { examine = async () => [] }: ApiOptions = {}): Promise<Api> {
  const { config, logger } = manager.app;
  const authenticator = new Authenticator(config);
  authenticator.announce(logger);
  const { broker } = manager.app;
  const hasJobs = await keepsJobs(manager);
  const redis = hasJobs ? (await manager.parts()).store.redis : broker;
  const context: ApiContext = {
    manager,
    hasJobs,
    audit: new Audit(manager, logger),
    system: new System(manager.app, broker),
    pulse: new Pulse([redis, broker]),
    sockets: new JobSockets(manager),
    streams: new JobStreams(manager),
    mayRun: taskRule(config.celeriacManagerTasks),
    examine: knownForAMoment(examine),
  };
  const metrics = new ApiMetrics(context);
  const app = express();
  app.disable('x-powered-by');
  app.set('json replacer', jsonReplacer);
  app.set('query parser', 'simple');
  trustProxies(app, config.celeriacManagerTrustedProxies);
  app.use(measure(metrics), endUnread);
  app.use(
    helmet({
      contentSecurityPolicy: { directives: { 'upgrade-insecure-requests': null, 'img-src': ["'self'", 'data:'] } },
      // Whether a name is to be asked by HTTPS alone, for a year, is for those to say who have the name.
      strictTransportSecurity: false,
    }),
  );
  // What is answered is for who asked, and may be something else the next time.
  app.use((_request: Request, response: Response, next: NextFunction) => {
    response.set('Cache-Control', 'private, no-cache');
    next();
  });
  if (config.celeriacManagerCorsOrigins.length > 0) app.use(cors(config.celeriacManagerCorsOrigins));
  if (authenticator.isOpen) app.use(loopbackOnly);
  const { perCaller, perAddress } = limits(config.celeriacManagerRateLimit);
  const document = openApiDocument();
  const open = Router();
  const health = healthRoutes(context);
  // Probes are never told to come later: they would take us for ill.
  open.use('/', health).use('/api/v1', health);
  // What nobody needs to prove anything for is counted where it is answered, so that it takes nothing from the others.
  open.use(perAddress);
  for (const base of ['/', '/api/v1']) {
    open.use(base, pageRoutes());
    open
      .route(base === '/' ? '/openapi.json' : `${base}/openapi.json`)
      .get((_request: Request, response: Response) => void response.json(document))
      .all(notAllowed('GET'));
  }
  // Looked at once: all others need not be compared with each of these routes.
  app.use((request, response, next) => (OPEN.test(request.path) ? open(request, response, next) : next()));
  app.use(consoleRoutes());
  const authenticate = async (request: Request, response: Response, next: NextFunction): Promise<void> => {
    try {
      const headers = isUpgrade(request) ? withSubProtocol(request.headers) : request.headers;
      setPrincipal(request, await authenticator.authenticate(headers));
    } catch (error) {
      if (!(error instanceof UnauthenticatedError)) throw error;
      // Failed proofs count by address, and only they: who has a key is not locked out by a neighbour who guesses.
      perAddress(request, response, () => next(error));
      return;
    }
    next();
  };
  const routes = [
    hasJobs ? jobRoutes(context) : noJobRoutes(),
    systemRoutes(context, metrics),
    operationRoutes(context),
  ];
  app.use('/api/v1', authenticate, perCaller, jsonBody(config.celeriacManagerMaxBodyBytes), ...routes);
  app.use('/metrics', authenticate, perCaller, (request: Request, response: Response) =>
    response.redirect(308, request.baseUrl.replace(/metrics$/iu, 'api/v1/metrics')),
  );
  app.use((_request: Request, response: Response) =>
    sendProblem(response, problem(404, 'there is nothing at this path')),
  );
  app.use(problemHandler({ logger, conflictsAs400: config.celeriacManagerLegacyConflicts }));
  return { app, ...lifeOf(context) };
}

function lifeOf({ manager, hasJobs, system, sockets, streams }: ApiContext): Omit<Api, 'app'> {
  let stopRecording: (() => Promise<void>) | undefined;
  return {
    async start() {
      if (hasJobs) await manager.start();
      system.workers.start();
      stopRecording = startRecording(manager.app);
    },
    hangUp() {
      sockets.close();
      streams.close();
    },
    async stop() {
      await Promise.all([stopRecording?.(), system.workers.stop(), manager.close()]);
    },
  };
}

/** Jobs live beside results in Redis. Without any backend, `parts` says so and nothing starts. */
async function keepsJobs(manager: JobManager): Promise<boolean> {
  const { isEnabled, redis } = await manager.app.backend();
  return !isEnabled || redis !== null;
}

function noJobRoutes(): Router {
  const detail = 'jobs need results in Redis, and these are kept elsewhere: set result_backend to a redis:// URL';
  return Router().use('/jobs', (_request: Request, response: Response) => sendProblem(response, problem(501, detail)));
}

/** @throws ConfigError */
function trustProxies(app: express.Express, proxies: readonly string[]): void {
  try {
    app.set('trust proxy', [...proxies]);
  } catch (cause) {
    const why = cause instanceof Error ? cause.message : String(cause);
    throw new ConfigError(`celeriac_manager_trusted_proxies: ${why}`, { cause });
  }
}

function measure(metrics: ApiMetrics) {
  return (request: Request, response: Response, next: NextFunction): void => {
    const startedAt = performance.now();
    response.on('finish', () => {
      const route = request.route as { path?: unknown } | undefined;
      // Of what matches nothing the path is not kept: anybody could make up any number of them.
      const name = typeof route?.path === 'string' ? route.path : 'none';
      metrics.observe(request.method, name, response.statusCode, (performance.now() - startedAt) / 1000);
    });
    next();
  };
}

/** Who was answered already may send the rest of a small body; one that goes on and on ends with its connection. */
const REST_MS = 500;

function endUnread(request: Request, response: Response, next: NextFunction): void {
  response.on('finish', () => {
    if (request.complete) return;
    setTimeout(() => {
      if (!request.complete) request.socket.destroy();
    }, REST_MS).unref();
  });
  next();
}

function loopbackOnly(request: Request, response: Response, next: NextFunction): void {
  if (isOfThisMachine(request.headers)) next();
  else sendProblem(response, problem(403, 'open access is for this machine only'));
}
