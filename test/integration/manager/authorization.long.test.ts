/**
 * Authorization: calls each route of the OpenAPI document as every kind of user, on jobs of every kind of owner. A
 * route that has no rule here fails the first test.
 */
import { beforeAll, expect, test } from '@jest/globals';
import WebSocket from 'ws';
import { useRedis } from '../../support/fixture.ts';
import { API_KEYS, keyOf, startJobApi, tokenOf, type Headers, type JobApi } from '../../support/job-api.ts';

/** The users who may call a route. */
type Rule =
  /** Anyone, without credentials. */
  | 'all'
  /** Any authenticated user. */
  | 'known'
  /** The owner of the job, and admins; viewers if it changes nothing. */
  | 'owner'
  /** Viewers and admins. */
  | 'viewer'
  | 'admin';

const RULES: Readonly<Record<string, Rule>> = {
  createJob: 'owner',
  listJobs: 'owner',
  getJob: 'owner',
  getJobStatus: 'owner',
  getJobLogs: 'owner',
  getJobArguments: 'owner',
  getJobCheckpoint: 'owner',
  getJobLinks: 'owner',
  getStepError: 'owner',
  getStepResult: 'admin',
  streamJob: 'owner',
  pauseJob: 'owner',
  resumeJob: 'owner',
  restartJob: 'owner',
  cancelJob: 'owner',
  deleteJob: 'owner',
  sendToJob: 'admin',
  listTasks: 'known',
  listQueues: 'known',
  listWorkers: 'known',
  getCaller: 'known',
  explainTask: 'viewer',
  getWorkflow: 'viewer',
  listDepartedWorkers: 'viewer',
  listReceivedTasks: 'viewer',
  listPastTasks: 'viewer',
  getPastTask: 'viewer',
  countPastTasks: 'viewer',
  listErrorGroups: 'viewer',
  suggestFilters: 'viewer',
  getTaskStatistics: 'viewer',
  getQueueStatistics: 'viewer',
  describeQueues: 'viewer',
  countApprovals: 'viewer',
  listWaitingTasks: 'viewer',
  checkPurge: 'viewer',
  sampleQueue: 'viewer',
  listTaskRoutes: 'viewer',
  listLimits: 'viewer',
  listPermitHolders: 'viewer',
  describeWorkers: 'viewer',
  listWarnings: 'viewer',
  listDeadLetters: 'viewer',
  listSchedules: 'viewer',
  rerunTasks: 'admin',
  revokeTasks: 'admin',
  pauseQueue: 'admin',
  resumeQueue: 'admin',
  purgeQueue: 'admin',
  revokeWaitingTasks: 'admin',
  startWaitingTask: 'admin',
  rescheduleWaitingTask: 'admin',
  sendTask: 'admin',
  resizePool: 'admin',
  enableEvents: 'admin',
  changeLimit: 'admin',
  cancelConsumer: 'admin',
  shutDownWorker: 'admin',
  dismissWorker: 'admin',
  requeueDeadLetters: 'admin',
  discardDeadLetters: 'admin',
  runSchedule: 'admin',
  enableSchedule: 'admin',
  disableSchedule: 'admin',
  getMetrics: 'viewer',
  checkCelery: 'all',
  checkRedis: 'all',
};

interface Caller {
  readonly headers: Headers;
  /** Null if the credentials are missing or invalid. */
  readonly user: string | null;
  readonly isAdmin: boolean;
  readonly isViewer?: true;
}

interface Operation {
  readonly id: string;
  readonly method: string;
  /** Below /api/v1. */
  readonly path: string;
}

const OWNERS = ['alice', 'bob', null] as const;

const redis = useRedis();
let api: JobApi;
let callers: Readonly<Record<string, Caller>>;
let operations: readonly Operation[];

beforeAll(async () => {
  api = await startJobApi(redis.freshDb());
  callers = {
    'an admin with a key': { headers: keyOf('root'), user: 'root', isAdmin: true },
    'an admin with a token': { headers: await tokenOf('boss', 'admin'), user: 'boss', isAdmin: true },
    'alice with her key': { headers: keyOf('alice'), user: 'alice', isAdmin: false },
    'alice with a token': { headers: await tokenOf('alice'), user: 'alice', isAdmin: false },
    'bob with his key': { headers: keyOf('bob'), user: 'bob', isAdmin: false },
    'a viewer with a key': { headers: keyOf('vera'), user: 'vera', isAdmin: false, isViewer: true },
    'bob with a token that says viewer, which no setting allows': {
      headers: await tokenOf('bob', 'viewer'),
      user: 'bob',
      isAdmin: false,
    },
    'a stranger with a forged token': {
      headers: await tokenOf('root', 'admin', 'a secret that is another one'),
      user: null,
      isAdmin: false,
    },
    'a stranger without anything': { headers: {}, user: null, isAdmin: false },
  };
  const response = await fetch(`${api.server.url}/openapi.json`);
  const { paths } = (await response.json()) as { paths: Record<string, Record<string, { operationId: string }>> };
  operations = Object.entries(paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, { operationId: id }]) => ({
      id,
      method: method.toUpperCase(),
      path: path.replace('/api/v1', ''),
    })),
  );
});

/** Returns 401, 403, or 'let in' if the request should pass authorization. */
function expected(
  rule: Rule,
  { method }: Pick<Operation, 'method'>,
  { user, isAdmin, isViewer }: Caller,
  owner: string | null,
): number | 'let in' {
  if (rule === 'all') return 'let in';
  if (user === null) return 401;
  if (isViewer) return method === 'GET' && rule !== 'admin' ? 'let in' : 403;
  return isAdmin || rule === 'known' || (rule === 'owner' && owner === user) ? 'let in' : 403;
}

/** Returns the status without reading the body, because the body of `streamJob` only ends with its job. */
async function statusOf({ id, method, path }: Operation, { headers }: Caller, owner: string | null): Promise<number> {
  const job = path.includes('{id}')
    ? await api.manager.createJob('x', { countdown: 3600, ...(owner === null ? {} : { userId: owner }) })
    : '';
  const stepQuery = id.startsWith('getStep') ? '?name=approval' : '';
  const query = id === 'listJobs' && owner !== null ? `?user_id=${owner}` : stepQuery;
  const input = { createJob: { task_name: 'x', user_id: owner ?? 'nobody' }, sendToJob: { name: 'approval' } }[id];
  const body = input === undefined ? {} : { body: JSON.stringify(input) };
  const asked = new AbortController();
  const response = await fetch(`${api.server.url}/api/v1${path.replace('{id}', job)}${query}`, {
    method,
    headers: { ...headers, ...(input === undefined ? {} : { 'content-type': 'application/json' }) },
    signal: asked.signal,
    ...body,
  });
  asked.abort();
  return response.status;
}

test('every route in the OpenAPI document has an authorization rule in this test', () => {
  expect(operations.map(({ id }) => id).toSorted()).toEqual(Object.keys(RULES).toSorted());
});

test('every route admits exactly the users that its authorization rule allows', async () => {
  const wrong: string[] = [];
  const look = async (operation: Operation, name: string, owner: string | null): Promise<void> => {
    const caller = callers[name] as Caller;
    const status = await statusOf(operation, caller, owner);
    // These statuses come after authorization: 409 for a job in another state, and 503 because no worker runs.
    // Operator routes return 400 or 404, because they get no body and a job's id.
    const isRefusedLater =
      /^\/(?:history|waiting|cluster|dead-letters|schedules)/u.test(operation.path) && [400, 404].includes(status);
    const seen = isRefusedLater || [200, 201, 409, 503].includes(status) ? 'let in' : status;
    const wanted = expected(RULES[operation.id] ?? 'admin', operation, caller, owner);
    if (seen !== wanted) wrong.push(`${operation.id} of ${owner} by ${name}: ${status}, not ${wanted}`);
  };
  for (const operation of operations) {
    // A list without user_id is open to every user, so it has its own test.
    const owners = operation.id === 'listJobs' ? OWNERS.slice(0, 2) : OWNERS;
    await Promise.all(owners.flatMap((owner) => Object.keys(callers).map((name) => look(operation, name, owner))));
  }
  expect(wrong).toEqual([]);
});

test('celeriac_manager_jwt_viewer_claim lets a token grant the viewer role', async () => {
  const other = await startJobApi(redis.freshDb(), { celeriacManagerJwtViewerClaim: 'role' });
  expect((await other.ask(await tokenOf('vera', 'viewer'), 'GET', '/me')).body).toEqual({
    user: 'vera',
    role: 'viewer',
  });
});

test('a job list without user_id contains only the jobs that the caller may see', async () => {
  for (const owner of OWNERS)
    await api.manager.createJob('x', { jobType: 'listed', ...(owner === null ? {} : { userId: owner }) });
  for (const [name, { headers, user, isAdmin, isViewer = false }] of Object.entries(callers)) {
    const { status, body } = await api.ask(headers, 'GET', '/jobs?job_type=listed');
    const owners = ((body['jobs'] ?? []) as { user_id: string | null }[]).map((job) => job.user_id);
    const wanted = OWNERS.filter((owner) => isAdmin || isViewer || (user !== null && owner === user));
    expect([name, status, owners.toSorted()]).toEqual([name, user === null ? 401 : 200, [...wanted].toSorted()]);
  }
});

test("only the owner, viewers and admins can open a job's WebSocket", async () => {
  for (const [name, caller] of Object.entries(callers)) {
    for (const owner of OWNERS) {
      const job = await api.manager.createJob('x', owner === null ? {} : { userId: owner });
      const socket = new WebSocket(`${api.server.url.replace('http', 'ws')}/api/v1/jobs/${job}/events`, {
        headers: caller.headers,
      });
      // Ignore the error that terminating the socket causes.
      socket.on('error', () => undefined);
      const seen = await new Promise((resolve) => {
        socket.on('message', () => resolve('let in'));
        socket.on('unexpected-response', (_request, response) => resolve(response.statusCode));
      });
      socket.terminate();
      expect([name, owner, seen]).toEqual([name, owner, expected('owner', { method: 'GET' }, caller, owner)]);
    }
  }
});

test('an API key is accepted as a bearer token, but not in two headers at once', async () => {
  const bearer = { authorization: `Bearer ${API_KEYS.alice.key}` };
  expect((await api.ask(bearer, 'GET', '/jobs')).status).toBe(200);
  expect((await api.ask({ ...bearer, ...keyOf('alice') }, 'GET', '/jobs')).status).toBe(401);
});
