/**
 * Exports the metrics that the app registered in prom-client's default registry. If the worker has a metric with the
 * same name, the worker's is used. A metric that throws or times out is omitted without affecting the others.
 */
import { register as ownDefault, type Registry } from 'prom-client';
import { sleep } from '../../util/async/sleep.ts';
import { importShared } from '../../util/system/shared-packages.ts';

const TIMEOUT_MS = 1000;

/**
 * Returns the app's metrics in Prometheus text format.
 *
 * @param own - the worker's registry, used to skip duplicate names.
 */
export async function appMetricsText(own: Registry): Promise<string> {
  const register = await appRegistry();
  if (register === undefined) return '';
  const names = register
    .getMetricsAsArray()
    .map(({ name }) => name)
    .filter((name) => own.getSingleMetric(name) === undefined);
  const timeoutController = new AbortController();
  const timeout = sleep(TIMEOUT_MS, timeoutController.signal).then(() => '');
  // The app may use its own, older prom-client. Before version 13, this call returns the text or throws synchronously,
  // so the async wrapper turns both into a promise.
  const textOf = async (name: string): Promise<string> => register.getSingleMetricAsString(name);
  const texts = await Promise.all(names.map((name) => Promise.race([textOf(name).catch(() => ''), timeout])));
  timeoutController.abort();
  return texts
    .filter((text) => text !== '')
    .map((text) => `\n${text}\n`)
    .join('');
}

/** Returns the default registry that has metrics. Each copy of prom-client has its own. */
async function appRegistry(): Promise<Registry | undefined> {
  const promClient = await importShared<{ readonly register: Registry }>({
    name: 'prom-client',
    isInUse: ({ register }) => register.getMetricsAsArray().length > 0,
    bundled: () => Promise.resolve({ register: ownDefault }),
  });
  return promClient?.register;
}
