/**
 * Names that Celery ignores, but that Python apps use for features that celeriac has. `adopt` does not translate them,
 * because their meaning and units are those of the app's own code.
 */

const CACHE = "celeriac has the task option `cache`, as in `cache: { key: 'report:{year}', ttl: 3600 }`";

const EQUIVALENTS: ReadonlyMap<string, string> = new Map([
  ['cache_key', CACHE],
  ['cache_result', CACHE],
  [
    'resource_limits',
    "celeriac has the task option `resourceLimits` in pools prefork and threads, as in `resourceLimits: { memory: '100MB' }`. A plain number counts in MiB",
  ],
  ['dead_letter_queue', 'celeriac has the task option `deadLetterQueue`'],
  [
    'task_dead_letter_queue',
    'celeriac has the setting `taskDeadLetterQueue`, which you can give to `new Celeriac()` in tasks.ts. It keeps failed tasks for `celeriac dead-letter`, not in a queue that workers consume',
  ],
]);

/** Returns sentences in Markdown, without the last period, that name celeriac's equivalent of an option or setting. */
export const equivalentOf = (name: string): string | undefined => EQUIVALENTS.get(name);
