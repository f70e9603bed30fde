/** Periodic tasks. They run celeriac's built-in tasks under the application's names, and appear in its job list. */
import { app } from '../app.ts';

export const cleanupCompletedJobs = app.job('app.tasks.maintenance.cleanup_completed_jobs', (task) =>
  task.replace(app.signature('celery.cleanup_completed_jobs')),
);

export const healthCheck = app.job('app.tasks.maintenance.health_check', (task) =>
  task.replace(app.signature('celery.health_check')),
);
