/** Settings for the job manager and its HTTP API. */

import { count, dict, flag, nullable, text, texts } from '../kinds.ts';
import { NOTHING, row } from '../row.ts';

export const MANAGER = {
  celeriac_manager_api_keys: row(
    dict,
    NOTHING,
    'API keys of the job manager, by name: `{ name: { key, role, user } }`. Instead of `key` you can give `sha256`, its digest in hex. `role` is "admin", "viewer" or "user" (default), `user` is the name by default.',
  ),
  celeriac_manager_jwt_secret: row(nullable(text), null, 'Secret of JSON Web Tokens (HS256, 384, 512).'),
  celeriac_manager_jwks_url: row(
    nullable(text),
    null,
    'URL of the public keys of JSON Web Tokens (a JSON Web Key Set).',
  ),
  celeriac_manager_jwt_issuer: row(nullable(text), null, 'Issuer that tokens must have; null: any.'),
  celeriac_manager_jwt_audience: row(
    nullable(text),
    null,
    'Audience (`aud`) that tokens must have; null: tokens that name an audience are refused.',
  ),
  celeriac_manager_jwt_role_claim: row(text, 'role', 'The claim, text or a list, that contains `admin` for admins.'),
  celeriac_manager_jwt_viewer_claim: row(
    nullable(text),
    null,
    'The claim, text or a list, that contains `viewer` for those who may see everything and change nothing; null: no token makes a viewer.',
  ),
  celeriac_manager_open_access: row(
    flag,
    false,
    'For development: everyone who can reach the job manager is an admin. Works only on a loopback address.',
  ),
  celeriac_manager_trusted_proxies: row(
    texts,
    [],
    'Proxies whose `X-Forwarded-For` is trusted: addresses, subnets, `loopback`, `linklocal`, `uniquelocal`.',
  ),
  celeriac_manager_cors_origins: row(texts, [], 'Origins of web pages that may use the job manager; `*`: any.'),
  celeriac_manager_rate_limit: row(count(), 30_000, 'Requests a minute for each caller; 0: no limit.'),
  celeriac_manager_max_body_bytes: row(count(1), 1_048_576, 'Larger requests are refused.', { unit: 'bytes' }),
  celeriac_manager_legacy_conflicts: row(
    flag,
    false,
    'If the status of a job does not allow a request, answer 400, as older Python APIs do, instead of 409.',
  ),
  celeriac_manager_tasks: row(texts, ['*'], 'Tasks that can run as jobs over HTTP: names, or patterns with *.'),
} as const;
