/** Starts the job manager's HTTP API on a free loopback port, and provides test credentials and request helpers. */
import { SignJWT } from 'jose';
import { Celeriac, JobManager } from '../../src/index.ts';
import type { Finding } from '../../src/manager/api/context.ts';
import { serve, type RunningServer } from '../../src/manager/api/server.ts';
import { autoClose } from './cleanup.ts';
import { keepingLogger } from './quiet-logger.ts';

export const SECRET = 'a secret that is long enough for a test';
export const API_KEYS = {
  root: { key: 'root-key-0123456789', role: 'admin' },
  alice: { key: 'alice-key-0123456789' },
  vera: { key: 'vera-key-0123456789a', role: 'viewer' },
  bob: { key: 'bob-key-0123456789ab' },
} as const;

export type Headers = Readonly<Record<string, string>>;

export function keyOf(user: keyof typeof API_KEYS): Headers {
  return { 'x-api-key': API_KEYS[user].key };
}

/** Returns an authorization header with a signed JSON Web Token. */
export async function tokenOf(sub: string, role = 'user', secret = SECRET): Promise<Headers> {
  const token = await new SignJWT({ role })
    .setProtectedHeader({ alg: 'HS256' })
    .setSubject(sub)
    .setExpirationTime('1h')
    .sign(new TextEncoder().encode(secret));
  return { authorization: `Bearer ${token}` };
}

export interface Answer {
  readonly status: number;
  readonly headers: globalThis.Headers;
  readonly text: string;
  /** The parsed body, or an empty object if the response is not a JSON object. */
  readonly body: Readonly<Record<string, unknown>>;
}

export interface JobApi {
  readonly app: Celeriac;
  readonly manager: JobManager;
  readonly server: RunningServer;
  /** The app's log lines. */
  readonly lines: readonly string[];
  /** Sends a request. A string body is sent unchanged, and any other body as JSON. */
  ask(caller: Headers, method: string, path: string, body?: unknown): Promise<Answer>;
  /** Creates a job and returns its id. */
  create(caller: Headers, body: Readonly<Record<string, unknown>>): Promise<string>;
  stop(): Promise<void>;
}

/** @param url - the URL of the broker and the result backend. */
export async function startJobApi(
  url: string,
  settings: Record<string, unknown> = {},
  setUp: (app: Celeriac) => void = () => undefined,
  examine: (app: Celeriac) => Promise<readonly Finding[]> = async () => [],
): Promise<JobApi> {
  const lines: string[] = [];
  const app = new Celeriac('jobs', {
    brokerUrl: url,
    resultBackend: url,
    celeriacManagerApiKeys: API_KEYS,
    celeriacManagerJwtSecret: SECRET,
    celeriacManagerUserTasks: ['*'],
    ...settings,
  });
  autoClose(app);
  app.configure({ logger: keepingLogger(lines) });
  setUp(app);
  const manager = new JobManager(app);
  const server = autoClose(await serve(manager, { port: 0, examine: () => examine(app) }));
  const ask: JobApi['ask'] = async (caller, method, path, body) => {
    const response = await fetch(`${server.url}/api/v1${path}`, {
      method,
      headers: { ...caller, ...(body === undefined ? {} : { 'content-type': 'application/json' }) },
      ...(body === undefined
        ? {}
        : { body: typeof body === 'string' || body instanceof Uint8Array ? body : JSON.stringify(body) }),
    });
    const text = await response.text();
    const parsed = text.startsWith('{') ? (JSON.parse(text) as Record<string, unknown>) : {};
    return { status: response.status, headers: response.headers, text, body: parsed };
  };
  return {
    app,
    manager,
    server,
    lines,
    ask,
    create: async (caller, body) => {
      const { status, text, body: job } = await ask(caller, 'POST', '/jobs', body);
      if (status !== 201) throw new Error(`no job was created: ${text}`);
      return job['job_id'] as string;
    },
    stop: async () => {
      await server.stop();
      await app.close();
    },
  };
}
