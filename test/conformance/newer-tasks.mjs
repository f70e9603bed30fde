// The tasks that Celery 5.7's integration suite has beyond those of 5.6, written from what its tests observe.
import { chain, group, Reject } from 'celeriac';
import { redisAt } from './side-effects.mjs';
import { app } from './tasks.mjs';

export { app };

const { rpush } = redisAt(process.env.REDIS_HOST ?? '127.0.0.1', Number(process.env.REDIS_PORT ?? 6379));
const task = (name, ...rest) => app.task(`t.integration.tasks.${name}`, ...rest);
/** Returns a signature for a task in tasks.mjs. */
const sig = (name, args, immutable = false) => app.signature(`t.integration.tasks.${name}`, { args, immutable });

task('add_with_result', { ignoreResult: false }, (x, y) => x + y);
task('sum_and_record', { bind: true, params: ['values', 'redis_key'] }, async ({ request }, values, redisKey) => {
  await rpush(redisKey, request.id);
  return values.reduce((a, b) => a + b, 0);
});
const nest = task(
  'record_replaced_task_nesting',
  { bind: true, params: ['replacements', 'nesting?'] },
  async (self, replacements, nesting = null) => {
    const all = [...(nesting ?? []), self.request.replacedTaskNesting];
    if (replacements) throw await self.replace(nest.s(replacements - 1, all));
    return all;
  },
);
task('add_replaced_with_chain', { bind: true }, async (self, x, y) => {
  throw await self.replace(chain(sig('add', [x, y]), sig('identity', [])));
});
task('replace_with_chain_which_contains_a_group', { bind: true }, async (self) => {
  throw await self.replace(chain(sig('add', [1, 2]), group(sig('add', [1]), sig('add', [1]))));
});
const seen = (request) => ({ retries: request.retries, is_eager: request.isEager });
task(
  'retry_with_args_after_kwargs',
  { bind: true, maxRetries: 1, params: ['foo', 'bar', 'label?'] },
  (self, foo, bar, label = null) => {
    if (!self.request.retries) throw self.retry({ args: [foo + 1, bar + 1], countdown: 0 });
    return { foo, bar, label, ...seen(self.request) };
  },
);
task('retry_with_kwargs_after_args', { bind: true, maxRetries: 1, params: ['foo', 'bar'] }, (self, foo, bar) => {
  if (!self.request.retries) throw self.retry({ kwargs: { foo: foo + 1 }, countdown: 0 });
  return { foo, bar, ...seen(self.request) };
});
for (const [name, ignoreResult] of [
  ['retry_once_ignore_result', true],
  ['retry_once_with_result', false],
]) {
  task(name, { bind: true, ignoreResult }, (self) => {
    if (!self.request.retries) throw self.retry({ countdown: 0 });
    return self.request.retries;
  });
}
task('return_request_eta', { bind: true }, ({ request }) => request.eta);
task('errback_old_style_with_args', { params: ['request_id', 'label'] }, async (requestId, label) => {
  await rpush(requestId, label);
  return null;
});
task(
  'errback_new_style_with_args',
  { params: ['request', 'exc', 'tb', 'label'] },
  async (request, _exc, _tb, label) => {
    await rpush(request.id, label);
    return null;
  },
);
task('reject_without_requeue', () => {
  throw new Reject('rejected', { requeue: false });
});
const limits = ({ request }) => ({ time_limit: request.timeLimit, soft_time_limit: request.softTimeLimit });
task('return_request_time_limits', { bind: true }, limits);
task('task_with_declared_time_limits', { bind: true, timeLimit: 60, softTimeLimit: 45 }, limits);
app.controlCommand('pidbox_reset_error', () => {
  throw new Error('pidbox reset integration test');
});
