/** The tasks of twin_app.py, for a celeriac worker. */
import { Celeriac, Ignore, PythonError, Reject, type TaskOptions } from '../../../src/index.ts';
import { raisedRepr } from '../../../src/canvas/follow-ups/chord-error.ts';
import { toWireException } from '../../../src/protocol/exceptions.ts';
import type { RedisPort } from '../../../src/redis/base/port.ts';
import { sleep } from '../../../src/util/async/sleep.ts';
import { autoClose } from '../../support/fixture.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';

const ANY = { params: ['*args', '**kwargs'] } as const;

/** Creates the app. Its errbacks record their arguments in `redis`. */
export function twinApp(url: string, redis: RedisPort, settings: Readonly<Record<string, unknown>> = {}): Celeriac {
  const app = autoClose(new Celeriac('twin', { brokerUrl: url, resultBackend: url, ...settings }));
  app.configure({ logger: keepingLogger([]) });
  const raises = (name: string, error: () => Error, options: object = {}): void => {
    app.task(`t.${name}`, { ...ANY, ...options } as TaskOptions, () => {
      throw error();
    });
  };
  const value = (...args: readonly unknown[]): Error => new PythonError('ValueError', args);

  app.task('t.echo', ANY, (args: unknown[], kwargs: Record<string, unknown>) =>
    Object.keys(kwargs).length > 0 ? [args, kwargs] : args,
  );
  app.task('t.one', { params: ['x?', '*more'] }, (x: unknown = null) => x);
  app.task('t.none', ANY, () => null);
  app.task('t.ignored', { ...ANY, ignoreResult: true }, () => 'ignored');
  app.task('t.late', { ...ANY, acksLate: true }, (args: unknown[]) => args.length);
  app.task('t.request', { ...ANY, bind: true }, ({ request: r }) => ({
    id: r.id,
    root_id: r.rootId,
    parent_id: r.parentId,
    group: [r.group, r.groupIndex],
    headers: r.headers,
    stamps: r.stamps,
    more: [
      r.retries,
      r.replacedTaskNesting,
      r.ignoreResult,
      r.callbacks?.length ?? 0,
      r.errbacks?.length ?? 0,
      r.chain?.length ?? 0,
      r.chord !== null,
    ],
  }));
  app.task('t.fail', ANY, (args: unknown[]) => {
    throw value('no', args.length);
  });
  raises('fail_late', () => new PythonError('KeyError', ['late']), { acksLate: true });
  raises('fail_ignored', () => value('ignored'), { ignoreResult: true });
  raises('fail_kept', () => value('kept'), { ignoreResult: true, storeErrorsEvenIfIgnored: true });
  raises('expected', () => new PythonError('KeyError', ['expected']), { throws: ['KeyError'] });
  app.task('t.retry', { ...ANY, bind: true }, (task, args: unknown[]) => {
    if (task.request.retries === 0) throw task.retry({ countdown: 0 });
    return ['again', ...args];
  });
  app.task('t.retry_args', { ...ANY, bind: true }, (task, args: unknown[], kwargs: unknown) => {
    if (task.request.retries === 0)
      throw task.retry({ args: ['new'], kwargs: { k: 1 }, countdown: 0.1, exc: value('once') });
    return [args, kwargs];
  });
  app.task('t.retry_out', { ...ANY, bind: true, maxRetries: 1 }, (task) => {
    throw task.retry({ countdown: 0, exc: value('out') });
  });
  app.task('t.exhausted', { ...ANY, bind: true, maxRetries: 0 }, (task) => {
    throw task.retry({ countdown: 0 });
  });
  raises('auto', () => value('auto'), { autoretryFor: ['ValueError'], maxRetries: 1, defaultRetryDelay: 0 });
  raises('ignore', () => new Ignore());
  raises('reject', () => new Reject('why'));
  raises('reject_late', () => new Reject('why'), { acksLate: true });
  app.task('t.requeue', { ...ANY, bind: true, acksLate: true }, (task) => {
    if (!task.request.deliveryInfo.redelivered) throw new Reject('again', { requeue: true });
    return 'second';
  });
  app.task('t.state', { ...ANY, bind: true }, async (task) => {
    await task.updateState({ state: 'PROGRESS', meta: { at: 1 } });
    return 'done';
  });
  app.task('t.state_ignore', { ...ANY, bind: true }, async (task) => {
    await task.updateState({ state: 'HALF', meta: { at: 2 } });
    throw new Ignore();
  });
  const given = (kwargs: Record<string, unknown>) => app.signature(kwargs['sig'] as Record<string, unknown>);
  app.task('t.replace', { ...ANY, bind: true }, async (task, _args: unknown[], kwargs: Record<string, unknown>) => {
    const replaced: Error = await task.replace(given(kwargs));
    throw replaced;
  });
  app.task('t.add', { ...ANY, bind: true }, async (task, _args: unknown[], kwargs: Record<string, unknown>) => {
    await task.addToChord(given(kwargs));
    return 'added';
  });
  app.task('t.spawn', ANY, async (_args: unknown[], kwargs: Record<string, unknown>) => {
    await given(kwargs).applyAsync();
    return 'spawned';
  });
  app.task('t.spawn_result', ANY, (_args: unknown[], kwargs: Record<string, unknown>) => given(kwargs).applyAsync());
  app.task('t.spawn_fail', ANY, async (_args: unknown[], kwargs: Record<string, unknown>) => {
    await given(kwargs).applyAsync();
    throw value('spawned');
  });
  app.task(
    't.err',
    { params: ['request', 'exc', 'traceback'] },
    async (request: { id: string }, error: PythonError, traceback: unknown) => {
      const shown = [request.id, raisedRepr(toWireException(error)), traceback !== null];
      await redis.command('RPUSH', 'marks', JSON.stringify(shown));
    },
  );
  app.task('t.err_id', { params: ['task_id'] }, (id: string) => ['failed', id]);
  app.task('t.hold', { ...ANY, bind: true }, async (task) => {
    while (Number(await redis.command('EXISTS', 'go')) === 0) {
      await sleep(10);
      task.throwIfAborted();
    }
    return 'held';
  });
  app.task('t.sentinel', { ignoreResult: true }, () => null);
  return app;
}
