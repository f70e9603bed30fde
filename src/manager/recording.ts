/**
 * Records the task events of all workers in the history, and keeps an in-memory copy up to date so that queries are
 * fast.
 */
import { brokerSettings } from '../broker/base/settings.ts';
import type { Celeriac } from '../app/app.ts';
import { HistoryKeys } from '../features/history/keys.ts';
import { Recorder } from '../features/history/recorder.ts';
import { withTimeout } from '../util/async/with-timeout.ts';
import { runApiLoops } from './loops.ts';
import { newEventsCheck } from './watching/new-events.ts';
import { Watcher } from './watching/watcher.ts';
import type { EventSenders } from './api/event-senders.ts';

const STOP_MS = 2000;
/** Without new events, the history changes only by expiry, by findings, and by failures on workers without events. */
const IDLE_REFRESH_MS = 60_000;

/** Starts recording task events, and the API's loops. Returns a function that stops both. */
export function startRecording(
  app: Celeriac,
  eventSenders: EventSenders,
  queues: () => Promise<string[]>,
): () => Promise<void> {
  const { config, logger } = app;
  const places = brokerSettings(config, 'write');
  const keys = new HistoryKeys(places.keys);
  const recorder = new Recorder({
    redis: app.broker,
    keys,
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
  const openHistory = () => ({
    refresh: historyRefresher(app, keys, stopping.signal),
    watcher: new Watcher({
      ...app.history.watchPorts(stopping.signal),
      openReceiver: (onEvent, onListening) =>
        app.events.receiver({ '*': onEvent }, { routingKey: 'worker.#', wakeup: false, onListening }),
    }),
  });
  const history = config.celeriacHistoryMaxBytes > 0 ? openHistory() : undefined;
  const loops = runApiLoops(app, { keepsEventsOn: eventSenders.keepsOn, history }, stopping.signal);
  return async () => {
    stopping.abort();
    // On stopping, the recorder writes its buffered events to Redis. Limit the wait, because that write would block the
    // shutdown for as long as Redis is down.
    await withTimeout(STOP_MS, Promise.all([recorder.stop(), loops]));
  };
}

/** Returns a function that loads new events into the history's in-memory copy, so that API requests have little left to load. */
function historyRefresher(app: Celeriac, keys: HistoryKeys, signal: AbortSignal): () => Promise<void> {
  const hasNewEvents = newEventsCheck(app.broker, keys);
  let refreshedAt = -Infinity;
  return async () => {
    const isDue = performance.now() - refreshedAt > IDLE_REFRESH_MS || (await hasNewEvents());
    if (!isDue || signal.aborted) return;
    await app.history.recorded();
    refreshedAt = performance.now();
  };
}
