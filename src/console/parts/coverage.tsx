/** Says what a list or chart does not cover, so that missing data is not mistaken for no activity. */
import { post } from '../api.ts';
import type { Coverage } from '../documents.ts';
import { absolute, duration, secondsSince } from '../format.ts';
import { Action } from './action.tsx';
import { Steady } from './basics.tsx';
import { Sentence } from './sentence.tsx';

const GAPS = {
  'no-recorder': 'no manager was running',
  disconnected: 'the manager was disconnected from Redis',
  'fell-behind': 'the manager fell behind',
};
const MAX_GAPS_SHOWN = 3;

export function CoverageNotes({ of: { missing, gaps } }: { of: Coverage }) {
  return (
    <Steady>
      {missing.length + gaps.length > 0 && (
        <ul class="hint notes" aria-label="What is missing">
          {missing.map(({ what, text }) => (
            <li>
              <Sentence>{text}</Sentence> {what === 'events' && <EnableEvents />}
            </li>
          ))}
          {gaps.slice(-MAX_GAPS_SHOWN).map(({ from, to, reason }) => (
            <li>
              No events from {absolute(from)} to {absolute(to)}: {GAPS[reason]}.
            </li>
          ))}
          {gaps.length > MAX_GAPS_SHOWN && <li>Earlier gaps: {gaps.length - MAX_GAPS_SHOWN}.</li>}
        </ul>
      )}
    </Steady>
  );
}

/** Returns a sentence on how far back a list reaches. */
export const reachOf = (since: string | null): string =>
  since === null
    ? 'The history is empty.'
    : `The history reaches back ${duration(secondsSince(since))}, to ${absolute(since)}.`;

/** Turns on the task events of one worker, or of all. */
export function EnableEvents({ worker }: { worker?: string }) {
  return (
    <Action
      label="Turn on events"
      on={worker ?? 'all workers'}
      run={() => post('cluster/enable-events', worker === undefined ? {} : { workers: [worker] })}
    />
  );
}

/** Lists what the manager could not find out, each with the setting that provides it. */
export function Unknowns({ items }: { items: readonly { text: string; setting: string | null }[] }) {
  if (items.length === 0) return null;
  return (
    <ul class="prose notes quiet" aria-label="What is unknown">
      {items.map(({ text, setting }) => (
        <li>
          {text}{' '}
          {setting !== null && !text.includes(setting) && (
            <>
              The setting <code>{setting}</code> provides it.
            </>
          )}
        </li>
      ))}
    </ul>
  );
}
