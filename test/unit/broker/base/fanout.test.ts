import { describe, expect, test } from '@jest/globals';
import { FanoutChannels } from '../../../../src/broker/base/fanout.ts';

describe('channels of fanout exchanges', () => {
  test.each([
    [{ database: 0 }, '/0.celery.pidbox', '/0.celeryev/task.multi'],
    [{ database: 3, globalKeyprefix: 'p:' }, 'p:/3.celery.pidbox', 'p:/3.celeryev/task.multi'],
    [{ database: 3, prefix: 'x{db}-' }, 'x3-celery.pidbox', 'x3-celeryev/task.multi'],
    [{ database: 3, prefix: false }, 'celery.pidbox', 'celeryev/task.multi'],
    [{ database: 0, patterns: false }, '/0.celery.pidbox', '/0.celeryev'],
  ])('are named according to the options %j', (options, plain, keyed) => {
    const channels = new FanoutChannels(options);
    expect(channels.channel('celery.pidbox')).toBe(plain);
    expect(channels.channel('celeryev', 'task.multi')).toBe(keyed);
  });

  test('are subscribed to with a pattern that replaces # with * only in the binding key', () => {
    const channels = new FanoutChannels({ database: 0, globalKeyprefix: '#' });
    expect(channels.pattern('ev#', 'worker.#')).toBe('#/0.ev#/worker.*');
    expect(channels.pattern('celeryev', '#')).toBe('#/0.celeryev/*');
    expect(channels.pattern('bcast')).toBe('#/0.bcast');
  });
});
