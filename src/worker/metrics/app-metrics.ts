/**
 * Exports the metrics that the app registered in prom-client's default registry. If the worker has a metric with the
 * same name, the worker's is used. A metric that throws or times out is omitted without affecting the others.
 */
import {
  openMetricsContentType,
  prometheusContentType,
  register as ownDefault,
  type Metric,
  type MetricObject,
  type Registry,
} from 'prom-client';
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
  const isOpenMetrics = (register.contentType as string) === openMetricsContentType;
  const metrics = register.getMetricsAsArray().filter(({ name }) => own.getSingleMetric(name) === undefined);
  const timeoutController = new AbortController();
  const timeout = sleep(TIMEOUT_MS, timeoutController.signal).then(() => '');
  // The app may use its own, older prom-client. Before version 13, this call returns the text or throws synchronously,
  // so the async wrapper turns both into a promise.
  const textOf = async (metric: MetricObject): Promise<string> =>
    isOpenMetrics ? asPrometheusText(register, metric) : register.getSingleMetricAsString(metric.name);
  const texts = await Promise.all(metrics.map((metric) => Promise.race([textOf(metric).catch(() => ''), timeout])));
  timeoutController.abort();
  return texts
    .filter((text) => text !== '')
    .map((text) => `\n${text}\n`)
    .join('');
}

/**
 * Formats a metric of an OpenMetrics registry, which an app needs for exemplars. In the worker's format an exemplar is a
 * syntax error, for which Prometheus drops the whole scrape. A counter keeps the suffix that OpenMetrics gives it.
 */
async function asPrometheusText(register: Registry, metric: MetricObject): Promise<string> {
  const values = await (metric as unknown as Metric).get();
  const name = String(values.type) === 'counter' ? values.name.replace(/(?<!_total)$/u, '_total') : values.name;
  // This view has the registry's default labels. Its method is missing from prom-client's typings.
  const view = Object.create(register, { contentType: { value: prometheusContentType } }) as {
    getMetricsAsString(metric: { get(): object }): Promise<string>;
  };
  return view.getMetricsAsString({ get: () => ({ ...values, name }) });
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
