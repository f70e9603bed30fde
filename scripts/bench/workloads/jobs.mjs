/** Like CeleryWorkload, for tasks that are jobs. Their keys are in the database of the results, so DBSIZE cannot count those. */
import { CeleryWorkload } from './celery.mjs';

export class JobsWorkload extends CeleryWorkload {
  #children = 0;

  stage(count, kind) {
    this.#children = kind?.children ?? 0;
    return super.stage(count, kind);
  }

  /** Counts a parent and its children as one. */
  async countCompleted(backend) {
    return Math.floor((await backend.zcard('celeriac:jobs:status:completed')) / (1 + this.#children));
  }
}
