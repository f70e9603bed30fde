/**
 * Records the task events of all workers in the history, and keeps an in-memory copy up to date so that queries are
 * fast.
 */
import { brokerSettings } from '../broker/base/settings.ts';
import type { Celeriac } from '../app/app.ts';
import { HistoryKeys } from '../features/history/keys.ts';
import { Recorder } from '../features/history/recorder.ts';
import { periodic } from '../util/async/periodic.ts';
import { withTimeout } from '../util/async/with-timeout.ts';
import { newEventsCheck } from './watching/new-events.ts';
import { Watcher } from './watching/watcher.ts';
import type { EventSenders } from './api/event-senders.ts';

const REFRESH_SECONDS = 5;
const STOP_MS = 2000;
/** Without new events, the history changes only by expiry, by findings, and by failures on workers without events. */
const IDLE_REFRESH_MS = 60_000;

/** Starts recording task events. Returns a function that stops the recording. */
export function startRecording(
  app: Celeriac,
  eventSenders: EventSenders,
  queues: () => Promise<string[]>,
): () => Promise<void> {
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
    queues,
    logger,
    receiver: (onEvent, onListening) =>
      app.events.receiver({ '*': onEvent }, { routingKey: 'task.#', wakeup: false, onListening }),
    observer: eventSenders,
  });
  recorder.start();

  const stopping = new AbortController();
  if (config.celeriacHistoryMaxBytes > 0) void keepHistoryLoaded(app, new HistoryKeys(places.keys), stopping.signal);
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

/**
 * Loads newly recorded events into the history's in-memory copy, so that API requests have little left to load. Errors
 * are ignored: an API request would run into the same error and report it.
 */
async function keepHistoryLoaded(app: Celeriac, keys: HistoryKeys, signal: AbortSignal): Promise<void> {
  const hasNewEvents = newEventsCheck(app.broker, keys);
  let refreshedAt = -Infinity;
  const refresh = async (): Promise<void> => {
    const isDue = performance.now() - refreshedAt > IDLE_REFRESH_MS || (await hasNewEvents());
    if (!isDue || signal.aborted) return;
    await app.history.recorded();
    refreshedAt = performance.now();
  };
  await refresh().catch(() => undefined);
  await periodic(REFRESH_SECONDS, signal, refresh, () => undefined);
}
