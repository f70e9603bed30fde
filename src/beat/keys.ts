/** The keys on the broker in which beats report their state (reports.ts). See docs/reference/redis-keys.md. */
import type { BrokerKeys } from '../broker/base/keys.ts';

export class BeatKeys {
  /** Hash of the latest report of each app's beat, by app name. */
  readonly reports: string;

  constructor({ own }: BrokerKeys) {
    this.reports = `${own}beats`;
  }

  /** Expiring string that exists while the app's beat runs. */
  alive(appName: string): string {
    return `${this.reports}:alive:${appName}`;
  }
}
