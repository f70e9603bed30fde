/**
 * Replays the producer's messages of each recorded canvas. A celeriac worker must send the same messages, field by
 * field, and store the same results as the Python worker did.
 */
import { describe, expect, test } from '@jest/globals';
import { Celeriac } from '../../../src/index.ts';
import { signals } from '../../../src/signals/signals.ts';
import { startTestWorker } from '../../../src/testing/index.ts';
import { readRecording, type Recorded, type Scenario, type Step } from '../../golden/recordings.ts';
import { testPort } from '../../support/channel.ts';
import { autoClose, onCleanup, useRedis } from '../../support/fixture.ts';
import { keepingLogger } from '../../support/quiet-logger.ts';
import { until } from '../../support/until.ts';
import { defineRecordedTasks } from './recorded-app.ts';

const server = useRedis();

/** The scenarios in which celeriac differs, with the reason. See docs/reference/compat.md. */
const DIFFERS: Readonly<Record<string, string>> = {
  retry_in_chain_and_links: 'it has expired since it was recorded',
  chord_body_group_header_fails: 'Celery revokes what it fails, and one of the two states wins by chance',
};

const NAMES = /^(link_|chain|chord|add_to_chord|replace_|spawn)|retry_in_chain_and_links/;
/** The recordings of Celery 5.6.3, replaced by those of 5.7.0 where the two differ. */
const recorded = new Map(
  ['scenarios', 'canvas-scenarios-5.7']
    .flatMap((name) => readRecording<Scenario & { worker_conf: Recorded }>(name))
    .map((each) => [each.scenario, each]),
);
const scenarios = [...recorded.values()].filter(({ scenario }) => NAMES.test(scenario) && !(scenario in DIFFERS));

type Step_ = Step & { readonly by?: string };
const isUuid = /[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}/g;

/** Masks the ids that the worker generated, and ignores times, origins and tracebacks. */
function comparable(value: unknown, known: ReadonlySet<string>): unknown {
  const text = JSON.stringify(value, (key, part: unknown) => {
    if (key === 'lang' || key === 'origin' || key === 'reply_to' || key === 'delivery_tag' || key === 'date_done')
      return '*';
    if (key === 'traceback') return part === null ? null : '*';
    if (key === 'eta' && typeof part === 'string') return '*';
    return part;
  });
  return JSON.parse(text.replace(isUuid, (id) => (known.has(id) ? id : '<new>')));
}

const sorted = (values: readonly unknown[]): string[] => values.map((value) => JSON.stringify(value)).sort();

function messageOf({ envelope_without_body: envelope, body_decoded: body, key }: Step): unknown {
  const { properties, headers } = envelope as { properties: Recorded; headers: Recorded };
  return { key, headers, body, priority: properties['priority'], correlation: properties['correlation_id'] };
}

const isPush = (step: Step_): boolean => step.cmd === 'LPUSH' && step.envelope_without_body !== undefined;

describe.each(scenarios.map((scenario) => [scenario.scenario, scenario] as const))(
  'the recorded canvas %s',
  (_, { steps }) => {
    const own = (steps as Step_[]).filter(({ by }) => by === 'client');
    const theirs = (steps as Step_[]).filter(({ by }) => by?.startsWith('w') === true);
    const given = own.filter(isPush);
    const known = new Set(JSON.stringify(own).match(isUuid) ?? []);

    test('a celeriac worker sends the same messages and stores the same results as the Python worker', async () => {
      const url = server.freshDb();
      const port = testPort(url);
      const app = new Celeriac('recorded', { brokerUrl: url, resultBackend: url });
      app.configure({ logger: keepingLogger([]) });
      defineRecordedTasks(app);
      const sent: unknown[] = [];
      const forget = signals.beforeTaskPublish.connect(({ headers, body, routingKey, properties }) => {
        const { priority = 0, correlation_id: correlation } = properties;
        sent.push(
          structuredClone(JSON.parse(JSON.stringify({ key: routingKey, headers, body, priority, correlation }))),
        );
      });
      onCleanup(forget);
      for (const { cmd, args = [] } of own) {
        if (cmd === 'SETEX' || cmd === 'SET') await port.command(cmd, ...(args as [string]));
      }
      for (const { key, envelope_without_body: envelope, body_decoded: body } of given) {
        const data = Buffer.from(JSON.stringify(body)).toString('base64');
        await port.command('LPUSH', String(key), JSON.stringify({ ...envelope, body: data }));
      }
      const stored = new Map(
        theirs.filter(({ cmd }) => cmd === 'SETEX').map(({ args = [] }) => [String(args[0]), String(args[2])] as const),
      );
      const expected = [...stored]
        .filter(([key]) => key.startsWith('celery-task-meta-'))
        .map(([, value]) => JSON.parse(value) as unknown);
      const worker = autoClose(await startTestWorker(app, { concurrency: 1, queues: ['celery', 'q2'] }));
      const results = async (): Promise<unknown[]> => {
        const keys = (await port.command('KEYS', 'celery-task-meta-*')) as string[];
        const values = (await Promise.all(keys.map((key) => port.command('GET', key)))) as string[];
        return values.map((value) => JSON.parse(value) as unknown);
      };
      await until('as many results as recorded', async () => (await results()).length >= expected.length);
      await worker.idle({ scheduled: true });
      expect(sorted(comparable(sent, known) as unknown[])).toEqual(
        sorted(comparable(theirs.filter(isPush).map(messageOf), known) as unknown[]),
      );
      expect(sorted(comparable(await results(), known) as unknown[])).toEqual(
        sorted(comparable(expected, known) as unknown[]),
      );
      const counters = ((await port.command('KEYS', 'celery-taskset-meta-*.[jts]')) as string[]).sort();
      const kept = theirs.some(({ cmd, args = [] }) => cmd === 'DEL' && String(args[0]).endsWith('.j'));
      if (kept) expect(counters).toEqual([]);
    });
  },
);
