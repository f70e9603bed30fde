/**
 * Rate limiting of the HTTP API. Requests that fail authentication are counted per IP address, and all others per user.
 */
import { ipKeyGenerator, rateLimit } from 'express-rate-limit';
import type { Request, RequestHandler } from 'express';
import { maybePrincipal } from './context.ts';
import { problem, sendProblem } from './problem.ts';

export interface RateLimiters {
  /** Limits requests per user. All API keys and tokens of a user share one quota. */
  readonly perCaller: RequestHandler;
  /** Limits the requests for the documentation per address. Failed logins must not use up the quota of a probe. */
  readonly pageViews: RequestHandler;
  readonly failedLogins: RequestHandler;
}

/**
 * Creates the rate limiting middleware.
 * @param limit - maximum number of requests per minute, or 0 for no limit.
 */
export function createRateLimiters(limit: number): RateLimiters {
  return {
    perCaller: limiter(limit, callerOf),
    pageViews: limiter(limit, addressOf),
    failedLogins: limiter(limit, addressOf),
  };
}

const pass: RequestHandler = (_request, _response, next) => next();

function callerOf(request: Request): string {
  const principal = maybePrincipal(request);
  return principal === null ? addressOf(request) : `user:${principal.user}`;
}

/**
 * Returns the rate limit key for the client's IP address. IPv6 addresses are grouped by subnet, because one client
 * usually controls a whole subnet.
 */
function addressOf({ ip }: Request): string {
  return `ip:${ip === undefined ? '' : ipKeyGenerator(ip)}`;
}

function limiter(limit: number, keyGenerator: (request: Request) => string): RequestHandler {
  if (limit === 0) return pass;
  return rateLimit({
    windowMs: 60_000,
    limit,
    standardHeaders: 'draft-8',
    legacyHeaders: false,
    validate: false,
    keyGenerator,
    handler: (_request, response) => sendProblem(response, problem(429, 'too many requests in a minute')),
  });
}
