/**
 * Implements `task_routes`, which routes tasks that do not set their own destination. The setting is parsed once, and
 * lookups are cached by task name.
 * Counterpart: celery/app/routes.py MapRoute, Router and prepare, 5.6.3.
 *
 * Differs from Celery: a router must be a function. Import paths are not supported.
 */
import { types } from 'node:util';
import type { Route, Router } from '../config/entries.ts';
import { camelCase } from '../config/table.ts';
import { parseNumber } from '../config/env-values.ts';
import { ConfigError } from '../errors.ts';
import { globToRegExp } from '../util/values/glob.ts';
import { nearestName } from '../util/values/nearest.ts';
import { isObjectNotArray } from '../util/values/objects.ts';
import { plainForm } from '../protocol/serializers/verbatim.ts';
import { refusePromise } from '../util/async/refuse-promise.ts';
import { asText } from '../protocol/values/as-text.ts';
import { tryOr } from '../util/values/try-or.ts';

interface Call {
  readonly args?: readonly unknown[];
  readonly kwargs?: Readonly<Record<string, unknown>>;
}

/** Returns the route for a task name, or undefined if none matches. */
type ByName = (name: string) => Route | undefined;
type Entry = { readonly byName: ByName } | { readonly router: Router };

/** Maximum number of task names in the route cache, so that dynamically generated names cannot exhaust memory. */
const MAX_CACHED_NAMES = 10_000;

const KINDS: Readonly<Record<keyof Route, 'text' | 'number' | 'deliveryMode'>> = {
  queue: 'text',
  exchange: 'text',
  routingKey: 'text',
  priority: 'number',
  serializer: 'text',
  compression: 'text',
  deliveryMode: 'deliveryMode',
};

export class Routes {
  readonly #entries: readonly Entry[];
  /**
   * Cache of the routing candidates for each task name: the router functions to try, followed by the first matching static
   * route, if any.
   */
  readonly #candidates = new Map<string, readonly (Router | Route)[]>();

  /** @throws ConfigError if the `task_routes` value is invalid. */
  constructor(setting: unknown) {
    this.#entries = readRoutes(setting);
  }

  /**
   * Merges the matching route into the send options. Options set by the caller or the task take precedence. Celery:
   * Router.route.
   *
   * @throws ConfigError if a router function returns an invalid route. Errors thrown by a router propagate.
   */
  apply<T extends Call>(name: string, options: T): T {
    if (this.#entries.length === 0) return options;
    const route = this.#lookUp(name, options);
    if (route === undefined) return options;
    const merged: Record<string, unknown> = { ...route };
    // The call's own options override the route's, except that null or undefined counts as "not set" and keeps the
    // route's value. Celery: lpmerge.
    for (const [key, value] of Object.entries(options)) {
      if ((value !== undefined && value !== null) || !(key in route)) merged[key] = value;
    }
    return merged as T;
  }

  #lookUp(name: string, options: Call): Route | undefined {
    for (const candidate of this.#candidatesOf(name)) {
      if (typeof candidate !== 'function') return candidate;
      const call = asText(plainForm(options));
      const result: unknown = candidate(
        name,
        call.args ?? [],
        call.kwargs ?? {},
        call as Readonly<Record<string, unknown>>,
      );
      if (result === null || result === undefined) continue;
      const where = `the router for task "${name}"`;
      return readRoute(refusePromise(result, where, ConfigError), where);
    }
    return undefined;
  }

  #candidatesOf(name: string): readonly (Router | Route)[] {
    const known = this.#candidates.get(name);
    if (known !== undefined) return known;
    const candidates: (Router | Route)[] = [];
    for (const entry of this.#entries) {
      if ('router' in entry) {
        candidates.push(entry.router);
        continue;
      }
      const route = entry.byName(name);
      if (route === undefined) continue;
      candidates.push(route);
      break;
    }
    if (this.#candidates.size >= MAX_CACHED_NAMES) this.#candidates.clear();
    this.#candidates.set(name, candidates);
    return candidates;
  }
}

/** Parses `task_routes`, which is a single router or a list of routers. Celery: prepare. */
function readRoutes(setting: unknown): Entry[] {
  if (setting === undefined || setting === null) return [];
  // The setting is one router or a list of routers, and a router can itself be a list of [pattern, route] pairs. If the
  // first item is such a pair, as in [['feed.*', 'feeds']], treat the whole list as one router. Celery would require
  // another list around it.
  const entries: unknown[] = Array.isArray(setting) && !isPair(setting[0]) ? setting : [setting];
  return entries.map((entry) => {
    if (types.isAsyncFunction(entry)) {
      throw new ConfigError(
        "task_routes: a router cannot be async. Look up the queue before the call, and pass it as the call's option queue",
      );
    }
    if (typeof entry === 'function') return { router: entry as Router };
    if (typeof entry === 'string') {
      throw new ConfigError(`task_routes: give the router itself, not its name ${JSON.stringify(entry)}`);
    }
    if (typeof entry !== 'object' || entry === null) {
      throw new ConfigError(
        `task_routes must be a dict of task names or patterns, a function, or a list of those, not ${formatValue(entry)}`,
      );
    }
    const pairs: unknown[] = Array.isArray(entry) ? entry : [...(entry instanceof Map ? entry : Object.entries(entry))];
    return { byName: mapRoute(pairs) };
  });
}

/**
 * Builds a lookup from name-route pairs. Exact names take precedence, and patterns are then tried in order. Celery:
 * MapRoute.
 */
function mapRoute(pairs: readonly unknown[]): ByName {
  const exact = new Map<string, Route>();
  const patterns: { readonly pattern: RegExp; readonly route: Route }[] = [];
  for (const pair of pairs) {
    if (!isPair(pair))
      throw new ConfigError(`task_routes: ${formatValue(pair)} is not a pair of a task name and a route`);
    const [key, value] = pair;
    const route = readRoute(value, `task_routes, ${key instanceof RegExp ? String(key) : JSON.stringify(key)}`);
    if (key instanceof RegExp) {
      // Anchor the pattern at the start, like Python's `re.match`. Drop the g and y flags: with them, `test()`
      // continues from the end of its previous match, so the same task name would match only every second time.
      patterns.push({ pattern: new RegExp(`^(?:${key.source})`, key.flags.replace(/[gy]/g, '')), route });
    } else if (key.includes('*')) patterns.push({ pattern: globToRegExp(key), route });
    else exact.set(key, route);
  }
  return (name) => exact.get(name) ?? patterns.find(({ pattern }) => pattern.test(name))?.route;
}

function isPair(value: unknown): value is [string | RegExp, unknown] {
  return Array.isArray(value) && value.length === 2 && (typeof value[0] === 'string' || value[0] instanceof RegExp);
}

function readRoute(value: unknown, where: string): Route {
  if (types.isPromise(value)) throw new ConfigError(`${where}: the route is a promise. Is an await missing?`);
  if (typeof value === 'string') return { queue: value.trim() };
  if (!isObjectNotArray(value)) {
    throw new ConfigError(
      `${where}: a route is a queue's name or a dict with queue, routing_key ..., not ${formatValue(value)}`,
    );
  }
  const route: Record<string, unknown> = {};
  for (const [key, written] of Object.entries<unknown>(value)) {
    if (written === undefined || written === null) continue;
    const name = camelCase(key);
    if (!Object.hasOwn(KINDS, name)) {
      const nearest = nearestName(name, Object.keys(KINDS));
      throw new ConfigError(
        `${where}: a route has no field "${key}"${nearest === null ? ` (known: ${Object.keys(KINDS).join(', ')})` : `, did you mean "${nearest}"?`}`,
      );
    }
    const kind = KINDS[name as keyof Route];
    const given = typeof written !== 'string' ? written : kind === 'text' ? written.trim() : parseNumber(written);
    const fits =
      kind === 'text'
        ? typeof given === 'string'
        : kind === 'number'
          ? Number.isInteger(given)
          : given === 1 || given === 2 || given === 'transient' || given === 'persistent';
    if (!fits) {
      const expected = { text: 'a string', number: 'a whole number', deliveryMode: '1, 2, transient or persistent' };
      throw new ConfigError(`${where}: ${key} must be ${expected[kind]}, not ${formatValue(given)}`);
    }
    route[name] = given;
  }
  return Object.freeze(route);
}

function formatValue(value: unknown): string {
  if (typeof value === 'function' || typeof value === 'symbol') return `a ${typeof value}`;
  const text = tryOr(() => JSON.stringify(value) as string | undefined, 'something that cannot be printed');
  return text?.slice(0, 80) ?? 'undefined';
}
