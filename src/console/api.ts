/**
 * HTTP client of the web console. Sends requests with the user's API key to the manager (the `celeriac manager`
 * server), and provides a polling hook.
 */
import { useEffect, useState } from 'preact/hooks';
import { Store } from './store.ts';

/** Name under which the API key is kept in `sessionStorage`, so the browser deletes it when the tab closes. */
const STORAGE_KEY = `celeriac.key:${location.pathname}`;
const TIMEOUT_MS = 60_000;
const RETRY_MS = 2000;
/** The pause after a response is at least this multiple of its duration, so that a costly route is polled less often. */
const MIN_PAUSE_FACTOR = 3;

interface HandledStep {
  readonly step: string;
  readonly followed_by: string;
}

export class ApiError extends Error {
  /** HTTP status code, or 0 if the manager did not respond. */
  readonly status: number;
  /** The steps that a refused resume would repeat. */
  readonly handledSteps: readonly HandledStep[];

  constructor(status: number, message: string, handledSteps: readonly HandledStep[] = []) {
    super(message);
    this.handledSteps = handledSteps;
    this.status = status;
  }

  /** False for a Redis that answers with a refusal, such as a full one. The message then names the cause. */
  get isOutage(): boolean {
    return this.status === 0 || (this.status === 503 && this.message.startsWith('Redis cannot be reached'));
  }
}

/** The service that was unreachable during the latest request, or null if there is no outage. */
export const outage = new Store<'manager' | 'redis' | null>(null);
/**
 * Counter that increases after each POST request, login and logout. Every increase makes all views refetch their data.
 */
export const revision = new Store(0);

export function setKey(key: string | null): void {
  if (key === null) sessionStorage.removeItem(STORAGE_KEY);
  else sessionStorage.setItem(STORAGE_KEY, key);
  revision.set(revision.value + 1);
}

export const hasKey = (): boolean => sessionStorage.getItem(STORAGE_KEY) !== null;

/** Template tag that URL-encodes the interpolated ids, as in path`jobs/${id}/pause`. */
export function path(parts: TemplateStringsArray, ...ids: string[]): string {
  return String.raw({ raw: parts }, ...ids.map(encodeURIComponent));
}

/** Builds a query string such as `?a=1`. Empty and undefined values are omitted. */
export function query(values: Readonly<Record<string, string | undefined>>): string {
  const text = new URLSearchParams(
    Object.entries(values).filter((entry): entry is [string, string] => Boolean(entry[1])),
  ).toString();
  return text === '' ? '' : `?${text}`;
}

/**
 * Sends a request to the manager's API and returns the parsed response.
 * @param body - already serialized JSON, so that large numbers typed by the user keep all their digits.
 */
async function request<T>(method: string, route: string, body?: string, signal?: AbortSignal): Promise<T> {
  const key = sessionStorage.getItem(STORAGE_KEY);
  const headers = {
    ...(key !== null && { 'X-API-Key': key }),
    ...(body !== undefined && { 'Content-Type': 'application/json' }),
  };
  const response = await fetch(`api/v1/${route}`, {
    method,
    headers,
    body: body ?? null,
    signal: AbortSignal.any([AbortSignal.timeout(TIMEOUT_MS), ...(signal ? [signal] : [])]),
  }).catch(() => null);
  const payload: unknown = await response?.json().catch(() => undefined);
  signal?.throwIfAborted();
  // No response, or a response that is not JSON, means that the manager is down. The manager's API always replies with
  // JSON, so any other body is the error page of a reverse proxy in front of it.
  if (response === null || payload === undefined) {
    outage.set('manager');
    throw new ApiError(0, 'The manager is not responding.');
  }
  const { detail, title, handled_steps } = payload as {
    detail?: string;
    title?: string;
    handled_steps?: HandledStep[];
  };
  const error = response.ok
    ? null
    : new ApiError(response.status, detail ?? title ?? `Error ${response.status}`, handled_steps);
  if (route !== 'me' || outage.value === 'manager') outage.set(error?.isOutage ? 'redis' : null);
  if (error !== null) throw error;
  return payload as T;
}

export async function post<T>(route: string, body?: object | string): Promise<T> {
  try {
    return await request<T>('POST', route, typeof body === 'object' ? JSON.stringify(body) : body);
  } finally {
    revision.set(revision.value + 1);
  }
}

/** Sends a POST request that changes nothing, so the views do not refetch. */
export const preview = <T>(route: string, body: object): Promise<T> => request<T>('POST', route, JSON.stringify(body));

export interface Resource<T> {
  /** The latest successful response. It is kept during an outage. */
  readonly data: T | undefined;
  readonly error: ApiError | undefined;
}

/**
 * Hook that polls a GET route. It fetches immediately, whenever `revision` changes, and `everyMs` after each response
 * while the tab is visible. Pass null as the route to fetch nothing.
 * @param trigger - a change of this value also fetches immediately.
 * @returns the resource. `isStale` is true from a change of `revision` or `trigger` until the next response.
 */
export function useApi<T>(
  route: string | null,
  everyMs = 3000,
  trigger?: string | null,
): Resource<T> & { isStale: boolean } {
  const changes = revision.use();
  const version = `${changes} ${trigger}`;
  const [resource, setResource] = useState<Resource<T> & { route: string | null; version: string }>({
    route,
    version,
    data: undefined,
    error: undefined,
  });
  useEffect(() => {
    if (route === null) return undefined;
    // A browser has only six connections to a host, so the slow requests of a closed view would delay the next one.
    const controller = new AbortController();
    const { signal } = controller;
    let timer: number | undefined;
    const load = async (): Promise<void> => {
      let pauseMs = everyMs;
      const startedAt = performance.now();
      try {
        const data = await request<T>('GET', route, undefined, signal);
        setResource({ route, version, data, error: undefined });
        pauseMs = Math.max(everyMs, MIN_PAUSE_FACTOR * (performance.now() - startedAt));
      } catch (thrown) {
        if (signal.aborted) return;
        const error = thrown as ApiError;
        const { isOutage } = error;
        if (isOutage) pauseMs = RETRY_MS;
        setResource((previous) => ({
          route,
          version,
          data: isOutage && previous.route === route ? previous.data : undefined,
          error,
        }));
      }
      scheduleLoad(pauseMs);
    };
    const scheduleLoad = (ms: number): void => {
      timer = setTimeout(() => (document.hidden ? scheduleLoad(500) : void load()), ms);
    };
    void load();
    return () => {
      controller.abort();
      clearTimeout(timer);
    };
  }, [route, everyMs, version]);
  const { data, error } = resource.route === route ? resource : {};
  return { data, error, isStale: resource.version !== version };
}
