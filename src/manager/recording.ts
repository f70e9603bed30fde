/**
 * Records the task events of all workers in the history, and keeps an in-memory copy up to date so that queries are
 * fast.
 */
import { brokerSettings } from '../broker/base/settings.ts';
import { readMembers } from '../broker/places/members.ts';
import type { Celeriac } from '../app/app.ts';
import { HistoryKeys } from '../features/history/keys.ts';
import { Recorder } from '../features/history/recorder.ts';
import { periodic } from '../util/async/periodic.ts';
import { withTimeout } from '../util/async/with-timeout.ts';
import { Watcher } from './watching/watcher.ts';
import { BoundQueues } from './api/bound-queues.ts';
import type { EventSenders } from './api/event-senders.ts';

const REFRESH_SECONDS = 5;
const STOP_MS = 2000;
/** Caches the scan for bound queues for this multiple of its duration, so that it uses at most 0.2% of Redis' time. */
const SCAN_CACHE_FACTOR = 500;

/** Starts recording task events. Returns a function that stops the recording. */
export function startRecording(app: Celeriac, eventSenders: EventSenders): () => Promise<void> {
  const { config, logger } = app;
  const places = brokerSettings(config, 'write');
  const recorder = new Recorder({
    redis: app.broker,
    keys: new HistoryKeys(places.keys),
    places,
    bounds: {
      seconds: config.celeriacHistoryMaxAge,
      tasks: config.celeriacHistoryMaxTasks,
      bytes: config.celeriacHistoryMaxBytes,
    },
    failureBounds: {
      seconds: config.celeriacFailedMaxAge,
      tasks: config.celeriacFailedMaxTasks,
      bytes: config.celeriacFailedMaxBytes,
    },
    hidesArguments: config.celeriacHideArguments,
    secretNames: config.celeriacSecretNames,
    recorded: () => app.history.recorded(),
    queues: queueFinder(app),
    logger,
    receiver: (onEvent, onListening) =>
      app.events.receiver({ '*': onEvent }, { routingKey: 'task.#', wakeup: false, onListening }),
    observer: eventSenders,
  });
  recorder.start();

  const stopping = new AbortController();
  // Querying the history loads the newly recorded events into its in-memory copy, so that API requests have little left
  // to load. Errors can be ignored: an API request would run into the same error and report it.
  const refresh = (): Promise<unknown> => app.history.coverage().catch(() => undefined);
  if (config.celeriacHistoryMaxBytes > 0)
    void refresh().then(() => periodic(REFRESH_SECONDS, stopping.signal, refresh, () => undefined));
  const watching =
    config.celeriacHistoryMaxBytes > 0 &&
    new Watcher({
      ...app.history.watchPorts(stopping.signal),
      openReceiver: (onEvent, onListening) =>
        app.events.receiver({ '*': onEvent }, { routingKey: 'worker.#', wakeup: false, onListening }),
    }).run(stopping.signal);
  return async () => {
    stopping.abort();
    // On stopping, the recorder writes its buffered events to Redis. Limit the wait, because that write would block the
    // shutdown for as long as Redis is down.
    await withTimeout(STOP_MS, Promise.all([recorder.stop(), watching]));
  };
}

/** Returns a function that lists the queues that are configured, bound, or consumed by a celeriac worker. */
function queueFinder({ broker, config, queues }: Celeriac): () => Promise<string[]> {
  const { keys } = brokerSettings(config, 'write');
  const bound = new BoundQueues(broker, config, SCAN_CACHE_FACTOR);
  return async () => [
    ...queues.select({ nodename: '' }).map(({ name }) => name),
    ...(await readMembers(broker, keys)).flatMap((member) => member.queues),
    // The Redis user may not be allowed to run SCAN.
    ...(await bound.names().catch(() => [])),
  ];
}
