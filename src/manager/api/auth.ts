/**
 * Authenticates requests by API key (in `X-API-Key` or as a bearer token) or by JSON Web Token. API keys are compared
 * as digests in constant time. A token's algorithm must match the type of the verification key, so that a public key is
 * never used as an HMAC secret.
 */
import { timingSafeEqual, hash } from 'node:crypto';
import type { IncomingHttpHeaders } from 'node:http';
import { createRemoteJWKSet, errors, jwtVerify, type JWTPayload, type JWTVerifyGetKey } from 'jose';
import type { Config } from '../../config/config.ts';
import { ConfigError, UnauthenticatedError } from '../../errors.ts';
import type { Logger } from '../../log.ts';
import { OutageLog } from '../../util/async/outage-log.ts';
import { errorMessage } from '../../util/values/error-message.ts';
import { maskUrl } from '../../util/values/masked-url.ts';
import { isObjectNotArray } from '../../util/values/objects.ts';
import type { Principal, Role } from './principal.ts';
import { textOrNull } from '../../util/values/text-or-null.ts';
import { httpError } from './problem.ts';

const SECRET_ALGORITHMS = ['HS256', 'HS384', 'HS512'];
const PUBLIC_ALGORITHMS = [
  'RS256',
  'RS384',
  'RS512',
  'PS256',
  'PS384',
  'PS512',
  'ES256',
  'ES384',
  'ES512',
  'EdDSA',
  'Ed25519',
];
/** Allowed clock skew, in seconds, when the time claims of a JWT are validated. */
const CLOCK_TOLERANCE_SECONDS = 30;
/**
 * Minimum interval between fetches of the JWKS. Every token signed with an unknown key triggers a fetch, so that
 * rotated keys are picked up.
 */
const JWKS_COOLDOWN_MS = 2000;
/** Minimum length of an API key. Shorter ones are too easy to guess. */
const MIN_KEY_LENGTH = 16;
/** Minimum size of a JWT secret (RFC 7518, 3.2). Any token lets its holder test guesses of the secret offline. */
const MIN_SECRET_BYTES = 32;
/** The claims in which Flask-JWT-Extended, Simple JWT and Keycloak mark a refresh token, which has the same signature. */
const TYPE_CLAIMS = ['type', 'token_type', 'typ'];
const AUDIENCE_SETTING = 'celeriac_manager_jwt_audience';

interface ApiKey {
  readonly digest: Buffer;
  readonly principal: Principal;
}

export class Authenticator {
  /** True if open access is enabled, meaning that requests without credentials are accepted. */
  readonly isOpen: boolean;
  readonly #keys: readonly ApiKey[];
  readonly #config: Config;
  readonly #secret: Uint8Array | null;
  readonly #keySet: JWTVerifyGetKey | null;
  readonly #logger: Logger;

  /** @throws ConfigError if no authentication method is configured, or if a configured key is invalid. */
  constructor(config: Config, logger: Logger) {
    this.#config = config;
    this.#logger = logger;
    this.#keys = Object.entries(config.celeriacManagerApiKeys).map(([name, key]) => readKey(name, key));
    const secret = config.celeriacManagerJwtSecret;
    if (secret !== null && Buffer.byteLength(secret) < MIN_SECRET_BYTES) {
      throw new ConfigError(
        `celeriac_manager_jwt_secret must have ${MIN_SECRET_BYTES} bytes or more (RFC 7518): "openssl rand -hex 32" makes one`,
      );
    }
    this.#secret = secret === null ? null : new TextEncoder().encode(secret);
    const url = config.celeriacManagerJwksUrl;
    this.#keySet = url === null ? null : remoteKeySet(urlOf(url), logger);
    this.isOpen = config.celeriacManagerOpenAccess;
    if (this.#keys.length === 0 && this.#secret === null && this.#keySet === null && !this.isOpen) {
      throw new ConfigError(
        'the job manager has no authentication configured: set celeriac_manager_api_keys, celeriac_manager_jwt_secret or ' +
          'celeriac_manager_jwks_url; for local development, set celeriac_manager_open_access (manager --open-access)',
      );
    }
  }

  /**
   * Logs at startup that tokens with an `aud` claim will be rejected if no audience is configured. With a JWKS this is
   * a warning, because tokens from an identity provider almost always have that claim.
   */
  logAudienceWarning(): void {
    if (this.#config.celeriacManagerJwtAudience !== null) return;
    const line = `${AUDIENCE_SETTING} is not set, so tokens that name an audience ("aud") are refused. Set it to the audience of this manager's tokens`;
    if (this.#keySet !== null) this.#logger.warn(line);
    else if (this.#secret !== null) this.#logger.info(line);
  }

  /**
   * Returns the caller identified by the credentials in the headers.
   * @throws UnauthenticatedError if they are missing or invalid. The error message never contains the credentials.
   */
  async authenticate(headers: IncomingHttpHeaders): Promise<Principal> {
    const credentials = credentialsIn(headers);
    if (credentials === null) {
      if (this.isOpen) return { user: 'development', role: 'admin', via: 'open' };
      throw new UnauthenticatedError('an API key or a token is needed');
    }
    const digest = digestOf(credentials);
    // Compare the credentials with every configured API key, even after a match, so that the response time does not
    // reveal which key matched.
    let found: Principal | null = null;
    for (const key of this.#keys) if (timingSafeEqual(key.digest, digest)) found = key.principal;
    if (found !== null) return found;
    if (credentials.split('.').length === 3) return this.#verifyToken(credentials);
    throw new UnauthenticatedError('the API key is not known');
  }

  async #verifyToken(token: string): Promise<Principal> {
    const { celeriacManagerJwtIssuer: issuer, celeriacManagerJwtAudience: audience } = this.#config;
    const [secret, keySet] = [this.#secret, this.#keySet];
    if (secret === null && keySet === null) throw invalidToken('token authentication is not configured');
    const keyFor: JWTVerifyGetKey = (header, input) =>
      keySet === null || SECRET_ALGORITHMS.includes(header.alg) ? (secret as Uint8Array) : keySet(header, input);
    let payload: JWTPayload;
    try {
      ({ payload } = await jwtVerify(token, keyFor, {
        algorithms: [...(secret === null ? [] : SECRET_ALGORITHMS), ...(keySet === null ? [] : PUBLIC_ALGORITHMS)],
        clockTolerance: CLOCK_TOLERANCE_SECONDS,
        requiredClaims: ['exp'],
        ...(issuer === null ? {} : { issuer }),
      }));
    } catch (cause) {
      if (!isJwksUnavailable(cause)) throw invalidToken((cause as Error).message, cause);
      throw httpError(503, 'the keys for verifying tokens (JWKS) cannot be fetched right now', { cause });
    }
    // A token with an `aud` claim may be accepted only by a service that the claim names (RFC 7519, 4.1.3). If no
    // audience is configured, the manager cannot tell whether it is meant, so it rejects the token.
    if (audience === null && payload.aud !== undefined)
      throw invalidToken(`it names an audience ("aud"), and ${AUDIENCE_SETTING} is not set`);
    // An access token of Amazon Cognito has no `aud`, and names its app client instead.
    const { aud = payload['token_use'] === 'access' ? payload['client_id'] : undefined } = payload;
    if (audience !== null && ![aud].flat().includes(audience))
      throw invalidToken(`its audience ("aud") is not the one in ${AUDIENCE_SETTING}`);
    if (TYPE_CLAIMS.some((claim) => textOrNull(payload[claim])?.toLowerCase() === 'refresh'))
      throw invalidToken('it is a refresh token. Send an access token');
    return this.#principalOf(payload);
  }

  #principalOf(payload: JWTPayload): Principal {
    // Simple JWT has no `sub`. Only in its access tokens is `user_id` a login: an app may sign links in mails with the same secret.
    const { sub = payload['token_type'] === 'access' ? payload['user_id'] : undefined } = payload;
    const user = userOf(sub);
    if (user === null) throw invalidToken('it names no user ("sub")');
    const { celeriacManagerJwtRoleClaim: adminClaim, celeriacManagerJwtViewerClaim: viewerClaim } = this.#config;
    const claimHasRole = (claim: string | null, name: Role): boolean =>
      claim !== null && [payload[claim]].flat().includes(name);
    if (claimHasRole(adminClaim, 'admin')) return { user, role: 'admin', via: 'jwt' };
    return { user, role: claimHasRole(viewerClaim, 'viewer') ? 'viewer' : 'user', via: 'jwt' };
  }
}

function invalidToken(reason: string, cause?: unknown): UnauthenticatedError {
  return new UnauthenticatedError(`the token is not valid: ${reason}`, { cause });
}

/** Returns a lookup in the key set at this URL. It logs why the set cannot be fetched, which callers are not told. */
function remoteKeySet(url: URL, logger: Logger): JWTVerifyGetKey {
  const keySet = createRemoteJWKSet(url, { cooldownDuration: JWKS_COOLDOWN_MS });
  const outage = new OutageLog(logger);
  const shownUrl = maskUrl(url.href);
  const name = `The key set (JWKS) at ${shownUrl}`;
  return async (header, input) => {
    try {
      const key = await keySet(header, input);
      // A key from the cache does not show that the server is back. `coolingDown` does, because only a successful fetch
      // sets it.
      if (keySet.coolingDown) outage.recovered((seconds) => `${name} is available again after ${seconds} s`);
      return key;
    } catch (error) {
      // `fetch` puts the reason into `cause`, which has a code but no message if several addresses have refused. The
      // reason may quote the URL.
      const cause = ((error as Error).cause ?? error) as NodeJS.ErrnoException;
      const reason = (errorMessage(cause) || String(cause.code)).replaceAll(url.href, shownUrl);
      if (isJwksUnavailable(error)) outage.failed(reason, `${name} cannot be fetched, so tokens get 503: ${reason}`);
      throw error;
    }
  };
}

/**
 * True if verification failed because the JWKS endpoint was unreachable or returned no key set, not because of the
 * token.
 */
function isJwksUnavailable(cause: unknown): boolean {
  if (cause instanceof errors.JWKSTimeout || cause instanceof errors.JWKSInvalid) return true;
  // The jose library has no specific error class for the remaining fetch failures. A non-200 response throws the
  // generic `JOSEError` itself, and a connection failure is not a `JOSEError` at all. Invalid tokens throw subclasses
  // with their own codes.
  return !(cause instanceof errors.JOSEError) || cause.code === errors.JOSEError.code;
}

function credentialsIn({ authorization, 'x-api-key': key }: IncomingHttpHeaders): string | null {
  const given = textOrNull(key);
  if (authorization === undefined) return given;
  // Reject a request that has both `X-API-Key` and `Authorization`. Checking only one of them would silently accept the
  // request even if the other is invalid.
  if (given !== null) throw new UnauthenticatedError('give an API key or a token, not both');
  const [, token] = /^Bearer +(\S+)$/iu.exec(authorization) ?? [];
  if (token === undefined) throw new UnauthenticatedError('the header Authorization must be "Bearer" and a token');
  return token;
}

/**
 * Returns a user id as a string, or null if it is invalid. Integer ids are converted, because job owners are stored as
 * strings.
 */
function userOf(value: unknown): string | null {
  return typeof value === 'number' && Number.isSafeInteger(value) ? String(value) : textOrNull(value);
}

function readKey(name: string, given: unknown): ApiKey {
  const setting = `celeriac_manager_api_keys: ${name}`;
  const { key, sha256, role = 'user', user = name } = isObjectNotArray(given) ? given : { key: given };
  if (role !== 'admin' && role !== 'viewer' && role !== 'user')
    throw new ConfigError(`${setting}: role must be "admin", "viewer" or "user"`);
  const userId = userOf(user);
  if (userId === null) throw new ConfigError(`${setting}: user must be a name`);
  const principal: Principal = { user: userId, role, via: `key:${name}` };
  if (typeof sha256 === 'string' && /^[0-9a-f]{64}$/iu.test(sha256)) {
    return { digest: Buffer.from(sha256, 'hex'), principal };
  }
  if (sha256 !== undefined) throw new ConfigError(`${setting}: sha256 must be 64 hexadecimal digits`);
  if (typeof key !== 'string' || key.length < MIN_KEY_LENGTH) {
    throw new ConfigError(`${setting}: its key must be a string of ${MIN_KEY_LENGTH} characters or more`);
  }
  return { digest: digestOf(key), principal };
}

function urlOf(text: string): URL {
  try {
    return new URL(text);
  } catch (cause) {
    throw new ConfigError('celeriac_manager_jwks_url is not a valid URL', { cause });
  }
}

function digestOf(text: string): Buffer {
  return hash('sha256', text, 'buffer');
}
