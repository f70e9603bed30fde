/** Settings for the job manager and its HTTP API. */

import { count, dict, flag, text, strings } from '../kinds.ts';
import { BYTES, EMPTY_DICT, optional, row } from '../row.ts';

export const MANAGER = {
  celeriac_manager_api_keys: row(
    dict,
    EMPTY_DICT,
    'API keys of the job manager, by name: `{ name: { key, role, user } }`. Instead of `key` you can give `sha256`, its digest in hex. `role` is "admin", "viewer" or "user" (default), `user` is the name by default.',
  ),
  celeriac_manager_jwt_secret: optional(
    text,
    'Secret for verifying JSON Web Tokens (HS256, 384, 512), of 32 bytes or more.',
  ),
  celeriac_manager_jwks_url: optional(text, 'URL of the JSON Web Key Set with the public keys for verifying tokens.'),
  celeriac_manager_jwt_issuer: optional(text, 'Issuer that tokens must have; null: any.'),
  celeriac_manager_jwt_audience: optional(
    text,
    'Audience (`aud`) that tokens must have; null: tokens with an audience are rejected.',
  ),
  celeriac_manager_jwt_role_claim: row(
    text,
    'role',
    'The token claim (a string or a list) that contains `admin` for administrators.',
  ),
  celeriac_manager_jwt_viewer_claim: optional(
    text,
    'The token claim (a string or a list) that contains `viewer` for users with read-only access to everything; null: tokens cannot grant the viewer role.',
  ),
  celeriac_manager_open_access: row(
    flag,
    false,
    'For development: everyone who can reach the job manager is an admin. Works only on a loopback address.',
  ),
  celeriac_manager_trusted_proxies: row(
    strings,
    [],
    'Proxies whose `X-Forwarded-For` is trusted: addresses, subnets, `loopback`, `linklocal`, `uniquelocal`.',
  ),
  celeriac_manager_cors_origins: row(strings, [], 'Origins of web pages that may use the job manager; `*`: any.'),
  celeriac_manager_rate_limit: row(
    count(),
    30_000,
    'Maximum number of requests per minute for each caller; 0: no limit.',
  ),
  celeriac_manager_max_body_bytes: row(
    count(1),
    1_048_576,
    'Maximum size of a request body. Larger requests are rejected.',
    BYTES,
  ),
  celeriac_manager_legacy_conflicts: row(
    flag,
    false,
    'Respond with 400 instead of 409 if the status of a job does not allow a request, for clients that expect 400.',
  ),
  celeriac_manager_tasks: row(strings, ['*'], 'Tasks that can run as jobs over HTTP: names, or patterns with *.'),
  celeriac_manager_user_tasks: row(
    strings,
    [],
    'Tasks of which the role `user` may create jobs: names, or patterns with *. They must also match `celeriac_manager_tasks`.',
  ),
} as const;
