/** Defines a task with a rate limit that all workers share. It records its start times, by Redis's clock. */
import { Redis } from 'ioredis';
import { Celeriac } from 'celeriac';

const redis = new Redis(process.env.CELERY_BROKER_URL);
const NOTE =
  "local t = redis.call('TIME') return redis.call('RPUSH', KEYS[1], t[1] .. '.' .. string.format('%06d', t[2]))";

export const app = new Celeriac('soak');
app.task('soak.limited', { limits: { rate: '10/s' } }, (x, y) => redis.eval(NOTE, 1, 'soak:starts', x, y));
