/**
 * Exports the metrics that the app registered in prom-client's default registry. If the worker has a metric with the
 * same name, the worker's is used. A metric that throws or times out is omitted without affecting the others.
 */
import { register, type Registry } from 'prom-client';
import { sleep } from '../../util/async/sleep.ts';

const TIMEOUT_MS = 1000;

/**
 * Returns the app's metrics in Prometheus text format.
 *
 * @param own - the worker's registry, used to skip duplicate names.
 */
export async function appMetricsText(own: Registry): Promise<string> {
  const names = register
    .getMetricsAsArray()
    .map(({ name }) => name)
    .filter((name) => own.getSingleMetric(name) === undefined);
  const timeoutController = new AbortController();
  const timeout = sleep(TIMEOUT_MS, timeoutController.signal).then(() => '');
  const texts = await Promise.all(
    names.map((name) => Promise.race([register.getSingleMetricAsString(name).catch(() => ''), timeout])),
  );
  timeoutController.abort();
  return texts
    .filter((text) => text !== '')
    .map((text) => `\n${text}\n`)
    .join('');
}
