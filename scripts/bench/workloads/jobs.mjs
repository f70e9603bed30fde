/** Like CeleryWorkload, for tasks that are jobs. Their keys are in the database of the results, so DBSIZE cannot count those. */
import { CeleryWorkload } from './celery.mjs';

export class JobsWorkload extends CeleryWorkload {
  countCompleted(backend) {
    return backend.zcard('celeriac:jobs:status:completed');
  }
}
