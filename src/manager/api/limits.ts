/**
 * Rate limiting of the HTTP API. Requests that fail authentication are counted per IP address, and all others per user.
 */
import { ipKeyGenerator, rateLimit } from 'express-rate-limit';
import type { Request, RequestHandler } from 'express';
import { principalOf } from './context.ts';
import { problem, sendProblem } from './problem.ts';

/** Returns the rate limit key for a user. All API keys and tokens of a user share one quota. */
export function byUser(request: Request): string {
  return `user:${principalOf(request).user}`;
}

/**
 * Returns the rate limit key for the client's IP address. IPv6 addresses are grouped by subnet, because one client
 * usually controls a whole subnet.
 */
export function byAddress({ ip }: Request): string {
  return `ip:${ip === undefined ? '' : ipKeyGenerator(ip)}`;
}

/** @param limit - maximum number of requests per minute, or 0 for no limit */
export function rateLimiter(limit: number, keyGenerator: (request: Request) => string): RequestHandler {
  if (limit === 0) return (_request, _response, next) => next();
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
