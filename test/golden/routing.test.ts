/** Binding key matching and priority steps, compared with recordings of kombu. */
import { describe, expect, test } from '@jest/globals';
import { matchBindings, topicPattern, type Binding } from '../../src/broker/routing/bindings.ts';
import { priorityStep } from '../../src/broker/base/priorities.ts';
import { readRecording } from './recordings.ts';

interface TopicCase {
  kind: string;
  binding_key: string;
  stored_pattern: string;
  matches: Record<string, boolean>;
}

interface PriorityCase {
  kind: string;
  steps: number[];
  mapping: Record<string, number>;
}

const rows = readRecording<{ kind: string }>('misc-tables');
const ofKind = <T>(kind: string): T[] => rows.filter((row) => row.kind === kind) as T[];

describe('a topic binding', () => {
  const cases = ofKind<TopicCase>('topic-pattern');

  test('is covered by cases recorded from kombu', () => expect(cases.length).toBeGreaterThan(5));

  test.each(cases)('of key $binding_key is stored as kombu stores it', ({ binding_key, stored_pattern }) => {
    // Recorded of kombu 5.6. Since 5.7 `*` is one whole word.
    expect(topicPattern(binding_key)).toBe(
      stored_pattern.replaceAll(/(?:(?<=^\^)|(?<=\\\.))\.\*\?\[\^\\\.\]/g, '[^\\.]+'),
    );
  });

  test.each(cases)(
    'with key $binding_key matches the same routing keys as in kombu',
    ({ binding_key, stored_pattern, matches }) => {
      const binding: Binding = { routingKey: binding_key, pattern: stored_pattern, queue: 'q' };
      for (const type of ['topic', undefined] as const) {
        const taken = Object.keys(matches).filter((key) => matchBindings([binding], type, key).length === 1);
        expect(taken).toEqual(Object.keys(matches).filter((key) => matches[key]));
      }
    },
  );
});

describe('a priority', () => {
  const cases = ofKind<PriorityCase>('priority-step').flatMap(({ steps, mapping }) =>
    Object.entries(mapping).map(([priority, step]) => ({ steps, priority: Number(priority), step })),
  );

  test('is covered by cases recorded from kombu', () => expect(cases.length).toBeGreaterThan(20));

  test.each(cases)('of $priority is mapped to step $step of the priority_steps $steps', ({ steps, priority, step }) => {
    // The recording has only the lookup. The transport clamps the priority first.
    expect(priorityStep(Math.min(priority, 9), steps)).toBe(step);
  });
});
