/** The app and the database, for all processes of the shop. Redis is in CELERY_BROKER_URL and CELERY_RESULT_BACKEND. */
import { Celeriac } from 'celeriac';
import postgres from 'postgres';

export const app = new Celeriac('shop', {
  // A task whose worker dies runs again.
  taskAcksLate: true,
  beatScheduler: 'redbeat.RedBeatScheduler',
  taskDefaultQueue: 'bulk',
  taskRoutes: {
    'payments.*': { queue: 'payments' },
    'shipping.*': { queue: 'shipping' },
    'mails.*': { queue: 'mails' },
    'analytics.*': { queue: 'analytics' },
  },
});

const url = process.env['DATABASE_URL'];
if (url === undefined) throw new Error('set DATABASE_URL to the address of a PostgreSQL database');

export const sql = postgres(url, { connection: { search_path: 'celeriac_shop', client_min_messages: 'warning' } });
