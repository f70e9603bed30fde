/** A manager's part in the history: it records the events of all workers, and keeps them in memory for quick answers. */
import { brokerSettings } from '../broker/base/settings.ts';
import type { Celeriac } from '../client/app.ts';
import { HistoryKeys } from '../history/keys.ts';
import { Recorder } from '../history/recorder.ts';
import { periodic } from '../util/async/periodic.ts';
import { within } from '../util/async/with-timeout.ts';

const REFRESH_SECONDS = 5;
const STOP_MS = 2000;

/** @returns what stops it */
export function startRecording(app: Celeriac): () => Promise<void> {
  const { config, logger } = app;
  const recorder = new Recorder({
    redis: app.broker,
    keys: new HistoryKeys(brokerSettings(config, 'write').keys),
    bounds: {
      seconds: config.celeriacHistoryMaxAge,
      tasks: config.celeriacHistoryMaxTasks,
      bytes: config.celeriacHistoryMaxBytes,
    },
    hidesArguments: config.celeriacHideArguments,
    logger,
    receiver: (onEvent, onListening) =>
      app.events.receiver({ '*': onEvent }, { routingKey: 'task.#', wakeup: false, onListening }),
  });
  recorder.start();

  const stopping = new AbortController();
  // A request reports the same error to its caller.
  const refresh = (): Promise<unknown> => app.history.coverage().catch(() => undefined);
  if (config.celeriacHistoryMaxBytes > 0)
    void refresh().then(() => periodic(REFRESH_SECONDS, stopping.signal, refresh, () => undefined));
  return () => {
    stopping.abort();
    // While Redis is away, the last write would wait for it.
    return within(STOP_MS, recorder.stop());
  };
}
