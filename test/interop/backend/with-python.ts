/** One test of a site with workers and clients in both languages. Call it within a `describe` whose site has its tables. */
import { expect, test } from '@jest/globals';
import { chord, group, type Celeriac, type Signature } from '../../../src/index.ts';
import { Decimal } from '../../../src/protocol/values/typed-values.ts';
import { until } from '../../support/until.ts';
import type { Site } from './site.ts';

export const calling =
  (app: Celeriac) =>
  (name: string, ...args: unknown[]): Signature =>
    app.signature(name, { args });

export function worksWithPython(site: () => Site, { withFlower = false, pool = 'async' } = {}): void {
  test('clients and workers of both languages share results, groups and chords', async () => {
    await Promise.all([
      site().startWorker({ args: pool === 'async' ? [] : ['-P', pool, '-c', '3'] }),
      site().startPythonWorker(),
    ]);
    const app = site().app();
    const s = calling(app);
    const get = async (signature: Signature): Promise<unknown> =>
      (await signature.applyAsync()).get({ timeout: 90, followParents: false });
    const messageOf = (error: unknown): string => (error as Error).message;

    const ours = await group([s('node.echo', 1), s('py.echo', 2)]).applyAsync();
    await ours.save();
    const { seen, saved } = (await site().checks(ours.id)) as { seen: unknown; saved: string };
    expect(seen).toEqual({
      typed: true,
      failure: "ValueError('no', 1)",
      traceback: true,
      retry: 1,
      states: [{ done: 1 }, 'done'],
      chain: 1,
      group: ['node', 'py'],
      'failed chord': expect.stringMatching(/^(?:ChordError\(.*)?ValueError\(.*no/u),
      'node last': [1, 2, 3],
      'python last': [1, 2, 3],
      replaced: [1, 2],
      'done now': true,
      ours: [1, 2],
      ...(site().kind === 'django-db' && {
        admin: {
          listed: true,
          shown: true,
          row: ['node.echo', '"(hidden,)"', '"{}"', 'node', 'nightly', '{"children": []}'],
          'in order': true,
        },
      }),
    });

    const nested = chord(
      [s('py.echo', 1).pipe(group([s('node.echo'), s('py.echo')])), s('node.echo', 2)],
      s('py.echo'),
    );
    expect(
      await Promise.all([
        (await app.restoreGroup(saved))?.get({ timeout: 90 }),
        get(s('py.echo', new Decimal('1.5'))),
        get(s('py.fail', 'no')).catch(messageOf),
        get(chord([s('py.echo', 1), s('node.echo', 2)], s('py.echo'))),
        get(chord([s('py.echo', 1), s('py.echo', 2)], s('node.echo'))),
        get(chord([s('py.fail', 'no'), s('node.echo', 2)], s('node.echo'))).catch(messageOf),
        get(nested),
        get(s('node.checkpointed')),
      ]),
    ).toEqual([
      ['node', 'py'],
      new Decimal('1.5'),
      "ValueError: ('no', 1)",
      [1, 2],
      [1, 2],
      // A Python worker that ends the chord does not name the task.
      expect.stringMatching(/^ChordError: (?:Dependency \S+ raised )?ValueError\('no', 1\)/u),
      [[1, 1], 2],
      { at: 7 },
    ]);
    const key = (await get(s('node.items'))) as string;
    await until('the checkpoint is deleted', async () => (await (await app.backend()).values.get(key)) === null);
    if (withFlower) {
      const flower = await site().startFlower();
      const shown = await fetch(`${flower}/api/task/result/${ours.results[0]?.id}`);
      expect(await shown.json()).toMatchObject({ state: 'SUCCESS', result: 1 });
    }
  });
}
