/**
 * Sorts what has no meaningful order in a Python app. An app that builds a dict from a set, or from its plugins, has
 * another order at each start, which must not count as a change.
 */
import type { Options } from '../../config/kinds.ts';
import { isObjectNotArray } from '../../util/values/objects.ts';
import type { Adoption } from './settings.ts';

/** The settings and task options whose lists are sets. */
const SETS = /^(?:(?:result_)?accept_content|(?:dont_)?autoretry_for|throws|keys)$/u;

export function inStableOrder(adoption: Adoption): Adoption {
  const { settings, variables, tasks, findings } = adoption;
  const transport = settings['broker_transport_options'] ?? variables['CELERY_BROKER_TRANSPORT_OPTIONS'];
  const hasQueueOrder = isObjectNotArray(transport) && transport['queue_order_strategy'] === 'priority';
  const sortSetting = (value: unknown, name: string): unknown => {
    if (name === 'task_routes') return Array.isArray(value) ? value.map(sortRoutes) : sortRoutes(value);
    if (name !== 'task_queues') return sorted(value, name);
    if (!Array.isArray(value)) return hasQueueOrder ? mapValues(value as Options, sorted) : sorted(value);
    return sorted(hasQueueOrder ? value : sortBy(value as Options[], (queue) => String(queue['name'])));
  };
  return {
    ...adoption,
    settings: mapValues(settings, sortSetting),
    variables: mapValues(variables, sorted),
    tasks: tasks.map((task) => ({
      ...task,
      parameters: task.parameters.map((each) =>
        'default' in each ? { ...each, default: sorted(each.default) } : each,
      ),
      options: mapValues(task.options, sorted),
    })),
    // Routers are asked in order.
    findings: sortBy(findings, ({ kind, subject, details }) =>
      kind === 'router' ? '' : [subject, ...details].join('\n'),
    ),
  };
}

/** Sorts the keys of all dicts in a value. A list keeps its order, unless its name is one of `SETS`. */
export function sorted(value: unknown, name = ''): unknown {
  if (isObjectNotArray(value))
    return mapValues(Object.fromEntries(sortBy(Object.entries(value), ([key]) => key)), sorted);
  if (!Array.isArray(value)) return value;
  const items = value.map((item) => sorted(item));
  return SETS.test(name) ? sortBy(items, String) : items;
}

/** Exact names win wherever they stand in a routing table. Patterns are tried in order, so they keep it. */
function sortRoutes(table: unknown): Options {
  const routes = Object.entries(mapValues(table as Options, sorted));
  const isPattern = ([name]: readonly [string, unknown]): boolean => name.includes('*');
  const names = routes.filter((route) => !isPattern(route));
  return Object.fromEntries([...sortBy(names, ([name]) => name), ...routes.filter(isPattern)]);
}

function mapValues(object: Options, convert: (value: unknown, key: string) => unknown): Options {
  return Object.fromEntries(Object.entries(object).map(([key, value]) => [key, convert(value, key)]));
}

function sortBy<T>(items: readonly T[], key: (item: T) => string): T[] {
  return items.toSorted((a, b) => compareStrings(key(a), key(b)));
}

const compareStrings = (a: string, b: string): number => Number(a > b) - Number(a < b);
