/**
 * Released programs can reach admission's key names as members of the broker's keys, through `app.history.watchPorts`.
 * This class keeps them there. celeriac itself uses `admissionKeys`.
 */
import { BrokerKeys } from '../../broker/base/keys.ts';
import { admissionKeys } from '../../features/admission/keys.ts';

export class ReleasedKeys extends BrokerKeys {
  readonly limits: string = admissionKeys.limits(this);
  readonly retained: string = admissionKeys.retained(this);
  readonly retainedChecks: string = admissionKeys.retainedChecks(this);
  readonly permitOwners: string = admissionKeys.permitOwners(this);
  readonly opened: string = admissionKeys.opened(this);
  readonly uniques: string = admissionKeys.uniques(this);
  readonly debounced: string = admissionKeys.debounced(this);

  constructor({ prefix, separator, unacked, unackedIndex, unackedMutex }: BrokerKeys) {
    super({ globalKeyprefix: prefix, separator });
    Object.assign(this, { unacked, unackedIndex, unackedMutex });
  }

  permits(instance: string): string {
    return admissionKeys.permits(this, instance);
  }
  running(limitKey: string): string {
    return admissionKeys.running(this, limitKey);
  }
  rate(limitKey: string): string {
    return admissionKeys.rate(this, limitKey);
  }
  unique(key: string): string {
    return admissionKeys.unique(this, key);
  }
  waitingUnique(key: string): string {
    return admissionKeys.waitingUnique(this, key);
  }
  awaitedUnique(field: string): string {
    return admissionKeys.awaitedUnique(this, field);
  }
  debounce(name: string): string {
    return admissionKeys.debounce(this, name);
  }
}
